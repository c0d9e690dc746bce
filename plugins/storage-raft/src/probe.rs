//! Tests the connections between the members, for diagnostics and before a change of the voters.
//! The tests need no unsealed node.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use openraft::async_runtime::WatchReceiver as _;
use plugin_api::{Error, ErrorKind, Op, Probe, Result};
use tokio::time::timeout;

use crate::{
    followers::has_majority_in_each,
    link::Link,
    message::{Empty, ProbeReply, ReplyBody, RequestBody},
    node::Node,
    space::Space,
    types::NodeId,
};

/// Time for which a node waits for a connection or a reply. It allows for a slow name lookup and
/// several round trips of 2 s.
const WAIT_MAX: Duration = Duration::from_secs(15);
/// A request that all releases answer from memory.
pub(crate) const PING: RequestBody = RequestBody::ListMembers(Empty {});

impl Node {
    /// Sends a request on a new connection. Even a refusal proves that the node runs at this address
    /// with the expected key.
    pub(crate) async fn ping(&self, id: &NodeId, address: &str) -> Result<ReplyBody> {
        self.link_to(id, address).call(PING, WAIT_MAX).await
    }

    /// Fails unless a majority of each group of members responds and can commit writes. Returns
    /// as soon as that is certain, so a dead member delays only a refusal.
    pub(crate) async fn check_quorums(&self, groups: &[BTreeSet<NodeId>]) -> Result<()> {
        let members = self.members();
        let committed = self.metrics.borrow_watched().local_committed.map_or(0, |id| id.index);

        let mut checks = FuturesUnordered::new();
        for (id, member) in members.nodes() {
            if *id != self.id && groups.iter().any(|group| group.contains(id)) {
                let check = self.check_member(id, &member.address, committed);
                checks.push(async move { (id, &member.name, check.await) });
            }
        }

        let mut working = BTreeSet::from([self.id.clone()]);
        let mut failures = Vec::new();
        while !has_majority_in_each(groups, |id| working.contains(id)) {
            match checks.next().await {
                Some((id, _, Ok(()))) => {
                    working.insert(id.clone());
                }
                Some((_, name, Err(problem))) => failures.push(format!("{name:?} {problem}")),
                None => {
                    let problem = format!(
                        "this change would put the quorum at risk, because {}; repair or remove \
                         each failed member first",
                        failures.join(" and ")
                    );
                    return Err(Error::new(ErrorKind::Conflict, problem));
                }
            }
        }
        Ok(())
    }

    /// Checks that a member accepts this node, has disk space, and stores the log up to `index`.
    /// The error completes a sentence that begins with the member's name.
    pub(crate) async fn check_member(
        &self,
        id: &NodeId,
        address: &str,
        index: u64,
    ) -> Result<(), String> {
        let start = Instant::now();
        let no_response = |error: Error| format!("does not respond ({})", error.message);
        let reply = self.ping(id, address).await.map_err(no_response)?;
        // A member that still has its reserve of disk space accepts entries, and so passes.
        if self.followers.with_less_space(Space::Reserve).contains(id) {
            return Err("has a full disk".to_owned());
        }

        let mut metrics = self.metrics.clone();
        let stored =
            async { while self.is_behind(id, index) && metrics.changed().await.is_ok() {} };
        if timeout(WAIT_MAX.saturating_sub(start.elapsed()), stored).await.is_err() {
            return Err("has not stored the latest writes".to_owned());
        }

        // A new member may have refused the first ping because it did not know this node yet. Now
        // it has the log, so only a second refusal counts.
        if let ReplyBody::Refused(_) = reply
            && let ReplyBody::Refused(_) = self.ping(id, address).await.map_err(no_response)?
        {
            return Err("refuses the requests of the leader".to_owned());
        }
        Ok(())
    }

    /// Reports whether this node leads, and a member has not confirmed the log up to `index`.
    fn is_behind(&self, id: &NodeId, index: u64) -> bool {
        let metrics = self.metrics.borrow_watched();
        let Some(logs) = &metrics.replication else { return false };
        logs.get(id).and_then(Option::as_ref).is_none_or(|last| last.index < index)
    }

    /// Opens a new connection to a member, measures the round trip, and asks for its report.
    pub(crate) async fn probe(&self, op: Op, name: &str) -> Result<Probe> {
        let Some((id, member)) = self.member_with_name(name) else {
            let problem = format!("the cluster has no member with the ID \"{name}\"");
            return Err(Error::new(ErrorKind::InvalidArgument, problem));
        };

        let mut link = self.link_to(&id, &member.address);
        if let ReplyBody::Refused(_) = link.call(PING, WAIT_MAX).await? {
            let problem = "the member does not know this node; check its log";
            return Err(Error::new(ErrorKind::Conflict, problem));
        }

        // The first request has opened the connection, so only the second one measures a round trip.
        let start = Instant::now();
        link.call(PING, WAIT_MAX).await?;
        let round_trip = start.elapsed();

        let reply = link.call(RequestBody::Probe(Empty {}), op.remaining()).await?;
        let ReplyBody::Probed(reply) = reply else {
            let problem = "the member does not describe itself; check its log";
            return Err(Error::new(ErrorKind::Conflict, problem));
        };

        let unreachable = reply.unreachable.into_iter().collect();
        Ok(Probe { round_trip, description: reply.description, unreachable })
    }

    /// Tests the connections to the other members, because a failover needs them.
    pub(crate) async fn answer_probe(&self) -> ProbeReply {
        let members = self.members();
        let mut tests = Vec::new();
        for (id, member) in members.nodes().filter(|(id, _)| **id != self.id) {
            tests.push(async move {
                let error = self.ping(id, &member.address).await.err()?;
                Some((member.name.clone(), error.message))
            });
        }
        let unreachable = join_all(tests).await.into_iter().flatten().collect();

        // The description contains the current time, so it is created after the slow tests.
        ProbeReply { description: self.describe.get().map(|describe| describe()), unreachable }
    }

    fn link_to(&self, id: &NodeId, address: &str) -> Link {
        Link::new(self.transport.clone(), id.clone(), address.to_owned())
    }
}
