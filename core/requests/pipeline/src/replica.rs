//! What the cluster's role in replication changes in the stages of the pipeline.
//!
//! The stages call these methods and do not know the roles. The futures for replication are boxed, so
//! that they do not enlarge each request.

use activation::{Active, Mark, NamespaceState, performance::index};
use barrier::Transaction;
use identity::Change;
use logical::{Error, LoginRecord, Memo, Request, Response, Result, View, Writes};
use replication::Mode;

use crate::{
    dr_secondary, forward,
    identify::identify_client,
    identity_change,
    placement::{self, Placement},
    rerun::{Plan, Rerun, Stop},
    stages::{Authorized, Deferred, Identified, Impact, Routed},
    superseded, warnings,
};

/// Wrapper of an activation whose methods choose the behavior for the cluster's role in
/// replication.
#[derive(Clone, Copy)]
pub(super) struct Replica<'a>(pub(super) &'a Active);

impl Replica<'_> {
    /// Refuses what a DR secondary or a superseded primary does not serve, and waits for the data of
    /// a performance secondary.
    pub(super) async fn admit(self, request: &mut Request) -> Result<()> {
        if self.0.roles.is_dr_secondary() {
            dr_secondary::admit(self.0, request)?;
        } else if self.0.roles.is_enabled() {
            superseded::admit(self.0, request)?;
        }
        if self.forwards() {
            Box::pin(forward::admit(self.0, request)).await?;
        }
        Ok(())
    }

    /// Waits until a performance secondary applies no change set of its primary. Returns a mark
    /// whose later check fails if a change set has interrupted the attempt.
    pub(super) async fn enter(self, request: &Request) -> Result<Option<Mark>> {
        if !self.forwards() || forward::is_administration(self.0, request) {
            return Ok(None);
        }
        self.0.performance.enter().await.map(Some)
    }

    /// Finds the caller: the operator of a DR secondary, the client of a performance secondary that
    /// has forwarded the request, or else the token of this cluster.
    pub(super) async fn identify<'r>(
        self,
        routed: Routed<'r>,
        transaction: &Transaction,
    ) -> Result<Identified<'r>> {
        if self.0.roles.is_dr_secondary() {
            return Box::pin(dr_secondary::identify(self.0, routed, transaction)).await;
        }
        match routed.remote {
            Some(remote) => Box::pin(remote.identify(self.0, routed, transaction)).await,
            None => identify_client(self.0, routed, transaction).await,
        }
    }

    /// Returns the error for a caller whom this cluster does not serve.
    pub(super) fn refusal(self, identified: &Identified<'_>) -> Option<Error> {
        if !self.0.roles.is_dr_secondary() {
            return None;
        }
        dr_secondary::missing_token(identified, self.0.roles)
    }

    /// Leaves a request to the primary, if its endpoint or an earlier attempt demands that.
    pub(super) fn defer(self, request: &Authorized<'_>, plan: &Plan) -> Option<Deferred> {
        match self.placement(request) {
            Placement::Here => None,
            Placement::Primary => Some(Deferred::default()),
            Placement::Undecided => plan.deferred.clone(),
        }
    }

    /// Stops an attempt if what its handler has `written` shows that the primary must run it.
    pub(super) fn check_handled(
        self,
        request: &Authorized<'_>,
        written: Option<Writes>,
        response: &Response,
    ) -> Result<(), Stop> {
        // A handler that has done nothing runs on the primary too. For example, a deletion may have
        // found nothing only because its object has not been replicated yet.
        let is_idle = written.is_none() && response.login.is_none() && response.refusal.is_none();
        if self.placement(request) == Placement::Undecided
            && (is_idle || written == Some(Writes::Shared))
        {
            let failures_key = response.login.as_ref().and_then(|it| it.failures_key.clone());
            return Err(Stop::Rerun(Rerun::Forward(Deferred { failures_key })));
        }
        Ok(())
    }

    /// Commits a change of the identity store on the cluster that owns it.
    pub(super) async fn commit_identity(
        self,
        namespace: &NamespaceState,
        change: Change,
    ) -> Result<()> {
        if self.forwards() {
            forward::link(self.0, namespace, change).await
        } else {
            identity_change::commit(self.0, namespace, change).await
        }
    }

    /// Stores the records of a login on the cluster that owns its mount.
    pub(super) async fn store_login_records(
        self,
        request: &Authorized<'_>,
        view: &dyn View,
        memo: &Memo,
        records: &[LoginRecord],
    ) -> Result<()> {
        let mount = &request.target.mount;
        if self.forwards() && !mount.record.local {
            return Box::pin(forward::login_records(self.0, request, memo, records)).await;
        }

        for record in records {
            record.store(&mount.view(view)).await?;
        }
        Ok(())
    }

    /// Adds the warnings about other clusters, and gives the response to a write its index.
    pub(super) async fn annotate(
        self,
        request: &Authorized<'_>,
        response: &mut Response,
        impact: Impact,
    ) {
        if self.0.roles.performance != Mode::Disabled {
            warnings::warn_of_other_clusters(request, response);
            if impact == Impact::Changed {
                Box::pin(index::add(self.0, response)).await;
            }
        }
    }

    fn placement(self, request: &Authorized<'_>) -> Placement {
        if self.forwards() { placement::of(self.0, request) } else { Placement::Here }
    }

    /// Reports whether this cluster sends its shared writes to a primary.
    fn forwards(self) -> bool {
        self.0.roles.is_performance_secondary()
    }
}
