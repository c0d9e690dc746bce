//! The OpenID provider, with which users log in to other applications.
//!
//! `providers`, `clients`, `scopes` and `assignments` are its settings. The UI sends the user's
//! request to `authorize`, and the application then calls `token` and `userinfo` (`exchange`).

pub(super) mod access_token;
pub(crate) mod assignments;
mod authorize;
pub(crate) mod clients;
mod exchange;
pub(super) mod providers;
mod refusal;
mod scopes;

use logical::PeekView;
use sdk::{BackgroundCall, Collection, Error, JsonSchema, Record, Result, Routes, View};
use serde::Deserialize;

use crate::IdentityBackend;

/// Maximum number of the objects of each kind in a namespace, and of the items in each of their lists.
const ITEMS_MAX: usize = 4096;
/// Maximum length of an item in a list, such as an address.
const ITEM_BYTES_MAX: usize = 2048;

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the object.
    name: String,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    assignments::routes(routes);
    scopes::routes(routes);
    clients::routes(routes);
    providers::routes(routes);
    authorize::routes(routes);
    exchange::routes(routes);
}

/// Deletes up to `room` records of expired authorization codes.
pub(crate) async fn tidy_codes(call: BackgroundCall<'_>, room: usize) -> Result<()> {
    authorize::CODES.tidy(call.view, call.now, room).await
}

/// Reads all objects of a kind with their names, except damaged ones. The commit checks none of them.
async fn all<T: Record>(view: &dyn View, records: Collection<T>) -> Result<Vec<(String, T)>> {
    let names = records.page(view, "", 0).await?.keys;
    sdk::read_each(names, |name| async move {
        let found = Error::unless_damaged(records.get(&PeekView(view), &name).await)?;
        Ok(found.flatten().map(|record| (name, record)))
    })
    .await
}

/// Stores an object. Fails if its name is invalid, or if a new object would exceed [`ITEMS_MAX`].
async fn put<T: Record>(
    view: &dyn View,
    records: Collection<T>,
    name: &str,
    record: &T,
) -> Result<()> {
    sdk::check_name("a name", name)?;

    if !records.contains(view, name).await?
        && records.page(view, "", ITEMS_MAX).await?.keys.len() == ITEMS_MAX
    {
        let text =
            format!("a namespace has at most {ITEMS_MAX} objects of this kind; delete unused ones");
        return Err(Error::invalid(text));
    }

    records.put(view, name, record)
}

/// Sorts a list, and removes empty and repeated items.
fn normalize(parameter: &str, list: &mut Vec<String>) -> Result<()> {
    list.retain(|item| !item.is_empty());
    list.sort();
    list.dedup();

    if list.len() > ITEMS_MAX || list.iter().any(|item| item.len() > ITEM_BYTES_MAX) {
        return Err(Error::invalid(format!(
            "{parameter} can have at most {ITEMS_MAX} items of at most {ITEM_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Refuses to delete an object that other objects refer to. `users` has their names, and `others`
/// is their kind in the plural, such as "clients".
pub(super) fn check_unused(kind: &str, name: &str, others: &str, users: Vec<String>) -> Result<()> {
    if users.is_empty() {
        return Ok(());
    }

    Err(Error::invalid(format!(
        "unable to delete {kind} {name:?} because it is currently referenced by these {others}: {}",
        users.join(", ")
    )))
}

/// Reports whether a list has an item, or `*`.
fn admits(list: &[String], item: &str) -> bool {
    list.iter().any(|it| it == "*" || it == item)
}
