//! Access of the `sys/` endpoints to snapshots.

use std::{fs::File, sync::Arc};

use async_trait::async_trait;
use backup::{
    folder,
    recover::Host,
    schedules::{self, Schedules},
};
use jiff::Timestamp;
use logical::{Error, Namespace, Result};
use outlined::outlined;
use sys::{RecoveryHost, ScheduleStatus, SnapshotSchedule, Snapshots};

use crate::node::control::NodeControl;

#[async_trait]
#[outlined]
impl Snapshots for NodeControl {
    async fn create(&self) -> Result<Arc<File>> {
        let (node, active) = self.active()?;
        let file = snapshot::temporary_file().map_err(backup::archive_error)?;
        let start = active.clock.now();
        let archive = node.archives.create_snapshot(&active, file).await?;
        *Schedules::of(&active).last_download.lock() = Some(start);
        Ok(Arc::new(archive))
    }

    async fn foreign_entries(&self) -> Vec<String> {
        let Ok(node) = self.node() else { return Vec::new() };
        node.archives.foreign_entries().await
    }

    fn last_download(&self) -> Option<Timestamp> {
        let (_node, active) = self.active().ok()?;
        *Schedules::of(&active).last_download.lock()
    }

    async fn check(&self, archive: Arc<File>, force: bool) -> Result<()> {
        let (node, active) = self.active()?;
        node.archives.check_snapshot(&active, archive, force).await
    }

    async fn reject_losses(&self, archive: Arc<File>) -> Result<()> {
        let (node, active) = self.active()?;
        node.archives.losses(&active, archive, true).await.map(drop)
    }

    async fn prepare(&self, archive: Arc<File>, is_test_copy: bool) -> Result<Arc<File>> {
        let (node, active) = self.active()?;
        // The old data would serve again, beside the cluster that has taken over.
        if active.roles.relays {
            return Err(Error::invalid(
                "this cluster has moved; restore the snapshot on the new cluster, or promote this one first",
            ));
        }
        node.archives.mark_copy(&active, archive, is_test_copy).await
    }

    fn recovery_host(&self, namespace: &Namespace) -> Result<Arc<dyn RecoveryHost>> {
        let (node, active) = self.active()?;
        let namespace = active.namespaces.if_loaded(&namespace.uuid);
        let namespace = namespace.ok_or_else(sys::namespace_not_found)?;
        Ok(Arc::new(Host { archives: Arc::clone(&node.archives), active, namespace }))
    }

    async fn check_bucket(&self, schedule: &SnapshotSchedule) -> Result<Option<&'static str>> {
        self.node()?.archives.check_bucket(schedule).await
    }

    async fn check_folder(&self, schedule: &SnapshotSchedule) -> Result<()> {
        folder::check(schedule).await
    }

    fn schedules_changed(&self) {
        if let Ok((_node, active)) = self.active() {
            Schedules::of(&active).changed.notify_one();
        }
    }

    async fn schedule_status(
        &self,
        name: &str,
        schedule: SnapshotSchedule,
    ) -> Result<ScheduleStatus> {
        let (_node, active) = self.active()?;
        schedules::status(&active, name, &schedule).await
    }
}
