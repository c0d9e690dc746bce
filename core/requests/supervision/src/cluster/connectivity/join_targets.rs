//! Finds the nodes that `retry_join` names, but that are not members of the cluster.
//!
//! An address may also be another name of a member, a load balancer, or a removed member.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use activation::{ClusterContact, known_nodes::KnownNode};
use futures_util::future::join_all;
use health_checks::{Next, repeat};
use serde::Deserialize;
use sys::{Fault, Finding, HaNode, NodeConnection, NodeRole};

use super::{
    findings::{Findings, Tested},
    shared::TIMEOUT,
};
use crate::{facts::Facts, runner};

/// Maximum number of addresses that are tested.
const ADDRESSES_MAX: usize = 64;
/// First and longest pause between two searches for a second cluster.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The fields of `sys/seal-status` that tell whether a node belongs to this cluster.
#[derive(Deserialize)]
struct SealStatus {
    initialized: bool,
    sealed: bool,
    cluster_id: Option<String>,
    #[serde(default)]
    removed_from_cluster: bool,
    #[serde(default)]
    witness: bool,
}

/// An address that a `retry_join` block names or finds, with the client of that block.
struct JoinAddress {
    url: String,
    contact: Arc<dyn ClusterContact>,
}

/// Each address of the `retry_join` blocks once, and a note for each search that has failed.
struct JoinAddresses {
    addresses: Vec<JoinAddress>,
    notes: Vec<Finding>,
}

/// Reports a condition while this node is active, and `retry_join` leads to another cluster.
pub async fn watch_for_second_cluster(facts: Arc<Facts>) {
    let mut next_pause = PAUSE_MIN;

    repeat(Duration::ZERO, async move || {
        if facts.is_removed() {
            return Next::Stop(());
        }

        let own_id = facts.state.load().active().map(|active| active.cluster.id.clone());
        let found = match &own_id {
            Some(id) => find_other_clusters(&facts, id).await,
            None => Vec::new(),
        };
        facts.observed.replace("second cluster", found);

        let pause = next_pause;
        next_pause = if own_id.is_some() { PAUSE_MAX.min(pause * 2) } else { PAUSE_MIN };
        Next::After(pause)
    })
    .await;
}

/// Returns a condition for each address that leads to an unsealed node of another cluster. The
/// addresses of members count too, because a node that has lost its disk keeps its address.
async fn find_other_clusters(facts: &Facts, own_id: &str) -> Vec<Finding> {
    let addresses = join_addresses(facts).await.addresses;
    // A load balancer passes each request to another node, so an address may be asked several
    // times.
    let count = facts.settings.join.tries().max(addresses.len()).min(ADDRESSES_MAX);
    let mut requests = Vec::new();
    for address in addresses.iter().cycle().take(count) {
        requests.push(seal_status(address));
    }
    let answers = join_all(requests).await;

    let mut others = BTreeSet::new();
    for (address, answer) in addresses.iter().cycle().zip(answers) {
        if answer.is_ok_and(|status| status.cluster_id.is_some_and(|id| id != own_id)) {
            others.insert(address.url.as_str());
        }
    }

    let fault = Fault::SECOND_CLUSTER;
    others.into_iter().map(|url| fault.about(url, fault.public)).collect()
}

