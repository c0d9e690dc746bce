//! Checks a join request to a node that has a cluster already, or is joining another address.
//!
//! The request needs no token. So a node with data never connects to the address in it, and compares
//! that address with those that its own members report.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use activation::{ClusterContact, JoinTarget};
use futures_util::future::join_all;
use http::Uri;
use logical::{Error, Result};
use serde_json::Value;

use crate::{
    cluster::connectivity::{self, LocalReportCache},
    facts::Facts,
};

/// Time limit of the lookup of a host name, and of a request for a cluster ID.
const CALL_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of the addresses of a host name that are compared.
const ADDRESSES_MAX: usize = 64;

const HAS_CLUSTER: &str = "this node already belongs to a cluster, and none of its members that \
    respond has the given address, so nothing has changed; to join another cluster, stop the node, \
    delete the folder of its storage, and start it. To confirm its membership, give the api_addr of \
    a running member";
const JOINS_OTHER: &str = "this node is joining a cluster through its retry_join, its enrollment or \
    an earlier request, and the given address does not lead to that cluster; to join another \
    cluster, stop the node, correct its configuration, delete the folder of its storage, and start it";

/// The address through which a node without data has last reached a cluster.
#[derive(Clone)]
pub(super) struct Entrance {
    pub(super) contact: Arc<dyn ClusterContact>,
    pub(super) address: String,
}

/// Fails unless `target` names the cluster that this node belongs to, or is joining at `entrance`.
pub(super) async fn check(
    facts: &Facts,
    reports: &LocalReportCache,
    entrance: Option<Entrance>,
    target: &JoinTarget,
) -> Result<()> {
    let mut given = target.contact.nodes().await?;
    given.truncate(ADDRESSES_MAX);

    if let Some(entrance) = &entrance
        && leads_to_entrance(target.contact.as_ref(), &given, entrance).await
    {
        return Ok(());
    }

    let members = connectivity::test_locally(facts, reports).await?;
    if have_common_address(&given, &members.api_addresses).await {
        return Ok(());
    }
    Err(Error::invalid(if entrance.is_some() { JOINS_OTHER } else { HAS_CLUSTER }))
}

/// Reports whether one of the `given` addresses leads to the cluster behind `entrance`.
async fn leads_to_entrance(
    contact: &dyn ClusterContact,
    given: &[String],
    entrance: &Entrance,
) -> bool {
    if given.contains(&entrance.address) {
        return true;
    }
    let Some(own_id) = cluster_id(entrance.contact.as_ref(), &entrance.address).await else {
        return false;
    };

    let mut requests = Vec::new();
    for address in given {
        requests.push(cluster_id(contact, address));
    }
    join_all(requests).await.contains(&Some(own_id))
}

/// Returns the ID of the cluster of the node at `address`, which only an unsealed node tells.
async fn cluster_id(contact: &dyn ClusterContact, address: &str) -> Option<String> {
    let request = contact.send(address, "sys/seal-status", None);
    let status = dial::timeout(CALL_TIME_MAX, request).await.ok()?.ok()?;
    status.get("cluster_id").and_then(Value::as_str).map(str::to_owned)
}

/// Reports whether two lists of URLs share a URL, or an IP address with its port.
async fn have_common_address(given: &[String], own: &[String]) -> bool {
    if given.iter().any(|url| own.contains(url)) {
        return true;
    }

    let own = resolve_all(own).await;
    resolve_all(given).await.iter().any(|address| own.contains(address))
}

async fn resolve_all(urls: &[String]) -> Vec<SocketAddr> {
    let mut lookups = Vec::new();
    for url in urls {
        lookups.push(resolve(url));
    }
    join_all(lookups).await.into_iter().flatten().flatten().collect()
}

async fn resolve(url: &str) -> Option<Vec<SocketAddr>> {
    let uri: Uri = url.parse().ok()?;
    let port = uri.port_u16().unwrap_or(if uri.scheme_str()? == "https" { 443 } else { 80 });
    let host = uri.host()?.trim_matches(['[', ']']);

    dial::timeout(CALL_TIME_MAX, dial::lookup_fresh(host, port)).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::have_common_address;

    #[tokio::test]
    async fn addresses_match_by_url_or_by_ip_address_and_port() {
        let own = ["http://127.0.0.1:8200".to_owned(), "https://[::1]".to_owned()];
        for (given, is_own) in [
            ("http://127.0.0.1:8200", true),
            ("http://localhost:8200/", true),
            ("https://[::1]:443", true),
            ("http://127.0.0.1:8300", false),
            ("http://127.0.0.2:8200", false),
            ("", false),
        ] {
            assert_eq!(have_common_address(&[given.to_owned()], &own).await, is_own, "{given}");
        }
    }
}
