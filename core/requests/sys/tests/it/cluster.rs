//! A test double of a storage cluster, with the members that it had when the OpenBao requests were
//! recorded.

use std::{fs::File, sync::Arc, time::Duration};

use async_trait::async_trait;
use jiff::Timestamp;
use logical::{Error, Result};
use plugin_api::{Candidate, Member, NodeIdentity, Progress};
use sys::{MemberChange, MemberState, ScheduleStatus, SnapshotSchedule, Snapshots, StorageCluster};

use crate::server::TestNode;

#[async_trait]
impl StorageCluster for TestNode {
    fn progress(&self) -> Progress {
        Progress { term: 3, committed: 31, applied: 31 }
    }

    async fn members(&self) -> Result<Vec<MemberState>> {
        let member = |id: &str, silence: Duration| MemberState {
            member: Member {
                node: NodeIdentity {
                    id: id.to_owned(),
                    address: format!("{id}:8201"),
                    fingerprint: String::new(),
                },
                leader: id == "n1",
                voter: id == "n1",
                candidate: Candidate::Voter,
                last_contact: Some(silence),
                last_index: Some(31),
            },
            healthy: true,
            since: Timestamp::UNIX_EPOCH,
            version: "2.0.0".to_owned(),
            is_witness: false,
            is_unsealed: true,
            is_unready: false,
        };
        Ok(vec![
            member("n1", Duration::ZERO),
            member("n2", Duration::new(2, 368_038_462)),
            member("n3", Duration::new(1, 239_894_203)),
        ])
    }

    async fn change_member(&self, _: &str, _: MemberChange) -> Result<()> {
        Ok(())
    }

    async fn take_over(&self, _: bool) -> Result<sys::TakeOver> {
        Err(Error::unsupported_operation())
    }
}

#[async_trait]
impl Snapshots for TestNode {
    async fn foreign_entries(&self) -> Vec<String> {
        Vec::new()
    }

    async fn reject_losses(&self, _archive: Arc<File>) -> Result<()> {
        Ok(())
    }

    async fn prepare(&self, archive: Arc<File>, _is_test_copy: bool) -> Result<Arc<File>> {
        Ok(archive)
    }

    fn recovery_host(&self, _namespace: &logical::Namespace) -> Result<Arc<dyn sys::RecoveryHost>> {
        Err(Error::unsupported_path())
    }

    async fn create(&self) -> Result<Arc<File>> {
        Err(Error::unsupported_operation())
    }

    fn last_download(&self) -> Option<jiff::Timestamp> {
        None
    }

    async fn check(&self, _: Arc<File>, _: bool) -> Result<()> {
        Err(Error::unsupported_operation())
    }

    async fn check_folder(&self, _: &SnapshotSchedule) -> Result<()> {
        Ok(())
    }

    async fn check_bucket(&self, _: &SnapshotSchedule) -> Result<Option<&'static str>> {
        Ok(None)
    }

    fn schedules_changed(&self) {}

    async fn schedule_status(&self, _: &str, _: SnapshotSchedule) -> Result<ScheduleStatus> {
        Ok(ScheduleStatus::default())
    }
}
