//! The implementation of [`ClusteredStorage`]: the members of the cluster, and the import and export
//! of all entries.

mod changes;
mod import;
mod listing;

use std::{collections::BTreeMap, sync::Arc};

use openraft::async_runtime::WatchReceiver as _;
use outlined::outlined;
use plugin_api::{
    Candidate, ClusteredStorage, Describe, EntryStream, Error, ErrorKind, Member, Membership,
    NodeIdentity, Op, Probe, Progress, Result, Storage, async_trait,
};

use self::changes::{NewRole, node_info};
use crate::{node::Node, recovery::Recovery};

/// Management of the Raft cluster through this node: members, leadership and snapshots.
pub(crate) struct RaftCluster(pub(crate) Arc<Node>);

#[async_trait]
#[outlined]
impl ClusteredStorage for RaftCluster {
    fn this_node(&self) -> NodeIdentity {
        self.0.identity()
    }

    fn membership(&self) -> Membership {
        if self.0.known_members.is_removed() {
            Membership::Removed
        } else if self.0.is_member(&self.0.id) {
            Membership::Member
        } else {
            Membership::None
        }
    }

    async fn bootstrap(&self, op: Op) -> Result<()> {
        let node = &self.0;
        let own_info = node_info(&node.identity(), Candidate::Voter);
        let members = BTreeMap::from([(node.id.clone(), own_info)]);
        node.raft.initialize(members).await.map_err(|error| {
            Error::new(ErrorKind::Conflict, format!("cannot create a storage cluster: {error}"))
        })?;

        node.become_leader(op).await
    }

    async fn join(&self, _: Op, members: Vec<NodeIdentity>) -> Result<()> {
        if self.membership() != Membership::None {
            let problem = "this node already belongs to a storage cluster";
            return Err(Error::new(ErrorKind::Conflict, problem));
        }

        // The node has no log yet, so it knows the members only from this list. It accepts their
        // connections, and the leader then sends the log.
        *self.0.join_peers.lock() = members;
        Ok(())
    }

    async fn add(&self, op: Op, node: NodeIdentity, candidate: Candidate) -> Result<()> {
        self.0.add_member(op, node, candidate).await
    }

    async fn members(&self, _: Op) -> Result<Vec<Member>> {
        Ok(self.0.list_members())
    }

    async fn remove(&self, op: Op, id: &str) -> Result<()> {
        self.0.change_role(op, id, NewRole::Removed).await
    }

    async fn promote(&self, op: Op, id: &str) -> Result<()> {
        self.0.change_role(op, id, NewRole::Voter).await
    }

    async fn demote(&self, op: Op, id: &str) -> Result<()> {
        self.0.change_role(op, id, NewRole::NonVoter).await
    }

    async fn transfer_leadership(&self, _: Op) -> Result<()> {
        if self.0.lock.is_held() {
            let problem = "this node is active; let it step down instead";
            return Err(Error::new(ErrorKind::Conflict, problem));
        }

        self.0.hand_over(None).await;
        Ok(())
    }

    async fn preview_take_over(&self, op: Op) -> Result<Option<Arc<dyn Storage>>> {
        let preview = self.0.preview_take_over(op).await?;
        Ok(preview.map(|preview| Arc::new(preview) as Arc<dyn Storage>))
    }

    async fn take_over(&self, op: Op, dry_run: bool) -> Result<Option<NodeIdentity>> {
        self.0.take_over(op, dry_run).await
    }

    fn restart_alone(&self) -> Result<()> {
        // The next start finds a `peers.json` that lists only this node, and recovers the cluster
        // with that list.
        Recovery::request_alone(&self.0.former_members.folder, self.0.identity())
    }

    fn has_split_brain(&self) -> bool {
        self.0.former_members.has_split_brain()
    }

    fn problem(&self) -> Option<String> {
        self.0.problem().map(str::to_owned)
    }

    fn progress(&self) -> Progress {
        // openraft updates its metrics only after it has acknowledged a write. Standbys wait for the
        // leader's index, so it must include every acknowledged write.
        let applied = self.0.state.applied_index();
        let metrics = self.0.metrics.borrow_watched();
        let committed = metrics.local_committed.map_or(0, |id| id.index).max(applied);
        Progress { term: metrics.current_term, committed, applied }
    }

    async fn export(&self, op: Op) -> Result<Box<dyn EntryStream>> {
        // A leader waits here until its state has all committed writes.
        self.0.confirm_state(op).await?;

        // A checkpoint keeps the copy of the unsaved changes small, but needs disk space.
        self.0.update_free_space();
        if !self.0.is_full() {
            self.0.state.checkpoint_async().await?;
        }

        Ok(Box::new(self.0.state.export().await?))
    }

    async fn import(&self, _: Op, mut entries: Box<dyn EntryStream>) -> Result<()> {
        self.0.import_entries(entries.as_mut()).await
    }

    fn set_witness(&self, is_witness: bool) {
        self.0.is_witness.get_or_init(|| is_witness);
    }

    fn witnesses(&self) -> Vec<String> {
        let members = self.0.members();
        let witnesses = members.nodes().filter(|(_, info)| info.is_witness);
        witnesses.map(|(_, info)| info.name.clone()).collect()
    }

    fn set_description(&self, describe: Describe) {
        self.0.describe.get_or_init(|| describe);
    }

    async fn probe(&self, op: Op, id: &str) -> Result<Probe> {
        self.0.probe(op, id).await
    }
}
