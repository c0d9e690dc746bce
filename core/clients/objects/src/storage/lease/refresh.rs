//! Decides what it means if the object `!!owner` differs from the version that a storage has seen.
//!
//! Only the valid record of another holder proves a takeover. Without a record, the storage stops
//! writing until the object is back, or until it may store the object again.

use std::time::Instant;

use plugin_api::{Error, ErrorKind, Op, Result};

use super::{Lease, Seen, Tenancy};

impl Lease {
    /// Reads the object again, and notes the loss of the lease if another server has written it.
    /// This server may have changed it, by a write whose answer was lost.
    pub(super) async fn refresh(&self, op: Op, seen: &mut Option<Seen>) -> Result<()> {
        let found = self.remote.get(op, &self.path).await?.map(Seen::from);

        match (&found, &*seen) {
            (None, None) => {}
            (None, Some(_)) => self.check_may_recreate(op).await?,
            (Some(found), Some(seen)) if found.content == seen.content => {}
            (Some(found), _) => {
                self.state.lock().missing_since = None;
                let record = self.parse(&found.content).map_err(|_| self.damaged())?;
                if record.holder != self.id() {
                    self.state.lock().is_lost = true;
                }
            }
        }
        self.check_not_lost()?;

        self.state.lock().missing_since = None;
        *seen = found;
        Ok(())
    }

    /// Fails unless this server may create the object again, after something has deleted it.
    async fn check_may_recreate(&self, op: Op) -> Result<()> {
        // Writes to an emptied bucket would get mixed with the data that an operator restores.
        if !self.remote.has_objects(op, &self.root).await? {
            return Err(self.unusable(
                "is missing, and so is all data; restore the objects, or restart the server",
            ));
        }

        // A server that has taken over meanwhile stores its own record again within this time. The
        // nodes of a cluster need not wait, because the write gate stops them after a takeover.
        let mut state = self.state.lock();
        let has_expired = state.renewed.is_some_and(|start| start.elapsed() >= self.ttl);
        let missing_for = state.missing_since.get_or_insert_with(Instant::now).elapsed();
        if self.tenancy != Tenancy::Cluster && has_expired && missing_for < self.ttl {
            return Err(self.unusable("is missing; the server stores it again after lease_ttl"));
        }

        tracing::warn!(
            "the object {:?} in {} is missing, so the next write stores it again; check that \
             nothing else deletes objects there",
            self.path.as_ref(),
            self.remote.url()
        );
        Ok(())
    }

    /// Returns the error for an object that is no valid record. Its kind is not `corrupt`, which
    /// would stop the server.
    fn damaged(&self) -> Error {
        self.unusable("is damaged; check that no other server uses the storage, and delete it")
    }

    fn unusable(&self, problem: &str) -> Error {
        let (name, url) = (self.path.as_ref(), self.remote.url());
        Error::new(ErrorKind::Unavailable, format!("the object {name:?} in {url} {problem}"))
    }
}
