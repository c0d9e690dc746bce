//! Sets up the first node of a cluster whose data exists already: in a snapshot, or from an import.
//!
//! The data keeps its keys and tokens. For a snapshot, the node is first initialized with keys that
//! nobody receives, because only an active node can restore one.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use client::{ApiRequest, Client, Method, NodeSealStatus, Reply, Token, Transfer};
use crypto::Secret;
use serde_json::{Value, json};
use terminal::{Failure, Outcome};

use super::{
    Wizard, access, configuration,
    files::{self, Readers},
    first::{self, again},
    keys::{self, Pending},
    layout::Layout,
    local_node::LocalNode,
    plan::{Origin, Plan},
    questions::{IMPORTED, UNSEAL_KEYS_FILE},
    record::Record,
    report,
    service::Service,
    snapshot_seal, unseal,
};

/// Sets up a new node. A failure before it has the data leaves the machine as it was.
pub(super) fn begin(wizard: &Wizard, record: Record) -> Outcome {
    let layout = &wizard.layout;
    let plan = &record.plan;
    // Before this run, only the package can have installed a configuration. `undo` puts it back.
    let was_packaged = layout.config_file().exists();

    let node = start_with_data(wizard, plan).inspect_err(|_| {
        // The run is undone unless it has left data that the next run must know about: a restored
        // snapshot, or a shared storage that was initialized with the temporary key.
        let is_empty = matches!(keys::pending(layout), Ok(Pending::None));
        if (plan.storage.is_local() || is_empty) && !restored_file(layout).exists() {
            drop(keys::forget(layout));
            first::undo(wizard, plan, was_packaged);
        }
    })?;
    finish(wizard, &record, &node)
}

/// Finishes a node that an earlier run has begun.
pub(super) fn resume(wizard: &Wizard, record: Record) -> Outcome {
    // The enrollment has replaced the authority that the wizard trusts, but a running server may
    // still present its earlier certificate.
    if wizard.layout.enrollment()?.is_some() {
        Service::new(&wizard.layout).reload()?;
    }

    finish(wizard, &record, &start_with_data(wizard, &record.plan)?)
}

/// Returns the file whose existence shows that the snapshot is restored.
fn restored_file(layout: &Layout) -> PathBuf {
    layout.setup_folder().join("restored")
}

/// Starts the node, and restores the snapshot unless an earlier run has. Fails if an import has
/// left the storage empty.
fn start_with_data<'w>(wizard: &'w Wizard, plan: &Plan) -> Outcome<LocalNode<'w>> {
    let layout = &wizard.layout;
    if plan.origin == Origin::Import {
        layout.hand_over_data()?;
    }

    let (node, status) = first::start_server(wizard, plan)?;
    match &plan.origin {
        Origin::Snapshot(path) if !restored_file(layout).exists() => {
            let status = first::ensure_uninitialized(wizard, plan, &node, status)?;
            restore(wizard, plan, &node, &status, path)?;
            files::write(&restored_file(layout), b"", Readers::Nobody)?;
            wizard.dialog.step("The snapshot is restored.");

            // The restore has sealed the node, and only a start tries its KMS again.
            node.service.stop()?;
            node.start()?;
        }
        _ if !status.initialized => {
            let problem = "the storage is empty; run \"strongroom operator import\" first";
            return Err(wizard.answers.refuse(IMPORTED, problem));
        }
        _ => {}
    }
    Ok(node)
}

/// Initializes an empty node with a temporary key, and replaces its data by that of a snapshot.
fn restore(
    wizard: &Wizard,
    plan: &Plan,
    node: &LocalNode<'_>,
    status: &NodeSealStatus,
    path: &Path,
) -> Outcome {
    let failed = |error: client::Error| {
        Failure::Remote(format!(
            "Cannot restore the snapshot: {}; remove the cause, and run the command again.",
            error.summary()
        ))
    };
    let file = File::open(path).map_err(|error| files::failed("open", path, &error))?;

    keys::announce(&wizard.layout)?;
    // The restore replaces the temporary key, so one share with a threshold of one is enough.
    let request = first::init_request(status, 1, 1);
    let temporary = wizard.runtime.block_on(node.client.init(&request)).map_err(failed)?;
    if !status.recovery_seal {
        unseal::with_keys(wizard, node, None, &temporary.keys_base64).map_err(again)?;
    }
    node.wait_until_active()?;

    let root = node.client.with_token(Token::parse(&temporary.root_token));
    let request = if plan.is_test_copy {
        ApiRequest::new(Method::POST, "sys/storage/raft/snapshot-copy")
    } else {
        ApiRequest::new(Method::POST, "sys/storage/raft/snapshot-force")
            .query("as_original", "true")
    };
    let reply = wizard.dialog.during("Restoring the snapshot", |_| {
        wizard.runtime.block_on(root.transfer(&request, Transfer::Upload(&file)))
    });
    reply.and_then(Reply::check).map(drop).map_err(failed)
}

