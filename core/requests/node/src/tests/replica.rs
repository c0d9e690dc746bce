//! A clustered storage in memory, whose members share their data.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Candidate, Capabilities, Check, ClusteredStorage, Entry, EntryStream, Error, Member,
    Membership, NodeIdentity, Op, Page, Progress, Result, Storage, Version, Write,
};
use storage::{Inmem, InmemLock};

use crate::Lock;

/// An in-memory test cluster, and the nodes that want to join it.
#[derive(Default)]
pub(super) struct TestCluster {
    data: Inmem,
    lock: InmemLock,
    members: Mutex<Vec<NodeIdentity>>,
    /// Nodes from which each joining node accepts connections, by the ID of the joining node.
    trusted: Mutex<BTreeMap<String, Vec<NodeIdentity>>>,
    /// ID of a member that has not received the data yet.
    late: Mutex<String>,
    /// ID of a node that was removed from the test cluster.
    removed: Mutex<String>,
    /// Number of batches that the cluster has applied.
    applied: Mutex<u64>,
    report: Mutex<Option<FixedReport>>,
    /// ID of the member that is reported as the leader.
    pub(super) leader: Mutex<String>,
    /// IDs of the witnesses.
    pub(super) witnesses: Mutex<Vec<String>>,
}

/// The state that a test cluster reports in place of its own.
#[derive(Clone)]
pub(super) struct FixedReport {
    pub(super) members: Vec<Member>,
    pub(super) progress: Progress,
}

impl TestCluster {
    pub(super) fn lock(&self) -> Lock {
        Lock::new(Arc::new(self.lock.clone()), Duration::from_secs(10))
    }

    pub(super) fn member_ids(&self) -> Vec<String> {
        self.members.lock().iter().map(|node| node.id.clone()).collect()
    }

    /// Marks a member of the test cluster as not having received the cluster's data yet.
    pub(super) fn set_late(&self, id: &str) {
        *self.late.lock() = id.to_owned();
    }

    /// Makes the cluster report a fixed state. It then accepts changes of members, without an effect.
    pub(super) fn report(&self, report: FixedReport) {
        *self.report.lock() = Some(report);
    }

    fn change_member(&self, change: &'static str) -> Result<()> {
        self.report.lock().as_ref().map(|_| ()).ok_or_else(|| Error::unsupported(change))
    }

    pub(super) fn remove(&self, id: &str) {
        *self.removed.lock() = id.to_owned();
    }
}

/// One node's replica of the clustered test storage.
pub(super) struct Replica {
    cluster: Arc<TestCluster>,
    id: String,
    identity: NodeIdentity,
    /// Storage that the test node uses until it is a cluster member and has received the cluster's
    /// data.
    empty: Inmem,
    /// Number of batches that are in `empty`.
    copied: Mutex<u64>,
}

impl Replica {
    pub(super) fn new(cluster: &Arc<TestCluster>, id: &str) -> Self {
        let id = id.to_owned();
        let identity =
            NodeIdentity { address: format!("{id}:8201"), fingerprint: format!("key of {id}"), id };
        Self::with_identity(cluster, identity)
    }

    pub(super) fn with_identity(cluster: &Arc<TestCluster>, identity: NodeIdentity) -> Self {
        Self {
            cluster: Arc::clone(cluster),
            id: identity.id.clone(),
            identity,
            empty: Inmem::new(),
            copied: Mutex::default(),
        }
    }

    /// Makes this node a member without the steps of joining. It replaces a member with its ID.
    pub(super) fn become_member(&self) {
        let mut members = self.cluster.members.lock();
        members.retain(|member| member.id != self.id);
        members.push(self.this_node());
    }

    /// Keeps this replica at the present data, until `set_late` names another one.
    pub(super) async fn fall_behind(&self) {
        let op = Op::within(Duration::from_secs(60));
        *self.copied.lock() = self.progress().applied;
        for (key, value) in self.entries(op).await.unwrap() {
            self.empty.put(op, &key, value).await.unwrap();
        }
        self.cluster.set_late(&self.id);
    }

    fn data(&self) -> &Inmem {
        let is_late = *self.cluster.late.lock() == self.id;
        match self.membership() {
            Membership::Member | Membership::Removed if !is_late => &self.cluster.data,
            _ => &self.empty,
        }
    }

