//! The provider that opens the `raft` storage.

use std::sync::Arc;

use outlined::outlined;
use plugin_api::{
    Account, Capabilities, Declaration, Error, ErrorKind, Existing, Opened, Provider, Result,
    Settings, Transport, async_trait,
};

use crate::{
    folder::NodeFolder,
    lock::RaftLock,
    node::Node,
    settings::RaftSettings,
    stopped::open_stopped,
    storage::{RaftStorage, capabilities},
};

/// Provider of the `raft` storage. It needs a transport, so only a server can open it.
pub struct RaftProvider;

#[async_trait]
#[outlined]
impl Provider for RaftProvider {
    fn name(&self) -> &str {
        "raft"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::settings::DECLARATION
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        let settings = RaftSettings::read(settings)?;
        NodeFolder::inspect(&settings.path, settings.node_id.as_deref())?;
        Ok(Some(capabilities(&settings)))
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        let storage = Some(open_stopped(settings).await?);
        Ok(Existing::Open(Opened { storage, ..Opened::default() }))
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
