//! Single requests to other members, and the timeout that suits their measured delays.
//!
//! Opening a connection takes a name lookup and several round trips. So each voter keeps idle
//! connections to the others, which an election and the new leader then use.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use backoff::AdaptiveTimeout;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result, Transport};
use tokio::time::sleep;

use crate::{
    link::Link,
    members::KnownMembers,
    message::{ReplyBody, RequestBody},
    node::Node,
    probe::PING,
    settings::{TIMEOUT_MAX, Timing},
    types::NodeId,
};

/// Number of connections that stay open to a voter. One is for the pings. A new leader needs two,
/// for its heartbeats and its log entries.
const IDLE_MIN: usize = 3;
/// Maximum number of idle connections to one member.
const IDLE_MAX: usize = 4;
/// Ratio of the timeout to the longest recent delay.
const TIMEOUT_PER_DELAY: u32 = 4;
/// Pause between two rounds of pings, which test the idle connections and measure the delay.
const PING_PERIOD: Duration = Duration::from_secs(2);

/// The idle connections of this node, and the timeout that follows the measured delays.
pub(crate) struct Peers {
    transport: Arc<dyn Transport>,
    members: Arc<KnownMembers>,
    idle: Mutex<BTreeMap<NodeId, Vec<Link>>>,
    timeout: Mutex<AdaptiveTimeout>,
}

/// A connection in use. It becomes idle when it is dropped, even if it is still being opened.
struct BorrowedLink<'a> {
    peers: &'a Peers,
    target: &'a NodeId,
    link: Option<Link>,
}

/// Keeps connections to the other voters open, and measures their delay, until the node is dropped.
pub(crate) async fn run(node: Weak<Node>) {
    while let Some(node) = node.upgrade() {
        let others = voters_to_measure(&node);
        let peers = node.peers.clone();
        // The waits below must not keep the node alive.
        drop(node);

        peers.measure(&others).await;
        sleep(PING_PERIOD).await;
    }
}

/// Returns the other voters, or nothing if this node cannot stand for election.
fn voters_to_measure(node: &Node) -> Vec<NodeId> {
    let mut voters: Vec<_> = node.members().voter_ids().collect();
    let may_stand = voters.contains(&node.id) && !node.known_members.is_removed();
    voters.retain(|id| may_stand && *id != node.id);
    voters
}

impl Peers {
    pub(crate) fn new(
        transport: Arc<dyn Transport>,
        members: Arc<KnownMembers>,
        timing: Timing,
    ) -> Self {
        Self { transport, members, idle: Mutex::default(), timeout: Mutex::new(timing.adaptive()) }
    }

    /// Returns the time in which a working member is expected to answer.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.lock().get()
    }

    /// Raises the timeout if a delay was long. The cause can be the network, another member or this
    /// node's own machine.
    pub(crate) fn record_delay(&self, delay: Duration) {
        self.timeout.lock().require(delay * TIMEOUT_PER_DELAY);
    }

    /// Raises the timeout after an election without a winner.
    pub(crate) fn back_off(&self) {
        self.timeout.lock().back_off();
    }

    /// Measures the time until a majority answers, and opens connections to the voters that do.
    async fn measure(&self, others: &[NodeId]) {
        let start = Instant::now();
        let mut replies = FuturesUnordered::new();
        for id in others {
            replies.push(async move { (id, self.call_within(id, PING, TIMEOUT_MAX).await) });
        }

        let mut answered = 0;
        while let Some((id, reply)) = replies.next().await {
            let Ok(ReplyBody::Members(_)) = reply else { continue };
            self.open_spares(id);

            // Half of the other voters, rounded up, form a majority together with this node.
            answered += 1;
            if answered == others.len().div_ceil(2) {
                self.record_delay(start.elapsed());
            }
        }
    }

    /// Begins to open connections to a member, until [`IDLE_MIN`] of them are idle.
    fn open_spares(&self, target: &NodeId) {
        let Some(address) = self.members.address(target) else { return };
        let mut idle = self.idle.lock();
        let links = idle.entry(target.clone()).or_default();

        while links.len() < IDLE_MIN {
            let mut link = Link::new(self.transport.clone(), target.clone(), address.clone());
            link.open();
            links.push(link);
        }
    }

    /// Sends a request that the caller repeats if it fails, and returns the reply.
    pub(crate) async fn call(&self, target: &NodeId, request: RequestBody) -> Result<ReplyBody> {
        self.call_within(target, request, 2 * self.timeout()).await
    }

    /// Sends a request to a member and returns the reply. The member may get the request twice.
    pub(crate) async fn call_within(
        &self,
        target: &NodeId,
        request: RequestBody,
        wait: Duration,
    ) -> Result<ReplyBody> {
        let mut borrowed = BorrowedLink { peers: self, target, link: self.take(target) };
        if let Some(link) = &mut borrowed.link {
            match link.call(request.clone(), wait).await {
                // The member may have been restarted, so all idle connections to it are closed. The
                // code below repeats the request on a new connection.
                Err(error) if error.kind != ErrorKind::Timeout => self.close(target),
                reply => return reply,
            }
        }

        let unknown = || Error::new(ErrorKind::Unavailable, "the other node is not a member");
        let address = self.members.address(target).ok_or_else(unknown)?;
        let link = Link::new(self.transport.clone(), target.clone(), address);
        borrowed.link.insert(link).call(request, wait).await
    }

    /// Takes an idle connection to the present address of a member, preferably an open one.
    pub(crate) fn take(&self, target: &NodeId) -> Option<Link> {
        let address = self.members.address(target)?;
        let mut idle = self.idle.lock();
        let links = idle.get_mut(target)?;

        links.retain(|link| link.address() == address);
        links.sort_by_key(Link::is_ready);
        links.pop()
    }

    fn close(&self, target: &NodeId) {
        self.idle.lock().remove(target);
    }

    /// Closes the connections to nodes that have left the cluster.
    pub(crate) fn retain(&self, is_member: impl Fn(&NodeId) -> bool) {
        self.idle.lock().retain(|id, _| is_member(id));
    }
}

impl Drop for BorrowedLink<'_> {
    fn drop(&mut self) {
        let Some(link) = self.link.take().filter(|link| !link.is_closed()) else { return };

        let mut idle = self.peers.idle.lock();
        let links = idle.entry(self.target.clone()).or_default();
        if links.len() < IDLE_MAX {
            // `take` takes from the end, so the connections rotate, and the pings test each of
            // them.
            links.insert(0, link);
        }
    }
}
