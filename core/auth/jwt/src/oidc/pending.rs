//! Browser logins that have begun. They are stored as local data, so they survive a failover.
//!
//! Anybody can begin a login, so their number needs a limit. Each login occupies one of a fixed
//! number of storage keys, called *slots*, and its OAuth `state` names that slot. A new login tries
//! a few random slots. If none is free, it replaces the oldest login among them. A flood of logins
//! therefore disturbs other logins only while it lasts.

use jiff::Timestamp;
use sdk::{BackgroundCall, Collection, Result, Sensitive, View};
use serde::{Deserialize, Serialize};

const PENDING: Collection<Pending> = Collection::new("pending/");

/// Maximum number of pending logins of a mount.
const PENDING_MAX: u16 = 8192;
/// Number of slots that a new login tries.
const ATTEMPTS_MAX: usize = 8;
/// Time in which the user must complete a login, in seconds.
const LIFETIME: i64 = 600;
/// Start of each state. Four hexadecimal digits of the slot follow, and then the random part.
const PREFIX: &str = "st_";
const SLOT_CHARS: usize = 4;

/// A browser login between `oidc/auth_url` and `oidc/callback`.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Pending {
    pub(super) state: String,
    /// End of the login, in seconds since 1970.
    pub(super) expires: i64,
    pub(super) role: String,
    /// The redirect URI as the provider has received it.
    pub(super) redirect_uri: String,
    /// Value that the ID token must contain.
    pub(super) nonce: String,
    /// Value that the client must repeat, unless it is empty.
    pub(super) client_nonce: Sensitive,
    /// Secret of PKCE (RFC 7636), without which the code is useless.
    pub(super) verifier: Sensitive,
    /// Code that the provider has posted as a form.
    pub(super) code: Sensitive,
    /// ID token that the provider has posted as a form.
    pub(super) id_token: Sensitive,
}

impl Pending {
    /// Creates a login with a slot and its random values. The caller completes and stores it.
    pub(super) async fn allocate(view: &dyn View, now: Timestamp) -> Result<Self> {
        let local = view.local();
        let mut oldest = (i64::MAX, String::new());
        for _ in 0..ATTEMPTS_MAX {
            let slot = format!("{:04x}", u16::from_be_bytes(crypto::random::bytes()) % PENDING_MAX);
            // An empty slot counts as long expired.
            let expires = PENDING.get(&local, &slot).await?.map_or(0, |other| other.expires);
            oldest = oldest.min((expires, slot));
            if expires <= now.as_second() {
                break;
            }
        }

        let (_, slot) = oldest;
        Ok(Self {
            state: format!("{PREFIX}{slot}{}", crypto::random::base62(24)),
            expires: now.as_second().saturating_add(LIFETIME),
            nonce: format!("n_{}", crypto::random::base62(24)),
            // RFC 7636 demands at least 43 characters.
            verifier: crypto::random::base62(43).into(),
            ..Self::default()
        })
    }

    /// Returns the login with this state, even if it has expired. Ignores the suffix
    /// `,ns=<namespace>` that `oidc/auth_url` may have added.
    pub(super) async fn find(view: &dyn View, state: &str) -> Result<Option<Self>> {
        let state = state.split_once(',').map_or(state, |(state, _)| state);
        let Some(slot) = slot_of(state) else { return Ok(None) };
        let found = PENDING.get(&view.local(), slot).await?;
        Ok(found.filter(|login| crypto::ct_eq(login.state.as_bytes(), state.as_bytes())))
    }

    pub(super) fn is_expired(&self, now: Timestamp) -> bool {
        self.expires <= now.as_second()
    }

    pub(super) fn put(&self, view: &dyn View) -> Result<()> {
        PENDING.put(&view.local(), slot_of(&self.state).unwrap_or_default(), self)
    }

    pub(super) fn delete(&self, view: &dyn View) -> Result<()> {
        PENDING.delete(&view.local(), slot_of(&self.state).unwrap_or_default())
    }
}

fn slot_of(state: &str) -> Option<&str> {
    let slot = state.strip_prefix(PREFIX)?.get(..SLOT_CHARS)?;
    if slot.bytes().all(|byte| byte.is_ascii_hexdigit()) { Some(slot) } else { None }
}

/// Deletes expired logins, as many as fit into one commit.
pub(crate) async fn tidy(call: BackgroundCall<'_>) -> Result<()> {
    let local = call.view.local();
    let is_expired = |login: Pending| login.is_expired(call.now);
    PENDING.delete_if(&local, local.writes_max(), is_expired).await.map(drop)
}

#[cfg(test)]
mod tests {
    use logical::testing::Memory;

    use super::*;

    #[tokio::test]
    async fn a_flood_fills_only_the_slots_and_blocks_no_later_login() {
        let (storage, now) = (Memory::default(), Timestamp::constant(1000, 0));
        for _ in 0..PENDING_MAX + 1000 {
            let login = Pending::allocate(&storage, now).await.unwrap();
            login.put(&storage).unwrap();
            assert!(Pending::find(&storage, &login.state).await.unwrap().is_some());
        }
        assert!(storage.keys().len() <= PENDING_MAX.into());
    }
}
