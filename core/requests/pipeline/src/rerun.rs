//! The reasons why a request runs again, and the work between two of its attempts.

use std::sync::Arc;

use activation::{Active, Turn, WriteOrigin};
use identity::Change;
use logical::{EarlyWrite, Error, Memo, Reauthorization, Result};
use quota::{Quota, Uncounted};

use crate::{
    replica::Replica,
    space::Space,
    stages::{Authorized, Deferred},
};

/// The reason why an attempt ends early.
pub(super) enum Stop {
    /// The client gets this error.
    Failed(Error),
    /// The attempt's writes are discarded, and the request starts again at `route`.
    Rerun(Rerun),
}

/// The reason for another attempt.
pub(super) enum Rerun {
    /// Another request has changed what the attempt has read, or must write it first.
    Conflict,
    /// The attempt has finished a slow step: it has staged a recovery, or the primary has stored the
    /// records of a login.
    Reauthorize,
    /// A part of the handler's writes needs its own commit, such as a large previous KV version.
    WriteEarly(Arc<dyn EarlyWrite>),
    /// The identity store must change first, for example for the entity of a first login.
    ChangeIdentity(Box<Change>),
    /// A new lease has a quota whose leases are not counted yet.
    CountLeases(Arc<Quota>),
    /// The handler's result shows that it must run on the primary of this performance secondary.
    Forward(Deferred),
    /// A full storage has refused a revocation.
    StorageFull,
}

/// What earlier attempts have decided for the next attempt.
#[derive(Default)]
pub(super) struct Plan {
    /// The storage keys that the next attempt locks, so that it does not lose each conflict.
    pub(super) turn: Turn,
    /// Set if an attempt has shown that the primary must run the handler.
    pub(super) deferred: Option<Deferred>,
    pub(super) space: Space,
}

/// Handlers and services return only [`Error`], so `?` finds the reason for a rerun here. It is a
/// conflict, or a prerequisite: a value in the error that names work to do before the next attempt.
impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        let reason = if error.is_conflict() {
            Rerun::Conflict
        } else if let Some(Reauthorization) = error.prerequisite() {
            Rerun::Reauthorize
        } else if let Some(write) = error.prerequisite::<Arc<dyn EarlyWrite>>() {
            Rerun::WriteEarly(Arc::clone(write))
        } else if let Some(change) = error.prerequisite::<Change>() {
            Rerun::ChangeIdentity(Box::new(change.clone()))
        } else if let Some(Uncounted(quota)) = error.prerequisite() {
            Rerun::CountLeases(Arc::clone(quota))
        } else {
            return Self::Failed(error);
        };
        Self::Rerun(reason)
    }
}

impl Rerun {
    /// Does the work that the next attempt of an authorized request needs.
    pub(super) async fn prepare(
        self,
        active: &Active,
        request: &Authorized<'_>,
        memo: &Memo,
    ) -> Result<()> {
        let namespace = request.identified.namespace();
        let prepared = match self {
            Self::WriteEarly(early) => {
                let transaction = active.begin();
                early.write(&request.target.mount.view(&namespace.view(&transaction))).await?;
                namespace.admit(&transaction, WriteOrigin::Request).await?;
                active.commit(transaction).await
            }
            Self::ChangeIdentity(change) => {
                let committed = Replica(active).commit_identity(namespace, (*change).clone()).await;
                committed.map(|()| change.confirm(memo))
            }
            Self::CountLeases(quota) => active.count_leases(&quota).await.map(drop),
            Self::Conflict | Self::Reauthorize | Self::Forward(_) | Self::StorageFull => Ok(()),
        };

        match prepared {
            // After a conflict, the next attempt asks again if it still needs the work.
            Err(error) if error.is_conflict() => Ok(()),
            prepared => prepared,
        }
    }
}
