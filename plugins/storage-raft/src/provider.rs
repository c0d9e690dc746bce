//! The provider that opens the `raft` storage.

use std::sync::Arc;

use plugin_api::{Error, ErrorKind, Opened, Provider, Result, Settings, Transport, async_trait};

use crate::{lock::RaftLock, node::Node, settings::RaftSettings, storage::RaftStorage};

/// Provider of the `raft` storage. It needs a transport, so only a server can open it.
pub struct RaftProvider;

#[async_trait]
impl Provider for RaftProvider {
    fn name(&self) -> &str {
        "raft"
    }

    async fn open(&self, _: Settings) -> Result<Opened> {
        let problem = "the storage \"raft\" needs connections to other nodes, which only a server \
                       provides";
        Err(Error::new(ErrorKind::Unsupported, problem))
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        let node = Node::start(RaftSettings::read(settings)?, transport).await?;
        Ok(opened(node))
    }
}

/// Returns the storage and the HA lock of a node.
pub(crate) fn opened(node: Arc<Node>) -> Opened {
    Opened {
        storage: Some(Arc::new(RaftStorage::new(node.clone()))),
        ha_lock: Some(Arc::new(RaftLock(node))),
        seal: None,
    }
}
