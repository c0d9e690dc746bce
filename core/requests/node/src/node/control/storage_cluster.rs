//! Access of the `sys/` endpoints to a clustered storage.

use async_trait::async_trait;
use logical::Result;
use mount::TransactionView;
use outlined::outlined;
use plugin_api::Progress;
use supervision::{cluster::autopilot, endpoints::AutopilotConfig};
use sys::{MemberChange, MemberState, StorageCluster};

use crate::node::control::NodeControl;

#[async_trait]
#[outlined]
impl StorageCluster for NodeControl {
    fn progress(&self) -> Progress {
        self.node().ok().and_then(|node| node.storage_progress()).unwrap_or_default()
    }

    async fn members(&self) -> Result<Vec<MemberState>> {
        let (node, active) = self.active()?;
        let transaction = active.begin();
        let config = AutopilotConfig::read(&TransactionView(&transaction)).await?;
        autopilot::member_states(&node.facts, &active, &config).await
    }

    async fn change_member(&self, id: &str, change: MemberChange) -> Result<()> {
        let (node, active) = self.active()?;
        autopilot::change_member(&node.facts, &active, id, change).await
    }

    async fn take_over(&self, dry_run: bool) -> Result<sys::TakeOver> {
        match self.preview {
            Some(_) => self.node()?.take_over(dry_run).await,
            None => self.node()?.take_over_with_majority().await,
        }
    }
}
