//! Finds a second active node, such as one that was started on a copy of the storage.
//!
//! Only an active node serves requests on its cluster port. It responds with its own address,
//! because an outdated address of another node may lead to the node that asks.

use ::cluster::{Channel, Stream};
use http::{Request, Uri};

use super::shared::TIMEOUT;
use crate::facts::Facts;

/// Path on the cluster port at which an active node names itself.
pub const IDENTITY_PATH: &str = "/identity";
/// Header of the response with the `cluster_addr` of the active node.
pub const IDENTITY_HEADER: &str = "x-strongroom-cluster-addr";

/// Reports whether this node and another one at the end of `stream` are both active.
pub(super) async fn is_second_active_node(facts: &Facts, stream: Stream) -> bool {
    let Ok(Some(address)) = dial::timeout(TIMEOUT, active_address(stream)).await else {
        return false;
    };

    // The other node may have replaced this one during the test.
    address != facts.settings.identity.cluster_addr && facts.active().is_ok()
}

/// Returns the `cluster_addr` of the node at the end of `stream`, if that node is active.
async fn active_address(stream: Stream) -> Option<String> {
    let channel = Channel::<String>::on_stream(stream).await.ok()?;
    let mut request = Request::new(String::new());
    *request.uri_mut() = Uri::from_static(IDENTITY_PATH);

    let response = channel.send(request).await.ok()?;
    let address = response.headers().get(IDENTITY_HEADER)?;
    address.to_str().ok().map(str::to_owned)
}
