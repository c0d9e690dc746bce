//! Recovery of a cluster that has lost the majority of its voters for good.
//!
//! An operator writes the remaining members to the file `peers.json`, which has the format of
//! Vault, and puts it on each of them. When a node starts, it uses these members instead of the
//! stored ones.
//!
//! The first leader needs the votes of all voters in the file, so it is the one with the latest
//! data. It stores the new members in the log. A node deletes its file when it has received them.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind::NotFound,
    path::{Path, PathBuf},
};

use openraft::StorageHelper;
use plugin_api::{Error, ErrorKind, NodeIdentity, Result, bounded};
use serde::Deserialize;

use crate::{
    folder::NodeFolder,
    former_members::FormerMembers,
    log::LogStore,
    lost_entries::LostEntries,
    machine::StateMachine,
    types::{LogId, Membership, NodeId, NodeInfo},
};

pub(crate) const FILE: &str = "peers.json";

/// A recovery of the Raft cluster from `peers.json` that is in progress.
pub(crate) struct Recovery {
    pub(crate) file: PathBuf,
    /// ID of the last Raft log entry when the node started. The recovery is complete when this node
    /// has applied a later membership entry.
    pub(crate) last: Option<LogId>,
}

/// A Raft member as listed in the recovery file `peers.json`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Peer {
    id: String,
    address: String,
    #[serde(default)]
    non_voter: bool,
}

impl Recovery {
    /// Writes a `peers.json` that lists only this node.
    pub(crate) fn request_alone(folder: &NodeFolder, own: NodeIdentity) -> Result<()> {
        let NodeIdentity { id, address, .. } = own;
        let peers = serde_json::json!([{ "id": id, "address": address }]);
        folder.write(FILE, peers.to_string().as_bytes())
    }

    /// Begins a cluster recovery if `peers.json` exists: replaces the members that the Raft log and
    /// the state machine return.
    pub(crate) async fn begin(
        folder: &NodeFolder,
        own: &NodeId,
        log: &mut LogStore,
        machine: &mut StateMachine,
        former_members: &FormerMembers,
        lost_entries: &LostEntries,
    ) -> Result<Option<Self>> {
        let file = folder.path().join(FILE);
        let Some(peers) = read_peers(&file)? else { return Ok(None) };

        let stored = StorageHelper::new(log, machine).get_membership().await;
        let stored = stored.map_err(|error| Error::new(ErrorKind::Corrupt, error.to_string()))?;

        let refuse = |problem| unusable(&file, problem);
        let members = new_members(peers, stored.effective().membership(), own).map_err(refuse)?;
        check_non_voters(&members, own, lost_entries).map_err(refuse)?;

        // The operator has accepted a loss of writes by creating the file.
        lost_entries.ignore_during_recovery();
        let by_take_over = false;
        former_members.remember(stored.effective(), &members, by_take_over).await?;
        tracing::warn!(
            "recovering the storage cluster: the file {} replaces the list of members; start all \
             voters that this file names. The new members are: {}",
            file.display(),
            names(&members)
        );

        let last = log.last_log_id();
        machine.replace_members(members.clone());
        log.replace_members(last, members);
        Ok(Some(Self { file, last }))
    }
}

/// Reads `peers.json`. Returns `None` if the file does not exist.
fn read_peers(file: &Path) -> Result<Option<Vec<Peer>>> {
    let text = match bounded::read_text(file, bounded::FILE_BYTES_MAX) {
        Ok(text) => text,
        Err(error) if error.kind() == NotFound => return Ok(None),
        Err(error) => return Err(unusable(file, error.to_string())),
    };
    serde_json::from_str(&text).map(Some).map_err(|error| unusable(file, error.to_string()))
}

fn unusable(file: &Path, problem: String) -> Error {
    Error::config(format!("cannot use {}: {problem}", file.display()))
}

/// Fails if this node has lost writes and another member is a non-voter. That member may have the
/// lost writes, but the election ignores the logs of non-voters.
fn check_non_voters(
    members: &Membership,
    own: &NodeId,
    lost_entries: &LostEntries,
) -> Result<(), String> {
    let non_voter = members.nodes().find(|(id, info)| info.is_non_voter && *id != own);
    match non_voter {
        Some((_, NodeInfo { name, .. })) if lost_entries.has_loss() => Err(format!(
            "\"{name}\" may have writes that this node has lost; make it a voter, or leave it out"
        )),
        _ => Ok(()),
    }
}

/// Validates the entries of `peers.json` and builds the new Raft membership from them. The error
/// completes the sentence "cannot use the file: …".
fn new_members(peers: Vec<Peer>, stored: &Membership, own: &NodeId) -> Result<Membership, String> {
    let Some(this_node) = stored.get_node(own) else {
        return Err("this node has no data of a cluster; delete the file".to_owned());
    };

    let nodes = identify_peers(peers, stored)?;
    if !nodes.contains_key(own) {
        let name = &this_node.name;
        return Err(format!(
            "it does not contain this node, \"{name}\"; add it, or delete its data and let it join \
             again"
        ));
    }

    let voters = nodes.iter().filter(|(_, info)| !info.is_non_voter).map(|(id, _)| id.clone());
    let voters: BTreeSet<_> = voters.collect();
    if voters.is_empty() {
        return Err("at least one member must be a voter".to_owned());
    }

    // Each voter forms a group of its own. A leader needs a majority of every group, and so the
    // vote of every voter. The last group has all voters, and remains after the recovery.
    let single = voters.iter().map(|id| BTreeSet::from([id.clone()]));
    let groups = single.chain([voters.clone()]).collect();
    Membership::new(groups, nodes).map_err(|error| error.to_string())
}

/// Finds the ID of each peer by its name among the stored members.
fn identify_peers(
    peers: Vec<Peer>,
    stored: &Membership,
) -> Result<BTreeMap<NodeId, NodeInfo>, String> {
    let mut nodes = BTreeMap::new();
    for Peer { id: name, address, non_voter } in peers {
        let Some((id, _)) = stored.nodes().find(|(_, info)| info.name == name) else {
            let known = names(stored);
            return Err(format!("the cluster has no member \"{name}\"; its members are {known}"));
        };
        if !is_address(&address) {
            return Err(format!(
                "\"{address}\" is no address; write host:port of the cluster port"
            ));
        }

        let info = NodeInfo { name, address, is_non_voter: non_voter, is_witness: false };
        if let Some(NodeInfo { name, .. }) = nodes.insert(id.clone(), info) {
            return Err(format!("it contains \"{name}\" twice"));
        }
    }
    Ok(nodes)
}

fn names(members: &Membership) -> String {
    let names: Vec<_> = members.nodes().map(|(_, info)| info.name.as_str()).collect();
    names.join(", ")
}

fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok_and(|port| port > 0)
}
