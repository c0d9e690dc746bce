//! Revocation of all leases below a prefix, and continuation of unfinished revocations.

use std::collections::VecDeque;

use jiff::Timestamp;
use logical::{Code, Error, ReadAhead, Result, View, Walk, read_each};

use crate::{
    Lease, Leases, REVOKE_INTENTS,
    intent::{Budget, Intent, PrefixIntent},
    lease::{
        leases::RevokeMode,
        records::{LEASES, is_id},
        revoked::predates,
    },
};

/// Limits how many leases are read in advance: one for every four writes that the budget has left.
/// The commit checks these reads, so they must not go far beyond the leases that fit into the
/// transaction.
const WRITES_PER_READ: usize = 4;

/// A lease that was read in advance.
struct ReadLease {
    /// The lease ID, relative to the prefix of the revocation.
    name: String,
    /// The result of the read. An error counts only if the revocation gets as far as this lease.
    record: Result<Option<Lease>>,
}

/// Reports whether an error comes from the system that a backend has called.
const fn is_backend_failure(error: &Error) -> bool {
    matches!(error.code, Code::Upstream | Code::Unconfirmed)
}

/// Adds to the error of a backend which leases remain. The failed request commits nothing.
fn with_remaining_leases(mut error: Error, id: &str, prefix: &str) -> Error {
    if error.code == Code::Upstream {
        error.public = format!(
            "{}; the revocation has stopped at the lease {id}, and all leases below {prefix} \
             remain; retry it, or queue it with \"strongroom lease revoke -prefix\"",
            error.public
        )
        .into();
    }
    error
}

/// Reports whether leases of other request paths follow the lease `name` below `prefix`.
async fn has_later_paths(view: &dyn View, prefix: &str, name: &str) -> Result<bool> {
    let Some((path, _)) = name.rsplit_once('/') else { return Ok(false) };

    // `~` sorts after all letters and digits, so this skips the other leases of the same path.
    let walk = Walk::after(view, format!("{LEASES}{prefix}"), &format!("{path}/~"));
    Ok(walk.with_page_size(1).next().await?.is_some())
}

impl Leases {
    /// Revokes the lease with this ID and all leases below it. With the commit their tokens become
    /// invalid. [`resume`](Self::resume) revokes the leases that do not fit into this transaction.
    pub async fn revoke_prefix(
        &self,
        view: &dyn View,
        prefix: &str,
        mode: RevokeMode,
        now: Timestamp,
    ) -> Result<()> {
        self.revoke_prefixes(view, &[prefix.to_owned()], mode, now).await
    }

    /// Works like [`revoke_prefix`](Self::revoke_prefix) for up to [`View::writes_max`] prefixes.
    pub async fn revoke_prefixes(
        &self,
        view: &dyn View,
        prefixes: &[String],
        mode: RevokeMode,
        now: Timestamp,
    ) -> Result<()> {
        let mut budget = Budget::full(view);
        // One write is reserved for each prefix after the first, which may have to store an intent.
        budget.spend(prefixes.len().saturating_sub(1));

        for prefix in prefixes {
            let id = prefix.trim_matches('/');
            if !is_id(id) {
                continue;
            }

            if let Some(lease) = self.records.get_to_revoke(view, id).await? {
                self.end(view, id, &lease, mode, now, &mut budget).await?;
            }

            let intent = PrefixIntent {
                prefix: format!("{id}/"),
                after: String::new(),
                forced: mode == RevokeMode::Forced,
                before: Some(now),
            };
            // `None` sets no time limit. Each lease that this transaction sees is older than the
            // revocation, even if another node's clock has given it a later time.
            self.end_below(view, intent, None, mode, now, &mut budget).await?;
        }
        Ok(())
    }

    /// Revokes as many of all leases after the ID `after` as fit into the transaction. Returns the
    /// last ID if more may follow. The deletion of a namespace repeats this.
    pub async fn revoke_all(
        &self,
        view: &dyn View,
        after: &str,
        mode: RevokeMode,
        now: Timestamp,
    ) -> Result<Option<String>> {
        let tree = ReadAhead::new(view);
        let mut walk = Walk::after(&tree, LEASES, after).with_page_size(view.writes_max());
        let mut budget = Budget::full(view);
        let mut last = after.to_owned();
        let mut ahead = VecDeque::new();

        loop {
            if ahead.is_empty() {
                let ids = walk.take(budget.operations_left(WRITES_PER_READ).max(1)).await?;
                ahead.extend(self.read_to_revoke(view, "", ids).await?);
            }
            let Some(ReadLease { name: id, record }) = ahead.pop_front() else { return Ok(None) };

            if let Some(lease) = record? {
                if !budget.has_room_for(view, &lease) {
                    return Ok(Some(last));
                }
                self.end(view, &id, &lease, mode, now, &mut budget).await?;
            }

            budget.spend(1);
            if budget.operations_left(1) == 0 {
                return Ok(Some(id));
            }
            last = id;
        }
    }

