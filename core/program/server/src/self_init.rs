//! Initializes a new server with the requests of its `initialize` stanzas.
//!
//! The node makes the initialization atomic. This module decides whether this node is the
//! *founder*, the one node that creates the cluster, and repeats the attempts. `script` sends the
//! requests, and `values` evaluates their expressions and keeps the results out of the log.

mod script;
mod values;

use std::{
    future::pending,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use config::{Address, Bind, Config, FirstNode, InitStanza, JoinAddress};
use logical::Code;
use node::{FounderRule, Node, SelfInitOutcome};
use tokio::time::{Instant, sleep};

use crate::{error::Error, self_init::script::Script};

/// Minimum pause between two attempts. A random part separates nodes that have begun together.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Time for which the node of `initialize_first_node` looks for a cluster before it creates one.
const SEARCH_TIME: Duration = Duration::from_secs(10);
/// Time after which a node warns that the cluster of another node has not appeared.
const WARNING_DELAY: Duration = Duration::from_secs(20);
const NOT_LISTED_FIRST: &str = "the first retry_join block may lead to another node";
const NO_FOUNDER: &str = "if no node creates the cluster, set initialize_first_node to the same \
    node_id on all nodes, and restart them";
const CREATED_OWN_CLUSTER: &str = "this node has created a Raft cluster of its own, as does each \
    node without retry_join and initialize_first_node; if it should join another node, stop it, \
    delete its data, and set initialize_first_node to the node_id of that node";

/// Makes a new server with `initialize` stanzas reject `sys/init`, even if the stanzas cannot run.
/// Nobody watches such a server, so any client could otherwise take its root token.
pub(crate) fn reserve(config: &Config, node: &Node) {
    if config.initialize.is_none() || node.is_initialized() {
        return;
    }
    node.reserve_for_self_initialization();
    if let Err(problem) = usable_stanzas(config, node) {
        let status = format!(
            "this node cannot initialize itself, and rejects \"operator init\": {problem}, or \
             remove the initialize stanzas; then restart the server"
        );
        tracing::error!("{status}");
        node.set_self_init_status(status);
    }
}

/// Returns the stanzas, or the reason why this node cannot run them.
fn usable_stanzas<'a>(config: &'a Config, node: &Node) -> Result<&'a [InitStanza], &'static str> {
    match config.initialize.as_deref() {
        Some(stanzas) if node.initializes_itself() => Ok(stanzas),
        _ => Err("the server has no seal stanza for auto-unseal; add one"),
    }
}

/// Returns the rule by which this node may create the cluster, or the reason why it only joins.
///
/// The rule tells the node what to require of the other nodes before it creates the cluster.
async fn founder_rule(config: &Config, node: &Node) -> Result<FounderRule, String> {
    // Without Raft, the HA lock chooses the node.
    let Some(id) = node.storage_node_id() else { return Ok(FounderRule::Named) };
    match &config.initialize_first_node {
        Some(FirstNode::Other) => Err("initialize_first_node is false".to_owned()),
        Some(FirstNode::Named(name)) if *name != id => {
            Err(format!("initialize_first_node is {name:?}, and this node has the node_id {id:?}"))
        }
        Some(_) => Ok(FounderRule::Named),
        None if first_join_address(config).is_none() => Ok(FounderRule::ListedFirst),
        None => rule_of_first_block(config).await.ok_or_else(|| NOT_LISTED_FIRST.to_owned()),
    }
}

/// Says in the log and in the status why this node does not initialize the cluster.
fn leave_to_other_node(node: &Node, reason: &str) {
    let status = format!("this node leaves the self-initialization to another node: {reason}");
    node.set_self_init_status(status.clone());
    tracing::info!("{status}");
}

/// Initializes the cluster if that is the task of this node, and then looks for a second cluster.
/// Returns only if a request has failed, so that the server must stop.
pub(crate) async fn run(node: &Node, config: &Config) -> Error {
    if let Ok(stanzas) = usable_stanzas(config, node)
        && let Err(error) = initialize(node, config, stanzas).await
    {
        return error;
    }
    if config.initialize.is_some() && first_join_address(config).is_some() {
        node.watch_for_second_cluster().await;
    }
    pending().await
}

