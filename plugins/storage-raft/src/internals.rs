//! The calls that rely on how openraft works inside. Start here before an upgrade of openraft.
//!
//! openraft has one fixed time for elections and leases. We make it long, switch its timers off,
//! and decide in [`election`](crate::election) and [`promise`](crate::promise). That rests on the
//! following assumptions about openraft. The test of the same number in `tests/internals.rs` checks
//! each.
//!
//! 1. With [`config`], openraft neither sends heartbeats nor begins an election by itself.
//! 2. It accepts writes without a majority for longer than our leader waits before it resigns.
//! 3. A transfer to nobody ends its lease for the last leader, which would prevent pre-votes.
//! 4. Pre-votes without a majority raise no term.
//! 5. A request of the leader cancels the pre-votes. So a promise that is given after this node has
//!    stood is kept.
//! 6. A request for a vote overrides its lease only if it names its present vote as the source of a
//!    transfer. The terms and the logs still count.
//! 7. It accepts a heartbeat in memory at once, even if its reply must wait for the disk.
//! 8. It handles nothing else while it syncs a vote or a truncation.
//! 9. Its metrics show the stored members soon after its start, without any event.
//! 10. It ignores the transfer of a leader that it no longer follows.
//!
//! `log/storage.rs` syncs less for a vote, and more for a truncation, than openraft's interface
//! asks. The simulation checks that with power cuts.

use std::{sync::Arc, time::Duration};

use openraft::{
    Config, Instant as _, SnapshotPolicy, StepDownPolicy, TokioInstant,
    async_runtime::WatchReceiver as _,
    raft::{TransferLeaderRequest, VoteRequest},
};
use plugin_api::{Error, ErrorKind, Result};
use tokio::sync::oneshot;

use crate::{
    machine::Raft,
    message::{Append, Candidacy, Empty, LogMatch, ReplyBody, Transfer, VoteReply, millis},
    node::{Node, corrupt},
    settings::{RaftSettings, TIMEOUT_MAX},
    types::{Metrics, NodeId, Vote},
};

/// Returns the configuration of openraft (assumptions 1 and 2).
pub(crate) fn config(settings: &RaftSettings) -> Result<Arc<Config>> {
    let config = Config {
        cluster_name: "strongroom".to_owned(),
        // `heartbeat::run` sends the heartbeats, and `election::run` begins the elections.
        enable_heartbeat: false,
        enable_elect: false,
        heartbeat_interval: millis(TIMEOUT_MAX / 2),
        election_timeout_min: millis(TIMEOUT_MAX),
        // openraft rejects writes if no majority has answered for this time.
        election_timeout_max: millis(5 * TIMEOUT_MAX),
        install_snapshot_timeout: millis(Duration::from_secs(600)),
        // The node triggers checkpoints by the size of its log.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: settings.trailing_logs,
        replication_lag_threshold: u64::MAX,
        // A follower may lose entries that it has acknowledged. `LostEntries` then keeps it out of
        // elections.
        allow_log_reversion: Some(true),
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        removed_leader_step_down: StepDownPolicy::Never,
        ..Config::default()
    };

    let invalid = |error: openraft::ConfigError| Error::new(ErrorKind::Internal, error.to_string());
    config.validate().map(Arc::new).map_err(invalid)
}

/// Returns the metrics of openraft, as soon as they contain the stored members (assumption 9).
pub(crate) async fn loaded_metrics(raft: &Raft) -> Result<Metrics> {
    let stored = raft.with_raft_state(|state| *state.membership_state.effective().log_id()).await;
    let stored = stored.map_err(corrupt)?;

    let mut metrics = raft.metrics();
    while *metrics.borrow_watched().membership_config.log_id() < stored {
        metrics.changed().await.map_err(corrupt)?;
    }
    Ok(metrics)
}

impl Node {
    /// Reports whether openraft is syncing a vote. It answers no call and updates no metrics
    /// meanwhile (assumption 8).
    pub(crate) fn is_openraft_blocked(&self) -> bool {
        self.election.lock().is_saving_vote()
    }

    /// Returns this node's vote after openraft has handled all earlier calls. The metrics may show
    /// an older vote.
    pub(crate) async fn own_vote(&self) -> Result<Vote> {
        let vote = self.raft.with_raft_state(|state| state.vote_ref().clone()).await;
        vote.map_err(|error| self.failure(&error))
    }

    /// Asks the voters for their pre-votes. With a majority, openraft begins the election
    /// (assumptions 3 to 5). The caller must have checked its promise.
    pub(crate) async fn ask_for_pre_votes(&self, own: Vote) -> Result<()> {
        // openraft's own lease for the last leader would prevent the pre-votes. A transfer ends that
        // lease, and no node has the empty ID, so the transfer starts no election.
        let to_nobody = TransferLeaderRequest::new(own, NodeId::default(), None);
        let handled = self.raft.handle_transfer_leader(to_nobody).await;
        handled.map_err(|error| self.failure(&error))?.ok();

        let with_pre_votes = true;
        self.raft.trigger().elect(with_pre_votes).await.map_err(|error| self.failure(&error))
    }

    /// Votes for a candidate if its term and its log allow that (assumption 6). The caller must have
    /// checked its promise.
    pub(crate) async fn cast_vote(&self, candidacy: Candidacy, own: Vote) -> Result<VoteReply> {
        let mut request = VoteRequest::new(candidacy.vote.into(), candidacy.last.map(Into::into));
        // This overrides openraft's own lease, which lasts much longer than the promise.
        request.leadership_transfer_from = Some(own);

        let response = self.raft.vote(request).await;
        Ok(response.map_err(|error| self.failure(&error))?.into())
    }

    /// Gives openraft a transfer of the leadership (assumption 10).
    pub(crate) async fn deliver_transfer(&self, transfer: Transfer) -> Result<ReplyBody> {
        let handled = self.raft.handle_transfer_leader(transfer.into()).await;
        Ok(match handled.map_err(|error| self.failure(&error))? {
            Ok(()) => ReplyBody::Done(Empty {}),
            Err(error) => ReplyBody::refused(error.to_string()),
        })
    }

    /// Gives openraft a heartbeat (assumptions 5 and 7). The lease needs only the promise, so this
    /// does not wait for openraft's reply, which a snapshot or a restart can delay.
    pub(crate) async fn deliver_heartbeat(&self, heartbeat: Append) -> Result<ReplyBody> {
        let received_at = TokioInstant::now();
        let vote = Vote::from(heartbeat.vote.clone());
        // A heartbeat names an entry that this node has acknowledged, so the reply adds no new one.
        let accepted = ReplyBody::Matches(LogMatch { last: heartbeat.previous });

        // `biased` polls in order, so openraft receives the heartbeat before the query of
        // `has_accepted`.
        let is_accepted = self.has_accepted(vote, received_at);
        let response = tokio::select! {
            biased;
            response = self.raft.append_entries(heartbeat.into()) => response,
            true = is_accepted => return Ok(accepted),
        };
        Ok(response.map_err(|error| self.failure(&error))?.into())
    }

    /// Reports whether openraft has accepted a request of the leader with this `vote` since a time.
    async fn has_accepted(&self, vote: Vote, since: TokioInstant) -> bool {
        // `with_raft_state` would log an error whenever the caller drops this future.
        let (sender, receiver) = oneshot::channel();
        let request = self.raft.external_request(move |state| {
            let is_fresh = state.vote_last_modified() >= Some(since);
            sender.send(*state.vote_ref() == vote && is_fresh).ok();
        });

        request.await.is_ok() && receiver.await.unwrap_or(false)
    }
}
