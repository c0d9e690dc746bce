//! Sets up the first node of a cluster: starts, initializes and unseals it, and shows the keys.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use client::{Client, InitRequest, NodeSealStatus, Token};
use serde_json::json;
use server::peer;
use terminal::{Failure, Outcome};

use super::{
    Wizard, configuration, emergency,
    files::{self, Readers},
    interrupt,
    keys::{self, NewKeys, Pending},
    layout::PACKAGED_CONFIGURATION,
    local_node::LocalNode,
    plan::{KeyPlan, Origin, Plan},
    record::{self, Record},
    report,
    service::Service,
    static_key, unseal,
};

/// Time after an initialization without a response in which the data counts as unused. Later,
/// somebody may have initialized the node by hand and stored secrets.
const LOST_KEYS_AGE_MAX: Duration = Duration::from_secs(3600);
/// The schedule of the daily snapshots.
const SCHEDULE: &str = "sys/storage/raft/snapshot-auto/config/daily";
const SNAPSHOTS_KEPT: u32 = 7;
/// Path of the KV secrets engine of a new cluster.
const KV_PATH: &str = "secret/";

/// Sets up a new node. A failure before the initialization leaves the machine as it was.
pub(super) fn begin(wizard: &Wizard, record: Record) -> Outcome {
    // Before this run, only the package can have installed a configuration. `undo` puts it back.
    let was_packaged = wizard.layout.config_file().exists();
    let (node, keys) = start_and_initialize(wizard, &record.plan).inspect_err(|_| {
        // Once keys may exist, the data must stay for the next run.
        if matches!(keys::pending(&wizard.layout), Ok(Pending::None)) {
            undo(wizard, &record.plan, was_packaged);
        }
    })?;
    finish(wizard, &record, &node, keys)
}

/// Finishes a node that an earlier run has begun.
pub(super) fn resume(wizard: &Wizard, record: Record) -> Outcome {
    let (node, keys) = start_and_initialize(wizard, &record.plan)?;
    finish(wizard, &record, &node, keys)
}

/// Writes the files of the node, and starts its server.
pub(super) fn start_server<'w>(
    wizard: &'w Wizard,
    plan: &Plan,
) -> Outcome<(LocalNode<'w>, NodeSealStatus)> {
    let layout = &wizard.layout;
    if plan.tls.is_own() && layout.enrollment()?.is_none() {
        files::create_folder(&layout.peer_path())?;
        let shared = plan.shared_settings(layout);
        peer::prepare_authority(&layout.peer_folder(), &plan.new_node(), &shared)?;
    }

    static_key::create(wizard, plan)?;
    configuration::install(layout, plan)?;
    wizard.dialog.step(&format!("The configuration is in {}.", layout.config_file().display()));

    let node = LocalNode::new(wizard, plan)?;
    let status = node.start()?;
    Ok((node, status))
}

/// Returns the running node and its keys, which are on disk by then.
fn start_and_initialize<'w>(wizard: &'w Wizard, plan: &Plan) -> Outcome<(LocalNode<'w>, NewKeys)> {
    let (node, status) = start_server(wizard, plan)?;
    let keys = match keys::pending(&wizard.layout)? {
        Pending::Received(keys) => keys,
        _ => initialize(wizard, plan, &node, &ensure_uninitialized(wizard, plan, &node, status)?)?,
    };
    wizard.dialog.step("The node is initialized.");
    Ok((node, keys))
}

/// Makes sure that the node is uninitialized, and returns its status.
///
/// Data from an interrupted initialization is moved aside. Any other data is an error.
pub(super) fn ensure_uninitialized(
    wizard: &Wizard,
    plan: &Plan,
    node: &LocalNode<'_>,
    mut status: NodeSealStatus,
) -> Outcome<NodeSealStatus> {
    let Pending::Requested(time) = keys::pending(&wizard.layout)? else {
        return if status.initialized {
            Err(already_initialized_error(wizard, plan))
        } else {
            Ok(status)
        };
    };

    // The server may still be working on the request of the killed run. A restart settles the
    // outcome.
    if node.service.is_running() && !status.initialized {
        node.service.stop()?;
        status = node.start()?;
    }
    if status.initialized {
        set_data_aside(wizard, plan, node, time)?;
        status = node.start()?;
    }
    Ok(status)
}

/// Returns the request for unseal keys, or for recovery keys if the node has a KMS.
pub(super) fn init_request(status: &NodeSealStatus, shares: u64, threshold: u64) -> InitRequest {
    match status.recovery_seal {
        true => InitRequest {
            recovery_shares: Some(shares),
            recovery_threshold: Some(threshold),
            ..InitRequest::default()
        },
        false => InitRequest::shamir(shares, threshold),
    }
}

