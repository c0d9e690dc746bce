//! Storage of leases: their records, the index by token, and the timers in memory.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use jiff::Timestamp;
use logical::{PeekView, Result, View, read_each};

use crate::{
    intent::{Budget, Intent},
    json,
    lease::{
        Lease, LeaseState, LeaseSubject,
        observer::LeaseObserver,
        revoked::RevokedPrefixes,
        timers::{LeaseId, TimerState, Timers},
    },
};

/// Folder of the lease records. The rest of a key is the lease ID.
pub const LEASES: &str = "sys/expire/id/";

/// Storage folder of the index of leases by token. `<token>/<hash>` has the ID of a lease of the
/// token. `<token>` is a marker that the first lease creates.
const BY_TOKEN: &str = "sys/expire/token/";

/// Number of writes to end one lease of a revoked token.
const RELEASE_WRITES: usize = 2;

/// Reads and writes the records of all leases, and keeps the timers up to date.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseRecords {
    pub(crate) timers: Arc<Timers>,
    pub(crate) revoked: Arc<RevokedPrefixes>,
    pub(crate) observer: Arc<OnceLock<Arc<dyn LeaseObserver>>>,
}

/// An entry in the index of a token's leases.
struct IndexedLease {
    index_key: String,
    id: String,
    /// `None` if the lease has no record any more.
    lease: Option<Lease>,
}

impl LeaseRecords {
    /// Opens the lease records of a store. [`Leases::load`](crate::Leases::load) starts their
    /// timers.
    pub(crate) async fn open(view: &dyn View) -> Result<Self> {
        let records = Self::default();
        for intent in Intent::prefixes(&PeekView(view)).await? {
            records.revoked.add(&intent);
        }
        Ok(records)
    }

    pub(crate) async fn get(&self, view: &dyn View, id: &str) -> Result<Option<Lease>> {
        match is_id(id) {
            true => json::get(view, &key(id)).await,
            false => Ok(None),
        }
    }

    /// Reads a stored lease that is to be revoked. The commit does not check the lease of a token,
    /// so that renewals of the token cannot delay its end.
    pub(crate) async fn get_to_revoke(&self, view: &dyn View, id: &str) -> Result<Option<Lease>> {
        match self.get(&PeekView(view), id).await? {
            Some(Lease { subject: LeaseSubject::Secret(_), .. }) => self.get(view, id).await,
            other => Ok(other),
        }
    }

    /// Writes a new lease, and adds it to the index of its token. The caller writes the marker.
    pub(crate) fn insert(&self, view: &dyn View, id: &str, lease: &Lease) -> Result<()> {
        if let Some(observer) = self.observer.get() {
            observer.admit(view, id, lease)?;
        }

        view.put_record(&key(id), lease)?;
        if matches!(lease.subject, LeaseSubject::Secret(_)) && !lease.owner.is_empty() {
            view.put(&index_key(&lease.owner, id), Bytes::copy_from_slice(id.as_bytes()))?;
        }

        self.set_timer(view, id, TimerState::Unset, timer_state(lease));
        Ok(())
    }

    pub(crate) fn update(&self, view: &dyn View, id: &str, old: &Lease, new: &Lease) -> Result<()> {
        view.put_record(&key(id), new)?;
        self.set_timer(view, id, timer_state(old), timer_state(new));
        Ok(())
    }

    pub(crate) fn remove(&self, view: &dyn View, id: &str, lease: &Lease) -> Result<()> {
        view.delete(&key(id))?;
        if let Some(observer) = self.observer.get() {
            observer.removed(view, id);
        }

        if matches!(lease.subject, LeaseSubject::Secret(_)) && !lease.owner.is_empty() {
            view.delete(&index_key(&lease.owner, id))?;
        }

        self.set_timer(view, id, timer_state(lease), TimerState::Unset);
        Ok(())
    }

    /// Ends the leases of a revoked token, as far as the budget allows. Reports whether all are
    /// done. This only marks each lease as revoked. The background worker then calls its backend.
    pub(crate) async fn release(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
        budget: &mut Budget,
    ) -> Result<bool> {
        let marker = lease_marker(token);
        if view.get(&marker).await?.is_none() {
            return Ok(true);
        }

        let limit = budget.operations_left(RELEASE_WRITES);
        if limit == 0 {
            return Ok(false);
        }

        let folder = &format!("{marker}/");
        let page = view.list(folder, "", limit).await?;
        budget.spend(page.keys.len() * RELEASE_WRITES);

        let leases =
            read_each(page.keys, |name| self.read_indexed(view, format!("{folder}{name}"))).await?;
        for IndexedLease { index_key, id, lease } in leases {
            if let Some(lease) = lease {
                if !budget.has_room_for(view, &lease) {
                    return Ok(false);
                }
                let ended = Lease { owner: String::new(), ..lease.ended(now) };
                self.update(view, &id, &lease, &ended)?;
            }
            view.delete(&index_key)?;
        }

        if !page.more {
            view.delete(&marker)?;
        }
        Ok(!page.more)
    }

    async fn read_indexed(
        &self,
        view: &dyn View,
        index_key: String,
    ) -> Result<Option<IndexedLease>> {
        let Some(id) = view.get(&index_key).await? else { return Ok(None) };
        let id = String::from_utf8_lossy(&id).into_owned();

        let lease = self.get(view, &id).await?;
        Ok(Some(IndexedLease { index_key, id, lease }))
    }

    /// Changes the timer of a lease after the commit. With `old` as `Unset`, this adds a timer and
    /// removes none.
    pub(super) fn set_timer(&self, view: &dyn View, id: &str, old: TimerState, new: TimerState) {
        if old == new {
            return;
        }

        let timers = Arc::clone(&self.timers);
        let id = LeaseId::from(id);
        view.on_commit(Box::new(move || timers.set(&id, old, new)));
    }
}

/// Returns the timer that the record of a lease calls for.
pub(crate) fn timer_state(lease: &Lease) -> TimerState {
    match lease.state {
        LeaseState::Irrevocable { .. } => TimerState::Irrevocable,
        // A revoked lease is due at once. Its expiry time may come from a clock that was ahead.
        _ if lease.revoked => TimerState::At(Timestamp::UNIX_EPOCH),
        LeaseState::Live | LeaseState::Forced | LeaseState::Failing { .. } => {
            TimerState::At(lease.expires)
        }
    }
}

/// Reports whether a text is a valid lease ID.
pub(crate) fn is_id(id: &str) -> bool {
    plugin_api::key::check_key(&key(id)).is_ok()
}

fn key(id: &str) -> String {
    [LEASES, id].concat()
}

/// Returns the storage key of the marker which says that a token has had leases.
pub(crate) fn lease_marker(token: &str) -> String {
    format!("{BY_TOKEN}{token}")
}

fn index_key(token: &str, id: &str) -> String {
    format!("{BY_TOKEN}{token}/{}", hex::encode(crypto::sha1(id.as_bytes())))
}
