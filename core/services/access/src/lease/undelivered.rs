//! Leases of secrets that never reach the client, or reach it only after a task has succeeded.
//!
//! A request can commit a task, such as creating a database user, and respond when the task is
//! done. If the task fails, nobody knows the secret, and its lease must end. A node that has
//! crashed cannot revoke the lease. So the request commits the lease with a short lifetime, and the
//! commit of the task restores the full lifetime.
//!
//! In this file, to *hold* a lease means to give it that short lifetime. It has nothing to do with
//! the hold that pauses the background work of a cluster.

use std::time::Duration;

use crypto::random;
use jiff::Timestamp;
use logical::{Data, Result, View};

use crate::{Lease, LeaseId, Leases, RevokeMode, lease::LeaseSubject, time::after};

/// A lease whose secret the client has not received yet.
#[derive(Debug)]
pub struct UndeliveredLease {
    id: LeaseId,
    /// Expiry time in the record while the task runs.
    held_until: Timestamp,
    /// Expiry time that the response states.
    expires: Timestamp,
    /// End of the time for the task. It is after `held_until` only for a lease with a short lifetime.
    deadline: Timestamp,
}

impl UndeliveredLease {
    /// Reports whether the time that [`Leases::hold`] has given to the task is over.
    pub fn is_overdue(&self, now: Timestamp) -> bool {
        now >= self.deadline
    }
}

impl Leases {
    /// Stores a revoked lease for a secret that no client gets, so that the background worker
    /// revokes the secret. `path` is the path of the request, and `mount` the mount's data prefix.
    pub fn register_revoked(
        &self,
        view: &dyn View,
        path: &str,
        mount: &str,
        internal: &Data,
        issued: Timestamp,
    ) -> Result<()> {
        let path = path.trim_matches('/');
        let lease = Lease {
            path: path.to_owned(),
            mount: mount.to_owned(),
            subject: LeaseSubject::Secret(internal.clone()),
            issued,
            expires: issued,
            revoked: true,
            ..Lease::default()
        };

        self.records.insert(view, &format!("{path}/{}", random::base62(24)), &lease)
    }

    /// Limits a new lease to `time` until [`deliver`](Self::deliver) is called. Returns `None`
    /// unless the lease is for a secret of the mount with the data prefix `mount`.
    pub async fn hold(
        &self,
        view: &dyn View,
        id: &str,
        mount: &str,
        time: Duration,
    ) -> Result<Option<UndeliveredLease>> {
        let lease = self.records.get(view, id).await?;
        let Some(lease) = lease.filter(|lease| !mount.is_empty() && lease.mount == mount) else {
            return Ok(None);
        };

        let deadline = after(lease.issued, time);
        let held_until = deadline.min(lease.expires);
        self.records.update(view, id, &lease, &Lease { expires: held_until, ..lease.clone() })?;
        Ok(Some(UndeliveredLease { id: id.into(), held_until, expires: lease.expires, deadline }))
    }

    /// Gives a lease its full lifetime, unless it was revoked or renewed in the meantime.
    pub async fn deliver(&self, view: &dyn View, held: &UndeliveredLease) -> Result<()> {
        match self.records.get(view, &held.id).await? {
            Some(lease) if lease.expires == held.held_until => {
                let delivered = Lease { expires: held.expires, ..lease.clone() };
                self.records.update(view, &held.id, &lease, &delivered)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Queues the revocation of a lease whose task has failed. Reports whether the lease still
    /// existed, so that its backend has not revoked it yet.
    pub async fn abandon(
        &self,
        view: &dyn View,
        held: &UndeliveredLease,
        now: Timestamp,
    ) -> Result<bool> {
        let exists = self.records.get(view, &held.id).await?.is_some();
        self.revoke(view, &held.id, RevokeMode::Queued, now).await?;
        Ok(exists)
    }
}
