//! The members that a [take-over](crate::take_over) or a [recovery](crate::recovery) with
//! `peers.json` has removed without their consent, and the detection of a split brain.
//!
//! Such a member may only be cut off, and an operator may have let it continue, too. Two clusters
//! like these would never contact each other again. So this node keeps telling its former members
//! that they were removed. A former member with its old data then seals itself. A former member
//! that has removed this node in turn, or that still leads a majority, runs a second cluster.
//!
//! The present members tell each other about the voter that a take-over has removed. So the
//! detection continues after the node that has taken over is gone.

use std::{
    collections::BTreeSet,
    sync::Weak,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, MessageReceiver, Result};
use prost::Message;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::{
    folder::NodeFolder,
    link::Link,
    message::{ReplyBody, Request, RequestBody},
    node::Node,
    types::{Membership, NodeId, StoredMembership},
};

const FILE: &str = "former-members.json";
/// Maximum number of former members in the file. The oldest ones are dropped.
const MEMBERS_MAX: usize = 32;
/// Time between two messages to a former member, soon after a start, a take-over or a split brain.
const SHORT_PERIOD: Duration = Duration::from_secs(2);
/// Time after which [`LONG_PERIOD`] replaces [`SHORT_PERIOD`].
const SHORT_PERIOD_MAX: Duration = Duration::from_mins(10);
const LONG_PERIOD: Duration = Duration::from_secs(30);
/// Time that a former member has to accept a connection, and again to send a message.
const ANSWER_MAX: Duration = Duration::from_secs(8);
/// Time without contact after which a second cluster counts as stopped.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Time between two log lines about a split brain.
const LOG_PERIOD: Duration = Duration::from_mins(1);

/// A member that was removed without its consent, as the file and the messages contain it.
#[derive(Clone, Deserialize, Message, PartialEq, Serialize)]
pub(crate) struct FormerMember {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    address: String,
    #[prost(string, tag = "3")]
    fingerprint: String,
    /// Term of the last log entry that lists the former member.
    #[prost(uint64, tag = "4")]
    term: u64,
    /// Index of the last log entry that lists the former member.
    #[prost(uint64, tag = "5")]
    index: u64,
    /// Whether a take-over has removed the member. Only such members are passed on to other nodes.
    /// After `peers.json`, the member's old data may have a later list of members, which would look
    /// like a second cluster.
    #[prost(bool, tag = "6")]
    by_take_over: bool,
}

#[derive(Clone, Message, PartialEq)]
pub(crate) struct FormerMemberList {
    #[prost(message, repeated, tag = "1")]
    pub(crate) members: Vec<FormerMember>,
}

/// The former members of this node's cluster.
pub(crate) struct FormerMembers {
    pub(crate) folder: NodeFolder,
    members: Mutex<Vec<FormerMember>>,
    /// Mutex that serializes the changes of the file.
    writing: tokio::sync::Mutex<()>,
    /// Present members that have received the former members since their last change.
    informed: Mutex<BTreeSet<NodeId>>,
    /// Time of the start, of the last change of `members`, or of the last sign of a split brain.
    last_event: Mutex<Instant>,
    split_brain: Mutex<Option<SplitBrain>>,
}

/// When this node last saw a sign of a second cluster, and when it last logged that.
struct SplitBrain {
    seen_at: Instant,
    logged_at: Instant,
}

impl FormerMembers {
    /// Reads the file. A file that cannot be parsed causes a warning, and counts as empty.
    pub(crate) fn load(folder: NodeFolder) -> Result<Self> {
        let parsed = folder.read(FILE)?.map(|text| serde_json::from_slice(&text)).transpose();
        let members = parsed.unwrap_or_else(|error| {
            tracing::warn!(
                "cannot parse {}, so this node does not notice if a former member runs a second \
                 cluster; delete the file: {error}",
                folder.path().join(FILE).display()
            );
            None
        });

        Ok(Self {
            folder,
            members: Mutex::new(members.unwrap_or_default()),
            writing: tokio::sync::Mutex::default(),
            informed: Mutex::default(),
            last_event: Mutex::new(Instant::now()),
            split_brain: Mutex::default(),
        })
    }

