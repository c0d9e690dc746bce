//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.
//!
//! The names of users and groups keep their case. A name in upper case has no effect while
//! `case_sensitive_names` is off, and must not give its policies to the name in lower case.

use jiff::Timestamp;
use sdk::{Data, Lockout, PolicyNames, Result, View};

use crate::{
    config::CONFIG,
    directory::Directory,
    known::{KNOWN, Known},
    mappings::{GROUPS, Group, USERS, User, check_length},
    names,
    renewal::Session,
};

/// Returns the reason why each login fails with the stored configuration, if there is one.
pub async fn obstacle(view: &dyn View) -> Result<Option<String>> {
    let directory = Directory::try_from(CONFIG.get_or_default(view).await?)?;
    Ok(directory.check().err().map(|error| error.public.to_string()))
}

/// Stores the policies of a group.
pub fn group(view: &dyn View, name: &str, policies: PolicyNames) -> Result<()> {
    check_length("policies", &policies.0)?;
    GROUPS.put(view, &names::key(name)?, &Group { policies })
}

/// Stores the further groups and policies of a user.
pub fn user(view: &dyn View, name: &str, groups: Vec<String>, policies: PolicyNames) -> Result<()> {
    check_length("groups", &groups)?;
    check_length("policies", &policies.0)?;
    USERS.put(view, &names::key(name)?, &User { groups, policies })
}

/// Locks out a user whose last login failed at `last`.
pub fn lock(view: &dyn View, name: &str, last: Timestamp) -> Result<()> {
    let name = names::lower_case(&names::without_blanks(name));
    // No login accepts a name that has no key.
    let Ok(key) = names::key(&name) else { return Ok(()) };
    // A known name has a lockout counter of its own.
    KNOWN.put(&view.local(), &key, &Known::default())?;
    let is_name_secret = false;
    Lockout::lock(view, &name, is_name_secret, last)
}

/// Returns the data of a user's token. The token has no password, so a renewal does not extend it.
pub fn session(username: &str) -> Result<Data> {
    sdk::session_data(&Session { username: names::without_blanks(username), ..Session::default() })
}
