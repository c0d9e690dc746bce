//! Checks a join request to a node that has a cluster already, or is joining another address.
//!
//! The request needs no token. So a node with data connects to the address in it only if that is the
//! `api_addr` of a member. It compares any other address with those of its members.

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

const HAS_CLUSTER: &str = "this node already belongs to a cluster, and cannot confirm that the \
    given address leads to it, so nothing has changed; to confirm its membership, give the api_addr \
    of a running member. To join another cluster, stop the node, delete the folder of its storage, \
    and start it";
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

    let report = connectivity::test_locally(facts, reports).await?;
    let members = &report.api_addresses;
    if names_member(&given, &facts.settings.identity.api_addr, members).await
        && !leads_to_other_cluster(facts, target.contact.as_ref(), &given, members).await
    {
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

/// Reports whether another cluster answers at a `given` address that is the `api_addr` of one of the
/// `members`. The nodes of two clusters can have the same load balancer as their `api_addr`.
async fn leads_to_other_cluster(
    facts: &Facts,
    contact: &dyn ClusterContact,
    given: &[String],
    members: &[String],
) -> bool {
    let own_id = facts.state.load().cluster().map(|cluster| cluster.id);
    let Some(own_id) = own_id else { return false };

    let mut requests = Vec::new();
    for address in given {
        if members.contains(address) {
            requests.push(cluster_id(contact, address));
        }
    }
    join_all(requests).await.into_iter().flatten().any(|id| id != own_id)
}

/// Returns the ID of the cluster of the node at `address`, which only an unsealed node tells.
async fn cluster_id(contact: &dyn ClusterContact, address: &str) -> Option<String> {
    let request = contact.send(address, "sys/seal-status", None);
    let status = dial::timeout(CALL_TIME_MAX, request).await.ok()?.ok()?;
    status.get("cluster_id").and_then(Value::as_str).map(str::to_owned)
}

/// Reports whether the `given` URLs name another of the `members`, or only this node.
///
/// One name for all nodes, such as a headless Kubernetes Service, includes this node even if it has
/// a cluster of its own.
async fn names_member(given: &[String], this_node: &str, members: &[String]) -> bool {
    let mut others = members.to_vec();
    others.retain(|url| url != this_node);
    if given == [this_node] || given.iter().any(|url| others.contains(url)) {
        return true;
    }

    let mut found = resolve_all(given).await;
    if resolve_all(&others).await.iter().any(|address| found.contains(address)) {
        return true;
    }

    // The name of this node can have an IPv4 and an IPv6 address.
    let own = resolve(this_node).await.unwrap_or_default();
    found.retain(|address| own.iter().any(|it| it.is_ipv4() == address.is_ipv4()));
    !found.is_empty() && found.iter().all(|address| own.contains(address))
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
    use super::names_member;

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
            assert_eq!(names_member(&[given.to_owned()], &own[0], &own).await, is_own, "{given}");
        }
    }

    #[tokio::test]
    async fn the_addresses_of_all_nodes_match_only_through_another_member() {
        let all = [1, 2, 3].map(|host| format!("http://127.0.0.{host}:8200"));

        assert!(!names_member(&all, &all[0], &all[..1]).await);
        assert!(names_member(&all, &all[0], &all[..2]).await);
    }
}
