//! The tokens of users and roles that were removed; see [`sdk::removals`].
//!
//! Such a token is invalid from the commit of the removal on, because each lookup checks it. A
//! *sweep* then reads the tokens of the auth method in the background, and revokes the invalid ones
//! with their children and leases. One sweep serves all removals that precede its start.
//!
//! Each cluster stores the counter of removals with which its last sweep began. Another sweep is due
//! whenever the mount has a different counter. So no crash or missed change set can lose a sweep.

use jiff::Timestamp;
use logical::{Data, Error, PeekView, PrefixView, ReadAhead, Result, View, Walk, read_each};
use sdk::{Item, removals};
use serde::{Deserialize, Serialize};

use crate::{
    LEASES, Tokens,
    intent::{Budget, Children},
};

/// The last sweep, in the local data of the auth method.
const SWEEP: Item<Sweep> = Item::new("removals/sweep");

/// Number of tokens that a sweep reads concurrently.
const BATCH_SIZE: usize = 48;

/// Maximum number of batches that a sweep reads in one transaction.
const BATCHES_MAX: usize = 20;

#[derive(Default, Deserialize, Serialize)]
struct Sweep {
    /// The mount's counter of removals when the sweep began.
    counter: u64,
    /// The last lease that the sweep has handled, relative to the mount. `None` after the end.
    after: Option<String>,
}

impl Tokens {
    /// Reports whether the user or role of a login at `path` was removed after that login. `login`
    /// is the data that the auth method has stored with the token.
    pub(super) async fn is_removed(
        &self,
        view: &dyn View,
        path: &str,
        login: Option<&Data>,
    ) -> Result<bool> {
        let Some(login) = login else { return Ok(false) };
        let Some(owner) = self.mounts.login_owner(path, login) else { return Ok(false) };

        let mount_view = PrefixView::new(view, owner.data_prefix);
        Box::pin(removals::has_followed(&mount_view, owner.name, login)).await
    }

    /// Empties the cache of tokens. The node calls this when a removal has been committed.
    pub fn forget_all(&self) {
        self.cache.clear();
    }

    /// Does one transaction's part of the sweep of an auth method, if one is running or due. Reports
    /// whether the caller must call again. `mount_view` is the view of the mount at `mount_path`.
    pub async fn sweep_removed(
        &self,
        view: &dyn View,
        mount_view: &dyn View,
        mount_path: &str,
        now: Timestamp,
    ) -> Result<bool> {
        let local = mount_view.local();
        let stored = Error::unless_damaged(SWEEP.get(&local).await)?;
        let mut sweep = stored.flatten().unwrap_or_default();

        if sweep.after.is_none() {
            let counter = removals::counter(&PeekView(mount_view)).await?;
            if counter == sweep.counter {
                return Ok(false);
            }
            sweep.counter = counter;
        }

        let after = sweep.after.take().unwrap_or_default();
        sweep.after = self.revoke_removed(view, mount_path, after, now).await?;
        SWEEP.put(&local, &sweep)?;
        Ok(true)
    }

    /// Revokes the invalid tokens whose leases follow `after` in a mount. Returns the last lease that
    /// it has handled, or `None` if no more follow.
    async fn revoke_removed(
        &self,
        view: &dyn View,
        mount_path: &str,
        mut after: String,
        now: Timestamp,
    ) -> Result<Option<String>> {
        let tree = ReadAhead::new(view);
        let mut walk = Walk::after(&tree, format!("{LEASES}{mount_path}"), &after);
        let mut budget = Budget::full(view);

        for _ in 0..BATCHES_MAX {
            let leases = walk.take(BATCH_SIZE).await?;
            if leases.is_empty() {
                return Ok(None);
            }

            let checked = read_each(leases, |lease| async move {
                // A damaged record must not keep the other tokens from being revoked.
                let found = self.is_stored_and_removed(view, token_id(&lease)).await;
                Ok(Some((lease, Error::unless_damaged(found)? == Some(true))))
            });
            for (lease, is_removed) in checked.await? {
                if is_removed {
                    let id = token_id(&lease);
                    self.revoke_within(view, id, Children::Revoke, now, &mut budget).await?;
                }
                after = lease;

                if budget.operations_left(1) == 0 {
                    return Ok(Some(after));
                }
            }
        }
        Ok(Some(after))
    }

    /// Reports whether a removal has ended the token with this ID, and its record still exists.
    async fn is_stored_and_removed(&self, view: &dyn View, id: &str) -> Result<bool> {
        let view = &PeekView(view);
        let Some(entry) = self.stored(view, id).await? else { return Ok(false) };
        self.is_removed(view, &entry.path, entry.login.as_ref()).await
    }
}

/// Returns the token ID with which the ID of a token's lease ends.
fn token_id(lease: &str) -> &str {
    lease.rsplit('/').next().unwrap_or_default()
}
