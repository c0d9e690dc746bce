//! Chooses the counter of failed logins that can lock a user out.
//!
//! An account has one counter, under its oldest name, so that several names give no further
//! guesses. With `disable_name_bindings`, each name has its own counter, as in Vault.

use logical::{Call, PeekView};
use sdk::{Lockout, Result};

use crate::{
    bindings::Records,
    config::Config,
    directory::Person,
    known::{KNOWN, Known},
    mappings, names,
};

/// Returns the counter for a name in lower case, from the stored records alone. A login checks it
/// before it asks the directory.
pub(crate) async fn of_name<'a>(
    call: &Call<'a>,
    config: &Config,
    name: &str,
) -> Result<Lockout<'a>> {
    let key = names::key(name)?;
    let stored = match Records::new(call.view).owner_of_name(name).await? {
        Some(account) => Some(account.names),
        None => KNOWN.get(&call.view.local(), &key).await?.map(|it| it.names),
    };

    let is_known = mappings::USERS.contains(call.view, &key).await? || stored.is_some();
    let counter = match stored.iter().flatten().next() {
        Some(oldest) if !config.disable_name_bindings => oldest,
        _ => name,
    };
    Lockout::read(call, &names::lower_case(counter), is_known).await
}

/// Returns the names under which an entry may have a counter. New failures count under the first
/// name. The others may have a counter from an import, an earlier release, or failures before the
/// first login.
pub(crate) async fn names(call: &Call<'_>, person: &Person) -> Result<Vec<String>> {
    let mut records = Records::new(call.view);
    let mut all = records.account_of(person).await?.unwrap_or_default().names;
    for name in &person.possible_names {
        if records.owner_of_name(name).await?.is_none() {
            all.push(name.clone());
        }
    }
    Ok(all.iter().map(|it| names::lower_case(it)).collect())
}

/// Reports whether one of the names is locked out. The commit does not check these reads.
pub(crate) async fn is_any_locked(call: &Call<'_>, names: &[String]) -> Result<bool> {
    let view = PeekView(call.view);
    let call = Call { view: &view, ..*call };
    for name in names {
        let user_exists = true;
        if Lockout::read(&call, name, user_exists).await?.is_locked() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Stores which counter a name uses, so that [`of_name`] finds a lockout before a further guess
/// reaches the directory. Keeps a confirmed record of release 0.3.0.
pub(crate) async fn remember(call: &Call<'_>, name: &str, counter: &str) -> Result<()> {
    let key = names::key(&names::lower_case(name))?;
    let local = call.view.local();
    let stored = KNOWN.get(&PeekView(&local), &key).await?;

    let record = Known::counted_as(names::lower_case(counter));
    match stored {
        Some(stored) if stored.is_confirmed() || stored.names == record.names => Ok(()),
        _ => KNOWN.put(&local, &key, &record),
    }
}