/// Unseals the node, and enrolls it in the cluster of its data.
fn finish(wizard: &Wizard, record: &Record, node: &LocalNode<'_>) -> Outcome {
    let layout = &wizard.layout;
    let plan = &record.plan;
    // Only the marker of the temporary initialization can be left.
    keys::forget(layout)?;

    unseal_with_snapshot_keys(wizard, plan, node)?;
    unseal::if_possible(wizard, plan, node)?;
    if !node.is_unsealed() {
        let problem = "the setup is not finished, because the node is sealed; run the command \
                       again with the unseal keys of the existing data";
        return Err(wizard.answers.refuse(UNSEAL_KEYS_FILE, problem));
    }

    if plan.origin == Origin::Import && plan.clustered_lock().is_some() {
        bootstrap_lock(wizard, node)?;
    }
    node.wait_until_active()?;

    enroll(wizard, plan, node)?;

    // The node may now have a certificate of the authority in the data.
    configuration::install(layout, plan)?;
    node.service.reload()?;
    let node = LocalNode::new(wizard, plan)?;
    node.wait_to("load its certificate", |node| node.status().is_some())?;
    record.finish(layout)?;

    if !plan.duties.audit_log {
        wizard.dialog.warn(&format!(
            "The data has no audit stanzas. If the old servers had any, add them to {}.",
            layout.config_file().display()
        ));
    }
    // `false`: this node is not the second one of a pair.
    report::node(wizard, plan, &node, false)
}

/// Unseals the node with the keys that open its snapshot, if it needs any.
fn unseal_with_snapshot_keys(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    let proven = match (wizard.snapshot_keys.get(), &plan.origin) {
        (Some(proven), _) => proven,
        // A run that continues an earlier one has had no interview.
        (None, Origin::Snapshot(path))
            if plan.replacing_seal().is_some() && !node.is_unsealed() =>
        {
            snapshot_seal::prove_keys(wizard, &snapshot_seal::read(wizard, path)?)?
        }
        (None, _) => return Ok(()),
    };

    let keys = proven.keys.iter().map(Secret::expose);
    unseal::with_keys(wizard, node, Some(proven.seal.as_str()), keys).map_err(again)?;
    wizard.dialog.step("The node is unsealed.");
    Ok(())
}

/// Enrolls the active node with a token or a login of the existing data.
fn enroll(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    let access = access::obtain(wizard, node)?;
    if let Some(seal) = plan.replacing_seal() {
        snapshot_seal::wait_for_replacement(wizard, seal, node, &access.client)?;
    }
    first::store_settings(wizard, plan, &access.client, access::unfinished)?;

    warn_of_hold(wizard, &access.client);
    Ok(())
}

/// Creates the cluster of the HA lock, unless an earlier run has. Imported data has no initialization
/// that would create it.
fn bootstrap_lock(wizard: &Wizard, node: &LocalNode<'_>) -> Outcome {
    // A new member can be active a moment before it reports its vote.
    let is_member = || node.is_voter() || node.health_field("standby") == Some(false);

    match wizard.runtime.block_on(node.client.write("sys/storage/raft/bootstrap", &json!({}))) {
        Err(error) if !is_member() => Err(again(error.summary())),
        _ => Ok(()),
    }
}

/// Warns of each reason why the cluster holds back its work on other systems, as after the restore
/// of a secondary or of a test copy.
fn warn_of_hold(wizard: &Wizard, root: &Client) {
    // A failure is ignored: the token may lack access to this path, and the log has the reasons
    // too.
    let Ok(Some(reply)) = wizard.runtime.block_on(root.read("sys/hold")) else { return };
    let reasons = reply.data().and_then(|data| data.get("reasons")?.as_array());
    for reason in reasons.into_iter().flatten().filter_map(Value::as_str) {
        wizard.dialog.warn(&super::wording::sentence(reason));
    }
}
