//! The cluster port for replication. A single server opens it only when replication needs it.

use std::{
    net::SocketAddr,
    sync::{Arc, Weak},
};

use api::{ClusterPort, Server, SharedState};
use async_trait::async_trait;
use config::{Config, ListenerStanza};
use logical::{Error, Result};
use node::{LinkPort, Node};
use outlined::outlined;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::listeners::open_cluster_ports;

/// The cluster ports through which replication links reach this server.
pub(crate) struct Ports {
    node: Weak<Node>,
    config: Config,
    shared: SharedState,
    /// Addresses of the ports that the server has opened for the other nodes of its cluster.
    of_cluster: Vec<SocketAddr>,
    /// The ports that replication has opened on demand, if `of_cluster` is empty.
    opened: OnceCell<Vec<ClusterPort>>,
    /// The servers of the ports in `opened`.
    servers: Mutex<Vec<Server>>,
}

/// Gives the node's replication a way to get cluster ports. `ports` are those that are open
/// already; replication opens its own only if there are none.
pub(crate) fn install(
    node: &Arc<Node>,
    config: &Config,
    shared: &SharedState,
    ports: &[ClusterPort],
) -> Arc<Ports> {
    let ports = Arc::new(Ports {
        node: Arc::downgrade(node),
        config: config.clone(),
        shared: shared.clone(),
        of_cluster: ports.iter().map(ClusterPort::address).collect(),
        opened: OnceCell::new(),
        servers: Mutex::default(),
    });
    node.replication.set_port(Arc::<Ports>::clone(&ports));
    ports
}

#[async_trait]
#[outlined]
impl LinkPort for Ports {
    async fn open(&self) -> Result<Vec<SocketAddr>> {
        if !self.of_cluster.is_empty() {
            return Ok(self.of_cluster.clone());
        }
        let ports = self.opened.get_or_try_init(|| self.bind()).await?;
        Ok(ports.iter().map(ClusterPort::address).collect())
    }
}

impl Ports {
    /// Appends the servers of the ports that replication has opened, so that the caller can stop all.
    pub(crate) fn with_servers(&self, mut servers: Vec<Server>) -> Vec<Server> {
        servers.append(&mut self.servers.lock());
        servers
    }

    /// Opens the cluster ports of the configuration, and starts to serve them.
    async fn bind(&self) -> Result<Vec<ClusterPort>> {
        let refuse =
            |why: &str| Error::invalid(format!("replication needs the cluster port: {why}"));
        if self.config.disable_clustering {
            return Err(refuse("remove disable_clustering from the configuration, and restart"));
        }
        let has_port = |listener: &ListenerStanza| listener.cluster_address.is_some();
        if !self.config.listeners.iter().any(has_port) {
            return Err(refuse("set cluster_address in a listener, and restart"));
        }

        let ports = open_cluster_ports(&self.config, &self.shared, None).await;
        let ports = ports.map_err(|error| refuse(&error.to_string()))?;
        if let Some(node) = self.node.upgrade() {
            self.servers.lock().extend(ports.iter().map(|port| port.serve(Arc::clone(&node))));
        }
        Ok(ports)
    }
}
