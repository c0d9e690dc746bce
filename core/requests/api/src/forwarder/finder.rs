//! The task that finds the active node and sends it heartbeats.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use node::{ActiveNode, HealthState, Node};
use tokio::time::{Instant, sleep, timeout};

use super::{Forwarder, Link, Target};

/// Time between two heartbeats from a standby to the active node.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum pause between two searches for the active node. It limits the load during a failover.
const PAUSE: Duration = Duration::from_millis(50);

/// State of the task that searches for the active node, kept between two searches.
#[derive(Default)]
struct Finder {
    link: Option<Arc<Link>>,
    /// Time of the first failed heartbeat since the last one that was answered.
    failing_since: Option<Instant>,
    has_begun: bool,
}

/// Searches for the active node again and again, until this node is dropped.
pub(super) async fn run(forwarder: Arc<Forwarder>, node: Weak<Node>) {
    let mut finder = Finder::default();
    loop {
        let Some(node) = node.upgrade() else { return };
        let target = finder.search(&node, forwarder.takeover_max).await;
        let is_urgent =
            matches!(target, Target::Unknown) && node.health_state() == HealthState::Standby;
        let news = node.probe_news();
        drop(node);
        forwarder.publish(target);
        if !is_urgent {
            // A request that cannot be forwarded ends this pause.
            tokio::select! {
                _ = timeout(HEARTBEAT_INTERVAL, forwarder.wake.notified()) => {}
                () = news.notified() => {}
            }
        }
        sleep(PAUSE).await;
    }
}

impl Finder {
    async fn search(&mut self, node: &Node, takeover_max: Duration) -> Target {
        // Requests wait for `takeover_max`, so a failover is not an outage.
        let can_serve = |outages| node.note_active_node(takeover_max + HEARTBEAT_INTERVAL, outages);
        if node.health_state() != HealthState::Standby || !self.has_begun {
            can_serve(Vec::new());
            self.has_begun = true;
        }
        let Some(active) = self.active_node(node).await else {
            (self.link, self.failing_since) = (None, None);
            return Target::Unknown;
        };
        if active.cluster_addr.is_empty() {
            can_serve(Vec::new());
            return Target::ForwardingDisabled(active);
        }
        let Some(link) = self.link_to(node, active).await else { return Target::Unknown };
        let error = match link.send_heartbeat(node).await {
            Ok(outages) => {
                can_serve(outages);
                self.failing_since = None;
                return Target::Node(link);
            }
            Err(error) => error,
        };
        // If the active node had crashed, another one would be active by now. So the node still
        // runs, and only the connection to it does not work.
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        if since.elapsed() < takeover_max {
            return Target::Unknown;
        }
        Target::Unreachable { active: link.active.clone(), error }
    }

    async fn active_node(&self, node: &Node) -> Option<ActiveNode> {
        let found = match self.link.as_ref().filter(|_| self.failing_since.is_none()) {
            // A storage that hangs must not end the heartbeats on a link that works.
            Some(link) => match timeout(HEARTBEAT_INTERVAL, node.active_node()).await {
                Ok(found) => found,
                Err(_) => return Some(link.active.clone()),
            },
            None => node.active_node().await,
        };
        match found {
            Ok(active) => active,
            Err(error) => {
                tracing::debug!(%error, "cannot read which node is active");
                // The active node may still reach the storage.
                self.link.as_ref().map(|link| link.active.clone())
            }
        }
    }

    /// Returns the current connection if it leads to this active node, or else creates a new one.
    async fn link_to(&mut self, node: &Node, active: ActiveNode) -> Option<Arc<Link>> {
        if let Some(link) = self.link.as_ref().filter(|link| link.active == active) {
            return Some(Arc::clone(link));
        }
        self.failing_since = None;
        self.link = match Link::new(node, active).await {
            Ok(link) => link.map(Arc::new),
            Err(error) => {
                tracing::warn!(%error, "cannot prepare the connection to the active node, retrying");
                None
            }
        };
        self.link.clone()
    }
}
