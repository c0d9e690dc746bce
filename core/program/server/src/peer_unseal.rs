//! Runs `unseal_from_peers` on the cluster port, with the ticket in the directory of the storage.

use std::{future::pending, sync::Arc};

use cluster::PeerTransport;
use config::Config;
use node::Node;
use plugin_api::Properties;

use crate::{criteria::local_folder, error::Error};

/// Name of the file with the node's unseal ticket.
const TICKET_FILE: &str = "unseal-ticket";

/// Lets the nodes unseal each other, if the configuration asks for that. Returns only if the storage
/// backend has no place for the ticket.
pub(crate) async fn run(
    node: &Node,
    config: &Config,
    properties: Properties,
    peers: Option<Arc<PeerTransport>>,
) -> Error {
    if let Some(peers) = peers.filter(|_| config.unseal_from_peers) {
        // In the backend's own directory, the ticket is deleted together with the node's key.
        let inner = properties.subdirectory.or(properties.spare_directory);
        let Some((folder, inner)) = local_folder(&config.storage, properties).zip(inner) else {
            let problem = "this storage declares no directory for the ticket of unseal_from_peers; \
                           remove that key";
            return Error::at(&config.storage.location, problem);
        };
        node.unseal_from_peers(peers, folder.join(inner).join(TICKET_FILE)).await;
    }
    pending().await
}