    /// Stores the members of `before` that `after` lacks. The caller changes the members
    /// afterwards. If that change fails, the stored records are harmless: a node is contacted only
    /// after its removal is committed.
    pub(crate) async fn remember(
        &self,
        before: &StoredMembership,
        after: &Membership,
        by_take_over: bool,
    ) -> Result<()> {
        let term = before.log_id().map_or(0, |id| *id.leader_id);
        let index = before.log_id().map_or(0, |id| id.index);

        let removed = before.nodes().filter(|(id, _)| after.get_node(id).is_none());
        let removed = removed.map(|(id, info)| FormerMember {
            id: info.name.clone(),
            address: info.address.clone(),
            fingerprint: id.to_string(),
            term,
            index,
            by_take_over,
        });
        self.add(removed.collect()).await
    }

    /// Stores former members. Of two records of the same member, the later one stays.
    pub(crate) async fn add(&self, added: Vec<FormerMember>) -> Result<()> {
        let _writing = self.writing.lock().await;

        let mut members = self.members.lock().clone();
        members.extend(added);
        keep_newest(&mut members);
        if members == *self.members.lock() {
            return Ok(());
        }

        // The file comes first. Otherwise a retry after a failed write would find nothing to store.
        self.write_file(&members).await?;
        *self.members.lock() = members;
        self.informed.lock().clear();
        *self.last_event.lock() = Instant::now();
        Ok(())
    }

    async fn write_file(&self, members: &[FormerMember]) -> Result<()> {
        let internal = |error: String| Error::new(ErrorKind::Internal, error);
        let text = serde_json::to_vec_pretty(members).map_err(|it| internal(it.to_string()))?;

        let folder = self.folder.clone();
        let written = tokio::task::spawn_blocking(move || folder.write(FILE, &text)).await;
        written.map_err(|error| internal(error.to_string()))?
    }

    pub(crate) fn has_split_brain(&self) -> bool {
        self.split_brain.lock().is_some()
    }

    /// Records that the node with this name and address has just shown that it runs a second cluster.
    pub(crate) fn record_split_brain(&self, node: &str, address: &str) {
        let now = Instant::now();
        *self.last_event.lock() = now;

        let mut split_brain = self.split_brain.lock();
        let last_log = split_brain.as_ref().map(|it| it.logged_at);
        let recent_log = last_log.filter(|time| time.elapsed() < LOG_PERIOD);
        *split_brain = Some(SplitBrain { seen_at: now, logged_at: recent_log.unwrap_or(now) });

        if recent_log.is_none() {
            tracing::error!(
                node,
                address,
                "split brain: a former member runs a second cluster, and both clusters accept \
                 writes; choose one, repeat the writes of the other there, then stop the other and \
                 delete its data"
            );
        }
    }

    /// Ends the split brain if the second cluster has shown no sign for [`SILENCE_MAX`].
    fn end_silent_split_brain(&self) {
        if self.split_brain.lock().take_if(|it| it.seen_at.elapsed() > SILENCE_MAX).is_some() {
            tracing::warn!(
                "the second cluster of the split brain no longer responds; make sure that it is \
                 stopped and that its data is deleted"
            );
        }
    }
}

/// Keeps the newest record of each former member, and at most [`MEMBERS_MAX`] records.
fn keep_newest(members: &mut Vec<FormerMember>) {
    members.sort_by_key(|member| std::cmp::Reverse((member.term, member.index)));

    let mut seen = BTreeSet::new();
    members.retain(|member| seen.insert(member.fingerprint.clone()));
    members.truncate(MEMBERS_MAX);
}

