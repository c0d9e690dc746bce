//! Finds all names of a user, so that a revocation by login path or an unlock covers each of them.

use std::time::Duration;

use sdk::{Error, Result, View};

use crate::{
    bindings::{Key, Records},
    config::CONFIG,
    connection::{failed, isolated},
    directory::Person,
    login, migration, names,
};

/// Time for which a revocation or an unlock waits for the directory.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(3);

/// Returns the names of the account with this name, in lower case. These include its unbound names,
/// which the tokens of an import or an earlier release may have.
pub(crate) async fn of(view: &dyn View, name: &str) -> Result<Vec<String>> {
    let name = names::without_blanks(name);
    if names::key(&names::lower_case(&name)).is_err() {
        return Ok(Vec::new());
    }

    let mut all = if CONFIG.get_or_default(view).await?.disable_name_bindings {
        look_up(view, &name).await?.possible_names
    } else {
        of_account(view, &name).await?
    };
    all.push(name);
    Ok(all.iter().map(|it| names::lower_case(it)).collect())
}

/// Returns the bound names of the account, and its other known names that no account owns. Asks the
/// directory only if no stored record has the name.
async fn of_account(view: &dyn View, name: &str) -> Result<Vec<String>> {
    let mut records = Records::new(view);
    let mut account = records.account(Key::Name(name)).await?;
    let mut further = migration::confirmed_names(view, &mut records, name).await?;
    if let (None, Some(first)) = (&account, further.first()) {
        account = records.account(Key::Name(first)).await?;
    }

    if account.is_none() && further.is_empty() {
        let person = look_up(view, name).await?;
        account = records.account_of(&person).await?;
        further = person.possible_names;
    }

    let account = account.unwrap_or_default();
    let mut all = account.names;
    for other in further.into_iter().chain(account.seen_names) {
        if records.owner_of_name(&other).await?.is_none() {
            all.push(other);
        }
    }
    Ok(all)
}

/// Asks the directory for the user with this name. Fails if there is none.
async fn look_up(view: &dyn View, name: &str) -> Result<Person> {
    let asking = isolated(login::question(view, name.to_owned()).await?.person());
    let found = tokio::time::timeout(LOOKUP_TIME_MAX, asking).await;
    let found = found.map_err(|_| failed("the directory did not answer in time"))??;
    found.ok_or_else(|| Error::invalid("the directory shows no user with this name"))
}
