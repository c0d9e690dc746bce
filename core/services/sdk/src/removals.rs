//! Removals: the changes of a user or role that revoke its service tokens, such as its deletion.
//!
//! An auth method cannot see tokens, and each performance secondary has its own. So a removal only
//! writes two entries to the shared data of the mount: it raises the mount's counter, and stores the
//! new value under the name of the user or role. Each login reads the counter before its handler
//! runs, and its token keeps that value. A token is invalid if its name has a higher value.
//!
//! The entry of a name is never deleted, because a disconnected secondary may still need it. The
//! token store checks these entries, and deletes the invalid tokens in the background.

use logical::{Call, Data, Error, Result, View};
use serde_json::Value;

use crate::{Collection, Item};

/// Storage key of the counter in the data of an auth method.
pub const COUNTER_KEY: &str = "removals/counter";

const COUNTER: Item<u64> = Item::new(COUNTER_KEY);

/// The value of the counter after the last removal of each user or role, by [`hash`].
const BY_NAME: Collection<u64> = Collection::new("removals/name/");

/// Member of a token's stored data that holds the counter of its login. Imported tokens and those
/// of releases up to 0.6.0 lack it, so they count as older than each removal.
const AT_LOGIN: &str = "removals";

/// Warning of a request that has revoked tokens. A batch token has no record that names its user or
/// role.
pub(crate) const WARNING: &str = "The service tokens of this user or role are revoked, and their \
    leases follow in the background. Its batch tokens, and the orphan tokens that it has created, \
    stay valid until they expire.";

/// Revokes the service tokens that a user or role has issued so far, when the request commits. The
/// auth method must set [`Engine::LOGIN_OWNER`](crate::Engine::LOGIN_OWNER).
pub async fn revoke_tokens(call: &Call<'_>, name: &str) -> Result<()> {
    let previous = Error::unless_damaged(counter(call.view).await)?.unwrap_or_default();

    // The counter grows even if the clock goes back. The time only keeps it from repeating values
    // that tokens already have, after a restore or a damaged entry has set it back.
    let micros = u64::try_from(call.now.as_microsecond()).unwrap_or_default();
    let next = previous.saturating_add(1).max(micros);

    COUNTER.put(call.view, &next)?;
    BY_NAME.put(call.view, &hash(name), &next)
}

/// Returns the counter of a mount, which is 0 before the first removal.
pub async fn counter(view: &dyn View) -> Result<u64> {
    COUNTER.get_or_default(view).await
}

/// Reports whether the user or role `name` was removed after the login with the data `internal`.
pub async fn has_followed(view: &dyn View, name: &str, internal: &Data) -> Result<bool> {
    let at_login = internal.get(AT_LOGIN).and_then(Value::as_u64).unwrap_or_default();

    // All tokens of a mount share the counter, so it is usually cached. It is only a shortcut.
    if Error::unless_damaged(counter(view).await)?.is_some_and(|current| current <= at_login) {
        return Ok(false);
    }
    Ok(BY_NAME.get(view, &hash(name)).await?.is_some_and(|removed| removed > at_login))
}

/// Reports whether a handler other than a login has called [`revoke_tokens`].
pub(crate) fn has_revoked(view: &dyn View) -> bool {
    view.seen(COUNTER_KEY).is_some()
}

/// Adds the counter that a login has read to the data of its token.
pub(crate) fn stamp(internal: &mut Data, counter: u64) {
    if counter > 0 {
        internal.insert(AT_LOGIN.to_owned(), counter.into());
    }
}

/// Returns the key of a user or role. The names of both are case-insensitive.
fn hash(name: &str) -> String {
    crypto::sha256_hex(name.to_lowercase().as_bytes())
}