/// Repeats the attempts until the cluster is initialized, or until this node must only join.
async fn initialize(node: &Node, config: &Config, stanzas: &[InitStanza]) -> Result<(), Error> {
    let script = Script::new(stanzas);
    let mut logged = String::new();
    let mut search_start = Instant::now();
    let normal_wait_end = search_start + WARNING_DELAY;
    let mut warning_time = Some(normal_wait_end);

    while !node.is_initialized() {
        let rule = match founder_rule(config, node).await {
            // A named founder first only looks for an existing cluster.
            Ok(FounderRule::Named) if search_start.elapsed() < SEARCH_TIME => FounderRule::Search,
            Ok(rule) => rule,
            Err(reason) => {
                report_other_founder(node, &reason, &mut warning_time, &mut logged);
                // The DNS record of a new node may appear after its start.
                sleep(RETRY_PAUSE).await;
                continue;
            }
        };

        match attempt(node, config, &script, rule).await {
            Ok(SelfInitOutcome::Done) => {
                report_success(config);
                break;
            }
            Ok(SelfInitOutcome::NotNeeded) => {
                leave_to_other_node(node, "a cluster exists, or this node is set up only to join");
                break;
            }
            Ok(SelfInitOutcome::Failed(message)) => {
                return Err(Error::new(format!(
                    "self-initialization failed: {message}; correct the cause and start the server \
                     again"
                )));
            }
            Err(error) => {
                // This code means that a cluster may exist which this node cannot ask. So the
                // search starts again.
                if error.code == Code::PreconditionFailed {
                    search_start = Instant::now();
                }
                report_wait(node, &error, normal_wait_end, &mut logged);
            }
        }

        // The random byte adds up to about one second.
        let [random] = crypto::random::bytes();
        sleep(RETRY_PAUSE + Duration::from_millis(4 * u64::from(random))).await;
    }
    Ok(())
}

/// Makes one attempt to initialize. If only the order of the `retry_join` blocks has chosen this
/// node, the first block must name a single node.
async fn attempt(
    node: &Node,
    config: &Config,
    script: &Script<'_>,
    rule: FounderRule,
) -> logical::Result<SelfInitOutcome> {
    if rule.is_inferred() {
        check_first_address(config).await.map_err(logical::Error::invalid)?;
    }
    node.initialize_itself(script, rule).await
}

/// Reports that another node must create the cluster. Warns once, when `warning_time` has passed.
fn report_other_founder(
    node: &Node,
    reason: &str,
    warning_time: &mut Option<Instant>,
    logged: &mut String,
) {
    let reason = format!("{reason}; {NO_FOUNDER}");
    if warning_time.take_if(|time| *time <= Instant::now()).is_some() {
        tracing::warn!("self-initialization still waits for another node: {reason}");
    }

    if reason != *logged {
        leave_to_other_node(node, &reason);
        *logged = reason;
    }
}

fn report_success(config: &Config) {
    let has_no_peers = config.raft.as_ref().is_some_and(|raft| raft.retry_join.is_empty());
    if has_no_peers && config.initialize_first_node.is_none() {
        tracing::warn!("{CREATED_OWN_CLUSTER}");
    }
    tracing::info!("the server has initialized itself, and has revoked the root token");
}

/// Reports why an attempt must be repeated. Only the log has the cause, because the status needs no
/// token. One line is enough as long as the reason is the same.
///
/// Until `normal_wait_end`, it is normal that other nodes are still starting or initializing.
fn report_wait(node: &Node, error: &logical::Error, normal_wait_end: Instant, logged: &mut String) {
    const WAITING: &str = "self-initialization is waiting, and retries";
    node.set_self_init_status(format!("{WAITING}: {}", error.public));

    let awaits_node = matches!(error.code, Code::Upstream | Code::NotFound | Code::Sealed);
    let is_expected = awaits_node && Instant::now() < normal_wait_end;
    let waiting = if is_expected { "self-initialization waits for other nodes" } else { WAITING };
    let line = format!("{waiting}: {}", error.with_cause());
    if line == *logged {
        return;
    }

    if is_expected {
        tracing::info!("{line}");
    } else {
        tracing::warn!("{line}");
    }
    *logged = line;
}

fn first_join_address(config: &Config) -> Option<&JoinAddress> {
    Some(&config.raft.as_ref()?.retry_join.first()?.leader)
}

/// Returns the host and the port of the `leader_api_addr` in a `retry_join` block.
fn listed_address(config: &Config, index: usize) -> Option<Address> {
    match &config.raft.as_ref()?.retry_join.get(index)?.leader {
        JoinAddress::Api(url) => address_of(url.as_str()),
        JoinAddress::Host { .. } | JoinAddress::Search { .. } => None,
    }
}

/// Returns the host and the port of a node's URL.
pub(crate) fn address_of(url: &str) -> Option<Address> {
    let (scheme, authority) = url.split_once("://")?;
    let default_port = if scheme == "https" { 443 } else { 80 };
    Address::parse(authority)
        .or_else(|_| Address::parse(&format!("{authority}:{default_port}")))
        .ok()
}

