//! Progress of the revocation of a lease prefix, which continues after the commit of its request.

use std::time::Instant;

use jiff::Timestamp;
use logical::{
    AwaitedRevocation, PeekView, ReadAhead, Result, View, Walk, budget, keys_below, read_each,
};

use crate::{
    Lease, LeaseState, Leases,
    lease::records::{LEASES, is_id},
};

/// Warning of a request that has revoked tokens which may have leases.
pub const LEASES_FOLLOW: &str = "Revoked tokens are invalid at once. If they have leases, the server \
    revokes these secrets in the background. To wait for that, run \
    \"strongroom lease revoke -sync -prefix\" with the path of the secrets engine, which also \
    revokes its other leases. \
    The tokens' orphan tokens, wrapping tokens, STS credentials, and secrets without a lease \
    such as most certificates, stay valid.";

/// Number of pending leases after which the remaining ones are counted without being read.
const PENDING_READS_MAX: usize = 100;

/// Maximum number of failed leases that a report names, and likewise of pending leases.
const NAMED_MAX: usize = 10;

/// Number of failed forced revocations that a namespace keeps in memory.
const ABANDONED_MAX: usize = 256;

/// A lease that a forced revocation has deleted although its backend has failed.
pub(super) struct AbandonedLease {
    id: String,
    noted_at: Instant,
}

/// The leases below a prefix whose revocation has begun but not ended.
#[derive(Clone, Debug, Default)]
pub struct UnfinishedLeases {
    /// Number of leases that wait for an attempt. Above 100, it is an upper bound.
    pub pending: usize,
    /// Number of leases whose last attempt has failed.
    pub failed: usize,
    /// IDs of the first of these leases, each with its error if it has failed.
    pub named: Vec<(String, Option<String>)>,
}

impl UnfinishedLeases {
    /// Adds a lease if its revocation has begun. `is_covered` says that an intent will revoke it.
    fn add_if_unfinished(&mut self, id: String, lease: Lease, is_covered: bool) {
        match lease.state {
            // An intent gives a lease that has failed earlier another attempt.
            LeaseState::Failing { error, .. } | LeaseState::Irrevocable { error } => {
                self.add(id, (!is_covered).then_some(error));
            }
            _ if is_covered || lease.revoked => self.add(id, None),
            LeaseState::Live | LeaseState::Forced => {}
        }
    }

    fn add(&mut self, id: String, error: Option<String>) {
        let count = if error.is_some() { &mut self.failed } else { &mut self.pending };
        *count += 1;
        if *count <= NAMED_MAX {
            self.named.push((id, error));
        }
    }
}

impl Leases {
    /// Notes that a forced revocation has failed. This precedes the commit, so that a request which
    /// sees the deletion of the lease also finds the note.
    pub(super) fn note_abandoned(&self, id: &str) {
        let mut recent = self.abandoned.lock();
        recent.retain(|known| known.id != id);
        recent.push_front(AbandonedLease { id: id.to_owned(), noted_at: Instant::now() });
        recent.truncate(ABANDONED_MAX);
    }

    /// Returns the IDs of the latest leases that a revocation has deleted without ending their secrets.
    pub fn abandoned(&self, awaited: &AwaitedRevocation) -> Vec<String> {
        let folder = format!("{}/", awaited.prefix);
        let recent = self.abandoned.lock();

        recent
            .iter()
            .filter(|lease| lease.noted_at >= awaited.started)
            .filter(|lease| lease.id == awaited.prefix || lease.id.starts_with(&folder))
            .map(|lease| lease.id.clone())
            .collect()
    }

    /// Reports whether a lease with this ID is stored.
    pub async fn exists(&self, view: &dyn View, id: &str) -> Result<bool> {
        Ok(self.peek(view, id).await?.is_some())
    }

    /// Returns the stored record of a lease. The commit does not check this read.
    pub async fn peek(&self, view: &dyn View, id: &str) -> Result<Option<Lease>> {
        self.records.get(&PeekView(view), id).await
    }

    /// Reports whether a prefix matches a lease, as in [`revoke_prefix`](Self::revoke_prefix).
    pub async fn matches(&self, view: &dyn View, prefix: &str) -> Result<bool> {
        let id = prefix.trim_matches('/');
        let mut walk = Walk::new(view, format!("{LEASES}{id}/")).with_page_size(1);
        Ok(is_id(id) && (walk.next().await?.is_some() || self.exists(view, id).await?))
    }

    /// Counts the leases in a folder such as `database/`, and stops at `max`.
    pub async fn count_up_to(&self, view: &dyn View, folder: &str, max: usize) -> Result<usize> {
        Ok(keys_below(view, &format!("{LEASES}{folder}"), max).await?.len())
    }

    /// Returns the revoked leases that a prefix matches and that still exist.
    pub async fn unfinished(
        &self,
        view: &dyn View,
        prefix: &str,
        now: Timestamp,
    ) -> Result<UnfinishedLeases> {
        // The list of revoked prefixes is copied before the leases are read. Otherwise an intent
        // could revoke a lease and finish between the two reads, and that lease would be missed.
        let revoked = self.records.revoked.snapshot();

        let prefix = prefix.trim_matches('/');
        let mut left = UnfinishedLeases::default();
        let tree = ReadAhead::new(view);
        let mut walk = Walk::new(&tree, format!("{LEASES}{prefix}/"));
        // The prefix may itself be a lease ID, so it is read first. The leases below it follow.
        let mut ids = Vec::from_iter(is_id(prefix).then(|| prefix.to_owned()));

        while !ids.is_empty() {
            budget::spend(ids.len()).await;
            if left.pending >= PENDING_READS_MAX {
                left.pending += std::mem::take(&mut ids).len();
            }

            let leases = read_each(ids, |id| async move {
                let lease = self.peek(view, &id).await?;
                Ok(lease.map(|lease| (id, lease)))
            });
            for (id, lease) in leases.await? {
                let is_covered = revoked.covers(&lease.path, lease.issued, now);
                left.add_if_unfinished(id, lease, is_covered);
            }

            let names = walk.take(PENDING_READS_MAX).await?;
            ids = names.iter().map(|name| format!("{prefix}/{name}")).collect();
        }

        Ok(left)
    }
}