/// Initializes the node, and saves its keys until they are shown.
fn initialize(
    wizard: &Wizard,
    plan: &Plan,
    node: &LocalNode<'_>,
    status: &NodeSealStatus,
) -> Outcome<NewKeys> {
    let KeyPlan { shares, threshold, .. } = key_plan(plan)?;
    let request = init_request(status, u64::from(*shares), u64::from(*threshold));

    let work = || request_keys(wizard, node, &request);
    wizard.dialog.during("Initializing the node", |_| interrupt::uninterrupted(work))
}

/// Sends the request of the initialization, and keeps the file of the pending keys up to date.
fn request_keys(wizard: &Wizard, node: &LocalNode<'_>, request: &InitRequest) -> Outcome<NewKeys> {
    keys::announce(&wizard.layout)?;
    let error = match wizard.runtime.block_on(node.client.init(request)) {
        Ok(result) => return keys::save(&wizard.layout, result),
        Err(error) => error,
    };

    // Only a response and an uninitialized node together prove that no keys exist.
    if error.status().is_some() && node.status().is_some_and(|status| !status.initialized) {
        keys::forget(&wizard.layout)?;
    }
    Err(Failure::Remote(format!(
        "Cannot initialize the node: {}; remove the cause, and run the command again.",
        error.summary()
    )))
}

/// Makes room for a second initialization, after the keys of the first one did not arrive.
fn set_data_aside(
    wizard: &Wizard,
    plan: &Plan,
    node: &LocalNode<'_>,
    requested: SystemTime,
) -> Outcome {
    let (lost, next) = match plan.origin {
        Origin::Snapshot(_) => ("An earlier run has not finished its restore", "repeats it"),
        Origin::New | Origin::Import => (
            "An earlier run was interrupted while it initialized the node, and nobody has received \
             the keys",
            "creates new keys",
        ),
    };

    let is_recent = requested.elapsed().is_ok_and(|age| age < LOST_KEYS_AGE_MAX);
    let data = wizard.layout.data_folder();
    if !plan.storage.is_local() || !is_recent || !node.service.is_running() {
        let remedy = match plan.storage.is_local() {
            true => format!("move {} away", data.display()),
            false => format!("empty its storage in {}", plan.storage.kind),
        };
        return Err(Failure::Local(format!(
            "{lost}; unless you have initialized it yourself since, stop the server, {remedy}, and \
             run the command again."
        )));
    }

    node.service.stop()?;
    let aside = data.with_extension(format!("unused-{}", crypto::random::base62(6)));
    fs::rename(&data, &aside).map_err(|error| files::failed("move", &data, &error))?;
    wizard
        .dialog
        .warn(&format!("{lost}. This run {next}. The unused data is now in {}.", aside.display()));
    Ok(())
}

/// Returns the error for a node that somebody has initialized without the wizard.
fn already_initialized_error(wizard: &Wizard, plan: &Plan) -> Failure {
    Failure::Local(match plan.storage.is_local() {
        true => format!(
            "Somebody has initialized this node without this command; use it as it is, or, {}.",
            wizard.layout.how_to_start_anew()
        ),
        false => format!(
            "The storage in {} already has a cluster; join it with -join=JOIN_TOKEN, or give an \
             empty storage.",
            plan.storage.kind
        ),
    })
}

/// Unseals the node, founds the cluster, and hands out the keys.
fn finish(wizard: &Wizard, record: &Record, node: &LocalNode<'_>, mut keys: NewKeys) -> Outcome {
    let layout = &wizard.layout;
    let plan = &record.plan;
    let credential = found_cluster(wizard, plan, node, &mut keys).inspect_err(|_| {
        let file = keys::pending_file(layout);
        wizard.dialog.warn(&format!("The keys are in {} until a run shows them.", file.display()));
    })?;

    let status = node.status().unwrap_or_default();
    let result = report::FirstNode { keys: &keys, credential, status };
    report::keys(wizard, plan, key_plan(plan)?, &result)?;

    // The saved keys are deleted only after they are handed out and the record is finished.
    record.finish(layout)?;
    keys::forget(layout)?;
    report::after_keys(wizard, plan, &result);
    Ok(())
}

/// Makes the node active and stores the settings of the cluster. Returns a join token if other
/// nodes can join.
fn found_cluster(
    wizard: &Wizard,
    plan: &Plan,
    node: &LocalNode<'_>,
    keys: &mut NewKeys,
) -> Outcome<Option<String>> {
    if plan.has_shamir_seal() && node.status().is_none_or(|status| status.sealed) {
        unseal::with_keys(wizard, node, None, &keys.keys).map_err(again)?;
    }
    node.wait_until_active()?;
    wizard.dialog.step("The node is unsealed and active.");

    let root = node.client.with_token(Token::parse(&keys.root_token));
    // The first daily snapshot is saved at once, and the emergency keys must open it.
    emergency::create(wizard, plan, key_plan(plan)?, &root, keys)?;
    if plan.duties.mounts_kv {
        mount_kv(wizard, &root).map_err(|error| again(error.summary()))?;
    }
    store_settings(wizard, plan, &root, |problem| again(problem))?;

    // An operator who encrypts the root token wants no secret in plain text, so no credential is
    // created.
    if !plan.has_lock() || key_plan(plan)?.root_token_pgp_key.is_some() {
        return Ok(None);
    }
    wizard.runtime.block_on(peer::create_credential(&root)).map(Some).map_err(again)
}

