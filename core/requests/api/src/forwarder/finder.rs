//! The task that finds the active node and sends it heartbeats.
//!
//! Lookups and heartbeats run concurrently. So a storage that hangs stops no heartbeat, and a slow
//! heartbeat does not hide a failover.

use std::{
    pin::pin,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use node::{ActiveNode, Fault, HealthState, Node};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{Forwarder, Link, Target};

/// Time between two heartbeats from a standby to the active node, and between two lookups.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// Time between two lookups while heartbeats succeed and the storage is idle.
const IDLE_LOOKUP_INTERVAL: Duration = Duration::from_secs(30);
/// Minimum pause between two lookups or heartbeats. It limits the load during a failover.
const PAUSE: Duration = Duration::from_millis(50);

/// The link to the node that the storage names as active, if that node takes forwarded requests.
type LinkSender = watch::Sender<Option<Arc<Link>>>;

/// Follows the active node until this node is dropped.
pub(super) async fn run(forwarder: Arc<Forwarder>, node: Weak<Node>) {
    let found = LinkSender::new(None);
    let links = found.subscribe();
    tokio::select! {
        () = forwarder.repeat_lookups(&node, &found) => {}
        () = forwarder.follow_links(&node, links) => {}
    }
}

impl Forwarder {
    /// Sends heartbeats on the newest link. Returns when this node is dropped.
    async fn follow_links(&self, node: &Weak<Node>, mut links: watch::Receiver<Option<Arc<Link>>>) {
        loop {
            let Some(link) = links.borrow_and_update().clone() else {
                let _ = links.changed().await;
                continue;
            };

            tokio::select! {
                biased;
                _ = links.changed() => {}
                () = self.send_heartbeats(node, &link) => return,
            }
        }
    }

    /// Keeps `found` up to date. Returns when this node is dropped.
    async fn repeat_lookups(&self, node: &Weak<Node>, found: &LinkSender) {
        let mut last_lookup = None;
        while let Some(node) = node.upgrade() {
            self.update_has_served(&node);
            // A node that is no standby needs no active node. In the first round, the report gives
            // a standby the time of a failover to find the active node.
            if !is_standby(&node) || last_lookup.is_none() {
                self.report_contact(&node, Vec::new());
            }

            let is_linked = is_standby(&node)
                && found.borrow().is_some()
                && matches!(*self.target.borrow(), Target::Node(_));
            let is_idle =
                last_lookup.is_some_and(|at| node.is_storage_idle_since(at, IDLE_LOOKUP_INTERVAL));
            // The lookup is skipped while the link works and nothing has changed in the storage.
            if !is_linked || !is_idle {
                last_lookup = Some(Instant::now());
                self.look_up(&node, found).await;
            }

            // A standby without a target skips the long pause, because requests may be waiting. A
            // standby that has met another storage keeps the pause, because it needs an operator.
            let is_urgent = is_standby(&node)
                && matches!(*self.target.borrow(), Target::Unknown)
                && !node
                    .outages()
                    .iter()
                    .any(|it| [Fault::STORAGE_COPY, Fault::LOCK_LEFT_ALONE].contains(it));
            drop(node);
            if !is_urgent {
                // A request that cannot be forwarded ends this pause.
                let _ = timeout(HEARTBEAT_INTERVAL, self.wake.notified()).await;
            }
            sleep(PAUSE).await;
        }
    }

    /// Reads which node is active, and replaces the link if it leads to another activation.
    async fn look_up(&self, node: &Node, found: &LinkSender) {
        let known = found.borrow().as_ref().map(|link| link.active.clone());
        let start = Instant::now();
        let active = match node.active_node().await {
            Ok(active) => {
                self.note_round_trip(start.elapsed());
                active
            }
            Err(error) => {
                tracing::debug!(%error, "cannot read which node is active");
                // The active node may still reach the storage.
                known.clone()
            }
        };

        match active {
            // An active node without a cluster address takes no forwarded requests.
            Some(active) if active.cluster_addr.is_empty() => {
                found.send_replace(None);
                if node.may_redirect_to(&active).await {
                    self.report_contact(node, Vec::new());
                    self.publish(node, Target::ForwardingDisabled(active));
                } else {
                    self.publish(node, Target::Unknown);
                }
            }
            Some(active) if known.as_ref() == Some(&active) => {}
            Some(active) => {
                // A node that has only reloaded its state still serves the previous link.
                if known.is_none_or(|known| known.cluster_addr != active.cluster_addr) {
                    found.send_replace(None);
                    self.publish(node, Target::Unknown);
                }
                found.send_replace(link_to(node, active).await);
            }
            None => {
                found.send_replace(None);
                self.publish(node, Target::Unknown);
            }
        }
    }

    /// Records the duration of a successful lookup.
    fn note_round_trip(&self, duration: Duration) {
        let mut round_trips = self.storage_round_trips.lock();
        let [_, last] = *round_trips;
        *round_trips = [last, duration];
    }

    /// Sends heartbeats on a link, and publishes whether it works. Returns when this node is dropped.
    async fn send_heartbeats(&self, node: &Weak<Node>, link: &Arc<Link>) {
        let mut targets = self.target.subscribe();
        let mut failing_since = None;
        while let Some(node) = node.upgrade() {
            let start = Instant::now();
            let target = match self.send_heartbeat(&node, link).await {
                None => Target::Unknown,
                Some(Ok(outages)) => {
                    self.report_contact(&node, outages);
                    failing_since = None;
                    *link.round_trip.lock() = start.elapsed();
                    Target::Node(Arc::clone(link))
                }
                // If the active node had crashed, another one would be active by now. So the node
                // still runs, and only the connection to it does not work.
                Some(Err(error)) => {
                    let failing_time = failing_since.get_or_insert(start).elapsed();
                    let is_lasting = failing_time >= self.takeover_time();

                    if is_lasting && node.may_redirect_to(&link.active).await {
                        Target::Unreachable { active: link.active.clone(), error }
                    } else {
                        Target::Unknown
                    }
                }
            };

            if matches!(target, Target::Unknown) {
                self.wake.notify_one();
            }
            self.publish(&node, target);

            let new_probe_result = node.probe_news();
            drop(node);
            let outdated = targets.wait_for(|target| matches!(target, Target::Unknown));
            tokio::select! {
                _ = timeout(HEARTBEAT_INTERVAL, outdated) => {}
                () = new_probe_result.notified() => {}
            }
            sleep(PAUSE).await;
        }
    }

    /// Sends one heartbeat, and returns the outages of the active node or the error. Returns `None`
    /// if this node is no standby. New requests wait while the response is overdue, because a
    /// request that is sent to a dead node cannot be sent again.
    async fn send_heartbeat(
        &self,
        node: &Node,
        link: &Arc<Link>,
    ) -> Option<Result<Vec<Fault>, String>> {
        if !is_standby(node) {
            return None;
        }

        let mut heartbeat = pin!(link.send_heartbeat(node));
        if let Ok(result) = timeout(link.response_time_max(), heartbeat.as_mut()).await {
            return Some(result);
        }
        self.mark_outdated(link);
        Some(heartbeat.await)
    }

    /// Tells the health check that this node has reached the active node, or needs none. The report
    /// stays valid for the duration of a failover, because requests wait that long instead of
    /// failing.
    fn report_contact(&self, node: &Node, outages: Vec<Fault>) {
        node.note_active_node(self.takeover_time() + HEARTBEAT_INTERVAL, outages);
    }
}

async fn link_to(node: &Node, active: ActiveNode) -> Option<Arc<Link>> {
    let link = Link::new(node, active).await.inspect_err(|error| {
        // A node that has just been sealed has no keys for the connection, and needs none.
        if is_standby(node) {
            tracing::warn!(%error, "cannot prepare the connection to the active node, retrying");
        }
    });
    link.ok()?.map(Arc::new)
}

fn is_standby(node: &Node) -> bool {
    node.health_state() == HealthState::Standby
}