/// Returns a rule if the first `retry_join` block leads straight to this node, which makes this
/// node the founder.
///
/// The block must have the port of a listener, and one of these hosts:
///
/// - The host of `cluster_addr`. Raft needs that address to lead to one node, whereas `api_addr`
///   may be a load balancer.
/// - Another name or IP address of this node. This counts only if there are further blocks, because
///   a name of several nodes may resolve to one address at a time.
async fn rule_of_first_block(config: &Config) -> Option<FounderRule> {
    let first = listed_address(config, 0)?;
    let own = config.cluster_addr.as_deref().and_then(address_of)?;
    let hosts = listener_hosts(config, first.port);
    if hosts.is_empty() {
        return None;
    }
    if first.host.eq_ignore_ascii_case(&own.host) {
        return Some(FounderRule::ListedFirst);
    }
    if config.raft.as_ref()?.retry_join.len() == 1 {
        return None;
    }

    let listed = resolve(&first.host).await?;
    let cluster = resolve(&own.host).await?;
    if cluster.iter().any(|it| listed.contains(it)) {
        return Some(FounderRule::ListedByAlias);
    }

    // Any other name proves nothing, because each machine may resolve it to its own address. So
    // only an IP address can still qualify: a listener must accept it, and no other machine may
    // have it.
    let ip: IpAddr = first.host.parse().ok()?;
    let peer = resolve(&listed_address(config, 1)?.host).await?;
    let sources: Vec<_> = peer.into_iter().filter_map(source_address).collect();

    let mut bound = Vec::new();
    for host in hosts {
        bound.extend(resolve(if host.is_empty() { "::" } else { host }).await?);
    }
    let is_bound = bound.iter().any(|socket| accepts(*socket, ip));
    (is_bound && is_unique(ip, &sources, &cluster)).then_some(FounderRule::ListedByAlias)
}

/// Reports whether no other machine of the cluster can have the address `ip`.
///
/// Several machines may share a virtual IP address. They cannot share one of `sources`, the
/// addresses from which this machine connects to another node. `cluster` has the addresses of
/// `cluster_addr`.
fn is_unique(ip: IpAddr, sources: &[IpAddr], cluster: &[IpAddr]) -> bool {
    // Each machine has the loopback addresses, so they name a node only in a cluster on one machine.
    if ip.is_loopback() { cluster.iter().all(IpAddr::is_loopback) } else { sources.contains(&ip) }
}

/// Returns the hosts of the TCP listeners with this port. An empty host means all interfaces.
fn listener_hosts(config: &Config, port: u16) -> Vec<&str> {
    let hosts = config.listeners.iter().filter_map(|it| match &it.bind {
        Bind::Tcp(address) if address.port == port => Some(address.host.as_str()),
        Bind::Tcp(_) | Bind::Unix(_) => None,
    });
    hosts.collect()
}

/// Returns the current addresses of a host, if it has any.
async fn resolve(host: &str) -> Option<Vec<IpAddr>> {
    let found = dial::lookup_fresh(host, 0).await.ok().filter(|it| !it.is_empty())?;
    Some(found.iter().map(|it| it.ip().to_canonical()).collect())
}

/// Reports whether a socket that is bound to `socket` gets the connections to a local address.
fn accepts(socket: IpAddr, ip: IpAddr) -> bool {
    socket == ip || (socket.is_unspecified() && (socket.is_ipv6() || ip.is_ipv4()))
}

/// Returns the address from which this machine connects to `peer`. No packet is sent.
fn source_address(peer: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    // Connecting a UDP socket only selects a route, so the port does not matter.
    socket.connect((peer, 1)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Fails if the first `retry_join` block has a name for several nodes, such as a headless service of
/// Kubernetes. By mistake, all nodes may have this name in their `cluster_addr`, too.
async fn check_first_address(config: &Config) -> Result<(), String> {
    let Some(Address { host, .. }) = listed_address(config, 0) else { return Ok(()) };
    // The request to the node reports a name that does not resolve.
    let Ok(found) = dial::lookup_fresh(&host, 0).await else { return Ok(()) };

    let (mut v4, mut v6): (Vec<_>, Vec<_>) = found.into_iter().partition(SocketAddr::is_ipv4);
    v4.dedup();
    v6.dedup();
    if v4.len().max(v6.len()) <= 1 {
        return Ok(());
    }
    Err(format!("{host} has several addresses; name one node in initialize_first_node"))
}

#[cfg(test)]
mod tests {
    use super::{IpAddr, accepts, is_unique};

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn other_machines_may_have_a_virtual_or_loopback_address() {
        for (listed, source, cluster, expected) in [
            ("192.0.2.1", "192.0.2.1", "198.51.100.1", true),
            ("192.0.2.100", "192.0.2.1", "198.51.100.1", false),
            ("127.0.0.2", "127.0.0.1", "127.0.1.1", true),
            ("127.0.0.1", "127.0.0.1", "198.51.100.1", false),
        ] {
            assert_eq!(is_unique(ip(listed), &[ip(source)], &[ip(cluster)]), expected, "{listed}");
        }
    }

    #[test]
    fn only_a_wildcard_socket_accepts_other_addresses() {
        for (socket, listed, expected) in [
            ("0.0.0.0", "127.0.0.1", true),
            ("::", "127.0.0.1", true),
            ("0.0.0.0", "::1", false),
            ("127.0.0.1", "127.0.0.2", false),
        ] {
            assert_eq!(accepts(ip(socket), ip(listed)), expected, "{socket}, {listed}");
        }
    }
}
