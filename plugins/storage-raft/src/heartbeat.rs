//! Heartbeats, which renew the leader's lease without waiting for a disk.
//!
//! A heartbeat has no entries. The lease needs only the follower's [promise](crate::promise) not to
//! vote for a while. A node keeps this promise after a crash too, because it pauses before its
//! first vote.

use std::{sync::Weak, time::Instant};

use openraft::async_runtime::WatchReceiver as _;
use plugin_api::{MessageReceiver, MessageSender, Result};
use tokio::time::{MissedTickBehavior, interval};

use crate::{
    election::Election,
    message::{Append, FollowerReport, Reply, ReplyBody, Request, RequestBody, millis},
    node::Node,
    settings::HEARTBEAT,
    space::Space,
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

        // After a transfer of the leadership, heartbeats would renew the promises that the election
        // must wait for.
        let term = node.metrics.borrow_watched().current_term;
        let leads = node.is_leader() && !node.lock.has_given_up(term);

        // The queue of openraft must not fill up while openraft waits for the disk.
        if leads && !node.is_openraft_blocked() {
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
            // The gap between two heartbeats determines the duration of later promises.
            let gap_start =
                previous_at.replace(received_at).filter(|_| heartbeat.wants_longer_promise);

            // The promise comes first, so that this node cannot vote after openraft has accepted
            // the heartbeat.
            let promised = self.promise.renew(heartbeat.vote.term).await;
            let reply = self.deliver_heartbeat(heartbeat).await?;
            let is_accepted = matches!(reply, ReplyBody::Matches(_));

            let report =
                FollowerReport { longer_promise_millis: millis(promised), ..self.report() };
            sender.send(Reply::encode_with(reply, report)).await?;
            if !is_accepted {
                return Ok(());
            }

            // Only the gap before an accepted heartbeat is recorded. A late heartbeat of a deposed
            // leader does not mean that the network is slow.
            if let Some(gap_start) = gap_start {
                let gap = received_at - gap_start;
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
        self.with_election(Election::follow);
    }

    /// Returns what this node tells the leader with each reply. Only the reply to a heartbeat sets
    /// `longer_promise_millis`.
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