/// Returns the configured nodes that are not `members`, and notes about other addresses.
pub(super) async fn test_join_targets(
    facts: &Facts,
    members: &[NodeConnection],
    known: &[KnownNode],
) -> Tested {
    let JoinAddresses { mut addresses, mut notes } = join_addresses(facts).await;

    // A sealed node does not tell its cluster, so it may be a member under another name. `unnamed`
    // has the roles of the members whose API address is in no `retry_join` block.
    let is_in_retry_join =
        |member: &NodeConnection| addresses.iter().any(|it| it.url == member.node.api_address);
    let unnamed: Vec<_> =
        members.iter().filter(|it| !is_in_retry_join(it)).map(|it| it.role).collect();

    addresses.retain(|it| !members.iter().any(|member| member.node.api_address == it.url));
    addresses.truncate(ADDRESSES_MAX);
    let mut requests = Vec::new();
    for address in &addresses {
        requests.push(seal_status(address));
    }
    let answers = join_all(requests).await;

    let own_id = facts.state.load().cluster().map(|cluster| cluster.id);
    let mut outside = Vec::new();
    for (JoinAddress { url, .. }, answer) in addresses.iter().zip(answers) {
        let is_removed = match &answer {
            Ok(status) => status.removed_from_cluster,
            Err(_) => known.iter().any(|node| node.api_address == *url),
        };
        if is_removed {
            notes.push(Finding::note(format!(
                "retry_join names {url}, which is no longer a member"
            )));
            continue;
        }

        // Only this address of the node is known.
        let node =
            HaNode { name: url.clone(), api_address: url.clone(), ..HaNode::default() }.into();
        let mut tested =
            NodeConnection { node, role: NodeRole::Outside, ..NodeConnection::default() };
        check(&mut tested, answer, own_id.as_deref(), &unnamed);
        // An address without a finding leads to a member, which the report lists already.
        if !tested.findings.is_empty() {
            outside.push(tested);
        }
    }
    Tested { nodes: outside, notes }
}

/// Collects the addresses of all `retry_join` blocks, including those that `auto_join` finds.
async fn join_addresses(facts: &Facts) -> JoinAddresses {
    // A target with a ticket has the addresses of a join token, which nobody can change.
    let targets = facts.settings.join.targets.iter();
    let targets: Vec<_> = targets.filter(|target| target.contact.ticket().is_none()).collect();

    let mut searches = Vec::new();
    for target in &targets {
        searches.push(runner::run("auto_join", TIMEOUT, target.contact.nodes()));
    }
    let results = join_all(searches).await;

    let mut addresses = Vec::new();
    let mut notes = Vec::new();
    for (target, found) in targets.iter().zip(results) {
        match found {
            Ok(Ok(urls)) => {
                for url in urls {
                    addresses.push(JoinAddress { url, contact: Arc::clone(&target.contact) });
                }
            }
            Ok(Err(error)) => {
                notes.push(Finding::note(format!("auto_join finds no nodes: {error}")))
            }
            Err(late) => notes.push(Finding::note(late.message())),
        }
    }

    addresses.sort_by(|one, other| one.url.cmp(&other.url));
    addresses.dedup_by(|one, other| one.url == other.url);
    JoinAddresses { addresses, notes }
}

async fn seal_status(address: &JoinAddress) -> Result<SealStatus, String> {
    let JoinAddress { url, contact } = address;
    let answer = runner::run("it", TIMEOUT, contact.send(url, "sys/seal-status", None)).await;
    let answer = answer.map_err(|late| late.cause)?;
    serde_json::from_value(answer.map_err(|error| error.to_string())?)
        .map_err(|_| "the answer is not a seal status".to_owned())
}

/// Adds the problem of an address that does not lead to a member. `unnamed` has the roles of the
/// members whose API address is in no `retry_join` block.
fn check(
    tested: &mut NodeConnection,
    answer: Result<SealStatus, String>,
    own_id: Option<&str>,
    unnamed: &[NodeRole],
) {
    let status = match answer {
        Ok(status) => status,
        Err(error) => {
            tested.fail(Fault::NOT_JOINED.because(format!(
                "retry_join names this node, but it has never joined and does not respond: \
                 {error}; start it, or remove its block and restart the nodes"
            )));
            return tested.mark_disconnected();
        }
    };

    tested.sealed = status.sealed;
    // A sealed node is no problem if an unnamed member has its role, because it may be that member.
    let role = if status.witness { NodeRole::Witness } else { NodeRole::Sealed };
    if !status.initialized || (status.sealed && !unnamed.contains(&role)) {
        tested.add_transient(Fault::NOT_JOINED.because(
            "retry_join names this node, but it has not joined; unseal it, or read in its log why \
             it cannot join",
        ));
    } else if status.cluster_id.is_some_and(|id| Some(id.as_str()) != own_id) {
        tested.fail(Fault::NOT_JOINED.because(
            "retry_join names this node, but it belongs to another cluster; correct the address, \
             or let the node join with an empty folder",
        ));
    }
}
