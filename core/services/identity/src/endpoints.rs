//! The endpoints for entities, groups and their aliases.

use std::collections::BTreeMap;

use logical::{Data, EndpointInfo};
use sdk::{JsonSchema, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use crate::IdentityBackend;

mod aliases;
mod checks;
mod denials;
mod entities;
mod group_aliases;
mod groups;
mod lookup;
mod shown;

/// Parameters with which Vault links entities, groups and aliases to objects of other systems.
const EXTERNAL_IDS: &[&str] = &["external_id", "issuer", "scim_client_id"];

#[derive(Deserialize, JsonSchema)]
struct ById {
    /// ID.
    id: String,
}

#[derive(Deserialize, JsonSchema)]
struct ByName {
    /// Name. Case-insensitive.
    name: String,
}

/// The response to a list by ID.
#[derive(JsonSchema, Serialize)]
pub(crate) struct Listed<T> {
    /// IDs, in byte order.
    keys: Vec<String>,
    /// Details for each ID.
    key_info: BTreeMap<String, T>,
}

/// The response to the write of an alias.
#[derive(JsonSchema, Serialize)]
struct WrittenAlias {
    /// ID of the alias.
    id: String,
    /// ID of its entity or group.
    canonical_id: String,
}

pub(crate) fn routes(routes: &mut Routes<IdentityBackend>) {
    entities::routes(routes);
    aliases::routes(routes);
    groups::routes(routes);
    group_aliases::routes(routes);
    lookup::routes(routes);
}

/// Creates the reply to a list by ID. Without entries, the client gets "not found".
pub(crate) fn listed<T: Serialize>(entries: Vec<(String, T)>) -> Result<Reply<Listed<T>>> {
    listed_with(entries, |_, _| true)
}

/// Works like [`listed`], but has details only for the entries that `shows` selects.
fn listed_with<T: Serialize>(
    entries: Vec<(String, T)>,
    shows: impl Fn(&str, &T) -> bool,
) -> Result<Reply<Listed<T>>> {
    let mut key_info = BTreeMap::from_iter(entries);
    let keys: Vec<String> = key_info.keys().cloned().collect();
    key_info.retain(|id, details| shows(id.as_str(), &*details));
    Reply::found((!keys.is_empty()).then_some(Listed { keys, key_info }))
}

/// Returns a text unless it is empty. Clients send an empty text for a parameter that is not set.
fn given(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Fails if a write by name has the `id` of another object than `named`. A client that writes back what
/// it has read repeats the ID.
fn check_repeated_id(id: &str, named: Option<&str>) -> Result<()> {
    if given(id).is_none_or(|id| named == Some(id)) {
        return Ok(());
    }
    Err(sdk::Error::invalid("id does not belong to the name in the path; leave it out"))
}

/// Reports whether a write only disables an entity, or empties lists such as its policies. Such a
/// write may use the reserve of a full storage backend.
fn only_blocks_access(endpoint: &EndpointInfo, data: &Data) -> bool {
    let blocks = |(name, given): (&String, _)| {
        let value = endpoint.field(name).and_then(|field| field.decode(given, false).ok()?);
        value.is_some_and(|value| match name.as_str() {
            "disabled" => value.as_bool() == Some(true),
            _ => value.as_array().is_some_and(Vec::is_empty),
        })
    };

    let mut changes = data.iter().filter(|(name, _)| *name != "id" && *name != "name").peekable();
    changes.peek().is_some() && changes.all(blocks)
}