/// Enables the KV secrets engine, unless an earlier run has.
fn mount_kv(wizard: &Wizard, root: &Client) -> client::Result<()> {
    let mounts = wizard.runtime.block_on(root.read("sys/mounts"))?;
    if mounts.as_ref().and_then(|reply| reply.data()?.get(KV_PATH)).is_none() {
        let engine = json!({ "type": "kv", "options": { "version": "2" } });
        let path = format!("sys/mounts/{}", KV_PATH.trim_end_matches('/'));
        wizard.runtime.block_on(root.write(&path, &engine))?;
    }

    wizard.dialog.step(&format!("The KV secrets engine is enabled at {KV_PATH}."));
    Ok(())
}

/// Stores the shared settings, enrolls the active node, and stores the schedule of the snapshots.
/// `unfinished` adds the remedy to the problem of a failed request.
pub(super) fn store_settings(
    wizard: &Wizard,
    plan: &Plan,
    root: &Client,
    unfinished: fn(&str) -> Failure,
) -> Outcome {
    let layout = &wizard.layout;
    if layout.enrollment()?.is_none() {
        let folder = layout.peer_folder();
        let shared = plan.shared_settings(layout);
        let new_node = plan.new_node();
        let enrolled = wizard.runtime.block_on(peer::found(&folder, root, &new_node, &shared));
        enrolled.map_err(|error| unfinished(&error.to_string()))?;
    }
    layout.hand_over()?;

    // The first snapshot is saved at once, and must contain the authority.
    if plan.duties.daily_snapshots {
        schedule_snapshots(wizard, root).map_err(|error| unfinished(&error.summary()))?;
    }
    Ok(())
}

/// Writes the schedule of the daily snapshots. Restored data keeps a schedule that saves to a bucket.
fn schedule_snapshots(wizard: &Wizard, root: &Client) -> client::Result<()> {
    let present = wizard.runtime.block_on(root.read(SCHEDULE))?;
    let field = |name: &str| present.as_ref()?.data()?.get(name);
    if field("storage_type").is_some_and(|kind| kind != "local") {
        wizard.dialog.step("The schedule \"daily\" of the existing data stays as it is.");
        return Ok(());
    }

    let folder = wizard.layout.snapshot_folder().display().to_string();
    let schedule = match present {
        Some(_) => json!({ "path_prefix": folder }),
        None => json!({ "path_prefix": folder, "interval": "24h", "retain": SNAPSHOTS_KEPT }),
    };
    wizard.runtime.block_on(root.write(SCHEDULE, &schedule))?;
    wizard.dialog.step(&format!("The daily snapshots go to {folder}."));
    Ok(())
}

/// Returns the error for a step that the next run can repeat.
pub(super) fn again(problem: impl std::fmt::Display) -> Failure {
    Failure::Remote(format!("The setup is not finished: {problem}; run the same command again."))
}

fn key_plan(plan: &Plan) -> Outcome<&KeyPlan> {
    plan.keys.as_ref().ok_or_else(|| Failure::local("The record of the first node has no keys."))
}

/// Removes what this run has created. `was_packaged` is whether the configuration of the package
/// must be put back.
///
/// The data folder is removed too, because it was empty before the run. It stays only if it may
/// hold an import.
pub(super) fn undo(wizard: &Wizard, plan: &Plan, was_packaged: bool) {
    let layout = &wizard.layout;
    if Service::new(layout).stop().is_err() {
        return;
    }

    // The error of the run matters more than a file that remains.
    if plan.origin != Origin::Import || plan.clustered_lock().is_some() {
        drop(fs::remove_dir_all(layout.data_folder()));
    }
    drop(fs::remove_dir(layout.snapshot_folder()));
    drop(files::remove(&layout.node_file()));
    drop(fs::remove_dir_all(layout.peer_path()));
    for file in [layout.ca_file(), layout.log_file(), layout.pid_file(), layout.config_file()] {
        drop(files::remove(&file));
    }
    if plan.creates_key_file() {
        drop(files::remove(&layout.seal_key_file()));
    }

    if was_packaged {
        let text = PACKAGED_CONFIGURATION.as_bytes();
        drop(files::write(&layout.config_file(), text, Readers::Everybody));
    }
    record::discard(layout);
}
