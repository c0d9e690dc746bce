//! Heartbeats, which renew the leader's lease without waiting for a disk.
//!
//! openraft answers a heartbeat only when the leader's vote is on disk. The lease needs less:
//! the follower's promise not to vote for a while. A node keeps this promise after a crash too,
//! because it pauses before its first vote. So a follower answers as soon as openraft has accepted
//! the leader in memory.

use std::{sync::Weak, time::Instant};

use openraft::{Instant as _, TokioInstant, async_runtime::WatchReceiver as _};
use plugin_api::{MessageReceiver, MessageSender, Result};
use tokio::{
    sync::oneshot,
    time::{MissedTickBehavior, interval},
};

use crate::{
    message::{Append, FollowerReport, LogMatch, Reply, ReplyBody, Request, RequestBody, millis},
    node::Node,
    settings::HEARTBEAT,
    space::Space,
    types::Vote,
};

/// Does the frequent work of a node until the node is dropped: sends the leader's heartbeats,
/// and watches the disk.
pub(crate) async fn run(node: Weak<Node>) {
    let mut ticks = interval(HEARTBEAT);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(node) = node.upgrade() else { return };
        node.watch_disk();
        // After a transfer, heartbeats would renew the promises that the election must wait for.
        let term = node.metrics.borrow_watched().current_term;
        let leads = node.is_leader() && !node.lock.has_given_up(term);
        // The queue of openraft must not fill up while openraft waits for the disk.
        if leads && !node.elections.is_saving_vote() {
            // A trigger fails only if openraft has stopped. `Storage::health` reports that.
            node.raft.trigger().heartbeat().await.ok();
        }
    }
}

impl Node {
    /// Answers the heartbeats on a connection of the leader, until this node refuses one.
    pub(crate) async fn serve_heartbeats(
        &self,
        mut heartbeat: Append,
        mut sender: Box<dyn MessageSender>,
        mut receiver: Box<dyn MessageReceiver>,
    ) -> Result<()> {
        let mut previous_at = None;
        loop {
            let received_at = Instant::now();
            let gap = previous_at.replace(received_at).filter(|_| heartbeat.wants_longer_promise);
            let promised = self.promise.renew(heartbeat.vote.term).await;
            let reply = self.answer_heartbeat(heartbeat).await?;
            let is_accepted = matches!(reply, ReplyBody::Matches(_));
            let report =
                FollowerReport { longer_promise_millis: millis(promised), ..self.report() };
            sender.send(Reply::encode_with(reply, report)).await?;
            if !is_accepted {
                return Ok(());
            }

            // Only an accepted heartbeat counts. A deposed leader that wakes up is no slow network.
            if let Some(gap) = gap.map(|previous_at| received_at - previous_at) {
                self.promise.record_gap(gap);
                self.peers.record_delay(gap);
            }
            self.record_contact();

            let Some(message) = receiver.receive().await? else { return Ok(()) };
            match Request::parse(message)? {
                RequestBody::Append(next) if next.is_heartbeat => heartbeat = next,
                _ => return Ok(()),
            }
        }
    }

    /// Records that this node has accepted a request of its leader.
    pub(crate) fn record_contact(&self) {
        *self.leader_contact.lock() = Instant::now();
        self.record_leader();
    }

    async fn answer_heartbeat(&self, heartbeat: Append) -> Result<ReplyBody> {
        let received_at = TokioInstant::now();
        let (vote, previous) = (Vote::from(heartbeat.vote.clone()), heartbeat.previous);
        // `with_raft_state` would log an error whenever the other branch wins.
        let is_renewed = async {
            let (sender, receiver) = oneshot::channel();
            let request = self.raft.external_request(move |state| {
                let is_fresh = state.vote_last_modified() >= Some(received_at);
                sender.send(*state.vote_ref() == vote && is_fresh).ok();
            });
            request.await.is_ok() && receiver.await.unwrap_or(false)
        };
        // The leader ignores the log position in this reply, so it acknowledges no entry.
        let accepted = ReplyBody::Matches(LogMatch { last: previous });
        let response = tokio::select! {
            biased;
            response = self.raft.append_entries(heartbeat.into()) => response,
            true = is_renewed => return Ok(accepted),
        };
        Ok(response.map_err(|error| self.failure(&error))?.into())
    }

    /// Returns what this node tells the leader with each reply.
    pub(crate) fn report(&self) -> FollowerReport {
        FollowerReport {
            promise_millis: millis(self.settings.timing.timeout),
            longer_promise_millis: 0,
            sync_millis: millis(self.log.sync_time()),
            is_full: self.is_full(),
            has_reserve: self.space() == Space::Reserve,
        }
    }
}