    /// Reads the leases with these names below `prefix` concurrently.
    async fn read_to_revoke(
        &self,
        view: &dyn View,
        prefix: &str,
        names: Vec<String>,
    ) -> Result<Vec<ReadLease>> {
        read_each(names, |name| async move {
            let record = self.records.get_to_revoke(view, &format!("{prefix}{name}")).await;
            Ok(Some(ReadLease { name, record }))
        })
        .await
    }

    /// Continues a revocation that did not fit into one transaction. `key` is the key of its
    /// intent, below [`REVOKE_INTENTS`]. The intent is written again if work
    /// is left.
    pub async fn resume(&self, view: &dyn View, key: &str, now: Timestamp) -> Result<()> {
        let mut intent = Intent::take(view, key).await?;

        // A full storage may have been unable to store the intent of a token.
        if intent.is_none()
            && let Some(id) = key.strip_prefix(REVOKE_INTENTS)
        {
            intent = self.tokens.implied_cleanup(view, id).await?.map(Intent::TokenCleanup);
        }

        match intent {
            None => Ok(()),
            Some(Intent::TokenCleanup(cleanup)) => {
                self.tokens.run_cleanup(view, cleanup, now, &mut Budget::full(view)).await
            }
            Some(Intent::Prefix(intent)) => {
                let mode = if intent.forced { RevokeMode::Forced } else { RevokeMode::Queued };
                let before = intent.before;
                self.end_below(view, intent, before, mode, now, &mut Budget::full(view)).await
            }
        }
    }

    /// Revokes leases below the prefix of `intent`, except those that were issued after `before`.
    /// Stores the intent if the transaction is full first.
    async fn end_below(
        &self,
        view: &dyn View,
        mut intent: PrefixIntent,
        before: Option<Timestamp>,
        mut mode: RevokeMode,
        now: Timestamp,
        budget: &mut Budget,
    ) -> Result<()> {
        let root = format!("{LEASES}{}", intent.prefix);
        let tree = ReadAhead::new(view);
        let mut ahead = VecDeque::new();
        let mut walk = Walk::after(&tree, root, &intent.after).with_page_size(view.writes_max());
        let mut may_queue = mode == RevokeMode::InlineThenQueued;

        while budget.operations_left(1) > 0 {
            if ahead.is_empty() {
                let names = walk.take(budget.operations_left(WRITES_PER_READ).max(1)).await?;
                ahead.extend(self.read_to_revoke(view, &intent.prefix, names).await?);
            }
            // If no lease is left, the revocation is complete, and lookups need no longer check its
            // prefix.
            let Some(ReadLease { name, record }) = ahead.pop_front() else {
                let revoked = self.records.revoked.clone();
                view.on_commit(Box::new(move || revoked.remove(&intent)));
                return Ok(());
            };

            let id = format!("{}{name}", intent.prefix);
            match record? {
                Some(lease) if !budget.has_room_for(view, &lease) => break,
                Some(lease) if before.is_none_or(|at| predates(lease.issued, at, now)) => {
                    // Leases of other request paths may call other systems, which must not wait for
                    // a slow one. So if such leases follow, the background worker revokes them all.
                    if may_queue && self.mounts.prefers_queue(&lease) {
                        may_queue = false;
                        if has_later_paths(view, &intent.prefix, &name).await? {
                            mode = RevokeMode::Queued;
                        }
                    }

                    let ended = self.end_or_queue(view, &id, &lease, &mut mode, now, budget).await;
                    ended.map_err(|error| with_remaining_leases(error, &id, &intent.prefix))?;
                }
                // The lease is gone, or is newer than the revocation. Skipping it still uses up
                // budget.
                _ => budget.spend(1),
            }
            intent.after = name;
        }

        budget.spend(ahead.len());
        // The transaction has no writes left, or no room for the next lease. The remaining leases
        // count as revoked from the commit on, and the stored intent lets `resume` end them.
        self.tokens.mark_prefix_revoked(view, &intent);
        Intent::Prefix(intent).put(view)
    }

    /// Revokes one lease of a prefix. If its backend fails in [`RevokeMode::InlineThenQueued`], queues
    /// the lease and changes `mode`, so that the later leases are queued too.
    async fn end_or_queue(
        &self,
        view: &dyn View,
        id: &str,
        lease: &Lease,
        mode: &mut RevokeMode,
        now: Timestamp,
        budget: &mut Budget,
    ) -> Result<()> {
        match self.end(view, id, lease, *mode, now, budget).await {
            Err(error) if *mode == RevokeMode::InlineThenQueued && is_backend_failure(&error) => {}
            result => return result,
        }

        *mode = RevokeMode::Queued;
        self.end(view, id, lease, *mode, now, budget).await
    }
}