/// Contacts the former members regularly, until the node is dropped.
pub(crate) async fn run(node: Weak<Node>) {
    let mut contacted_at = Instant::now();
    loop {
        sleep(SHORT_PERIOD).await;
        let Some(node) = node.upgrade() else { return };

        let is_recent = node.former_members.last_event.lock().elapsed() < SHORT_PERIOD_MAX;
        if is_recent || contacted_at.elapsed() >= LONG_PERIOD {
            contacted_at = Instant::now();
            let members = node.removed_members();
            join_all(members.iter().map(|member| node.tell_removal(member))).await;
        }

        node.pass_on_former_members().await;
        node.former_members.end_silent_split_brain();
    }
}

impl Node {
    /// Returns the former members whose removal is committed. Returns none during a recovery, or if
    /// this node was removed itself.
    fn removed_members(&self) -> Vec<FormerMember> {
        if self.recovery.lock().is_some() || self.known_members.is_removed() {
            return Vec::new();
        }

        // `members_at` of a refusal is set only if the committed members do not include the refused
        // node.
        let mut members = self.former_members.members.lock().clone();
        members.retain(|it| self.refusal(&NodeId::new(&*it.fingerprint)).members_at.is_some());
        members
    }

    /// Tells a former member that it was removed, and records a split brain if the reply shows that
    /// it runs a second cluster.
    async fn tell_removal(&self, member: &FormerMember) {
        // A new node often gets the address of the lost one. The former member is not contacted
        // then, because a present member would get the connection.
        if self.members().nodes().any(|(_, info)| info.address == member.address) {
            return;
        }

        let id = NodeId::new(&*member.fingerprint);
        let request = RequestBody::Removed(self.refusal(&id));
        let mut link = Link::new(self.transport.clone(), id, member.address.clone());

        let runs_second_cluster = match link.call(request, ANSWER_MAX).await {
            // With its old data, a former member also refuses a node that it does not know. Only a
            // newer list of members proves a second cluster.
            Ok(ReplyBody::Refused(refusal)) => refusal
                .members_at
                .is_some_and(|at| (at.term, at.index) > (member.term, member.index)),
            // Only a former member that leads a majority replies with its members.
            Ok(ReplyBody::Members(_)) => true,
            _ => false,
        };
        if runs_second_cluster {
            self.former_members.record_split_brain(&member.id, &member.address);
        }
    }

    /// Sends the voters that a take-over has removed to each present member that may lack them.
    async fn pass_on_former_members(&self) {
        let mut members = self.removed_members();
        members.retain(|member| member.by_take_over);
        if members.is_empty() {
            return;
        }

        let present = self.members();
        let informed = &self.former_members.informed;
        let uninformed =
            present.nodes().filter(|(id, _)| **id != self.id && !informed.lock().contains(id));

        let request = RequestBody::FormerMembers(FormerMemberList { members });
        let mut calls = Vec::new();
        for (id, _) in uninformed {
            calls.push(self.inform_member(id, &request));
        }
        join_all(calls).await;
    }

    /// Sends the list of former members to a present member, and records its confirmation.
    async fn inform_member(&self, id: &NodeId, request: &RequestBody) {
        let reply = self.peers.call_within(id, request.clone(), ANSWER_MAX).await;
        if let Ok(ReplyBody::Done(_)) = reply {
            self.former_members.informed.lock().insert(id.clone());
        }
    }

    /// Records a split brain if `peer` is a former member, and its first request says that it has
    /// removed this node. This detects a second cluster even if this node cannot connect to it.
    pub(crate) async fn listen_to_former_member(
        &self,
        peer: &NodeId,
        receiver: &mut dyn MessageReceiver,
    ) {
        let mut members = self.removed_members().into_iter();
        let Some(member) = members.find(|it| it.fingerprint == peer.fingerprint()) else { return };

        if let Ok(Ok(Some(message))) = timeout(ANSWER_MAX, receiver.receive()).await
            && let Ok(RequestBody::Removed(_)) = Request::parse(message)
        {
            self.former_members.record_split_brain(&member.id, &member.address);
        }
    }
}