    /// Returns all storage entries in the order of their keys.
    async fn entries(&self, op: Op) -> Result<Vec<(String, Bytes)>> {
        let (mut folders, mut entries) = (vec![String::new()], Vec::new());
        while let Some(folder) = folders.pop() {
            for name in self.data().list(op, &folder, "", 0).await?.keys {
                let key = format!("{folder}{name}");
                if name.ends_with('/') {
                    folders.push(key);
                } else if let Some(entry) = self.data().get(op, &key).await? {
                    entries.push((key, entry.value));
                }
            }
        }
        entries.sort();
        Ok(entries)
    }
}

/// A test stream that returns all snapshot entries in one batch.
struct OneBatch(Vec<(String, Bytes)>);

#[async_trait]
impl EntryStream for OneBatch {
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>> {
        Ok(std::mem::take(&mut self.0))
    }
}

#[async_trait]
impl Storage for Replica {
    fn capabilities(&self) -> Capabilities {
        self.empty.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.data().get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.data().list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        assert_eq!(self.membership(), Membership::Member, "only members can write");
        let versions = self.data().apply(op, checks, writes).await?;
        *self.cluster.applied.lock() += 1;
        Ok(versions)
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        Some(self)
    }
}

#[async_trait]
impl ClusteredStorage for Replica {
    fn this_node(&self) -> NodeIdentity {
        self.identity.clone()
    }

    fn membership(&self) -> Membership {
        if *self.cluster.removed.lock() == self.id {
            Membership::Removed
        } else if self.cluster.member_ids().contains(&self.id) {
            Membership::Member
        } else {
            Membership::None
        }
    }

    async fn bootstrap(&self, _: Op) -> Result<()> {
        let mut members = self.cluster.members.lock();
        assert!(members.is_empty(), "this would be a second cluster");
        members.push(self.this_node());
        Ok(())
    }

    async fn join(&self, _: Op, members: Vec<NodeIdentity>) -> Result<()> {
        self.cluster.trusted.lock().insert(self.id.clone(), members);
        Ok(())
    }

    async fn add(&self, _: Op, node: NodeIdentity, _: Candidate) -> Result<()> {
        let trusted = self.cluster.trusted.lock().get(&node.id).cloned().unwrap_or_default();
        assert!(trusted.contains(&self.this_node()), "{} refuses the connection", node.id);
        let mut members = self.cluster.members.lock();
        if !members.contains(&node) {
            members.push(node);
        }
        Ok(())
    }

    async fn members(&self, _: Op) -> Result<Vec<Member>> {
        if let Some(report) = self.cluster.report.lock().clone() {
            return Ok(report.members);
        }

        let member = |node: &NodeIdentity| Member {
            node: node.clone(),
            leader: *self.cluster.leader.lock() == node.id,
            voter: true,
            candidate: Candidate::Voter,
            last_contact: None,
            last_index: None,
        };
        Ok(self.cluster.members.lock().iter().map(member).collect())
    }

    async fn remove(&self, _: Op, id: &str) -> Result<()> {
        if self.cluster.report.lock().is_none() {
            self.cluster.members.lock().retain(|member| member.id != id);
        }
        Ok(())
    }

    async fn promote(&self, _: Op, _: &str) -> Result<()> {
        self.cluster.change_member("promote")
    }

    async fn demote(&self, _: Op, _: &str) -> Result<()> {
        self.cluster.change_member("demote")
    }

    async fn transfer_leadership(&self, _: Op) -> Result<()> {
        Err(Error::unsupported("transfer_leadership"))
    }

    fn witnesses(&self) -> Vec<String> {
        self.cluster.witnesses.lock().clone()
    }

    fn progress(&self) -> Progress {
        if let Some(report) = self.cluster.report.lock().clone() {
            return report.progress;
        }

        let is_late = *self.cluster.late.lock() == self.id;
        let applied = *if is_late { self.copied.lock() } else { self.cluster.applied.lock() };
        Progress { applied, committed: applied, term: 0 }
    }

    async fn export(&self, op: Op) -> Result<Box<dyn EntryStream>> {
        Ok(Box::new(OneBatch(self.entries(op).await?)))
    }

    async fn import(&self, op: Op, mut entries: Box<dyn EntryStream>) -> Result<()> {
        let old = self.entries(op).await?.into_iter();
        let mut writes: Vec<Write> = old.map(|(key, _)| Write::Delete(key)).collect();
        loop {
            let batch = entries.next().await?;
            if batch.is_empty() {
                return self.apply(op, &[], &writes).await.map(drop);
            }
            writes.extend(batch.into_iter().map(|(key, value)| Write::Put(key, value)));
        }
    }
}
