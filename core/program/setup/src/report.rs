//! What the wizard prints: the summary, the keys, the result, and the next steps.

use std::path::{Path, PathBuf};

use base64::{Engine, prelude::BASE64_STANDARD};
use client::NodeSealStatus;
use crypto::pgp::PgpKey;
use serde_json::{Map, Value, json};
use terminal::{
    Failure, Outcome,
    key_file::EMERGENCY_LIST,
    out,
    pasted::EMERGENCY_LABEL,
    show::{self, Document, Format},
    stdout::{self, Content},
};

use super::{
    Wizard, configuration, dialog, emergency,
    files::{self, Readers},
    keys::{self, NewKeys},
    layout::{Layout, SERVICE},
    local_node::LocalNode,
    plan::{KeyPlan, Origin, Plan, Role, Selection, Topology},
    questions::KEYS_FILE,
    record::Record,
    static_key,
};

/// The fields that the output begins with.
const FIELD_ORDER: [&str; 5] = ["keys", EMERGENCY_LIST, "root_token", "ca_file", "peer_credential"];
const TWO_NODES: &str = "\
Two nodes alone survive no failure: if one fails, the other stops too. Choose:
  - add a third node, or a witness (operator setup -witness), for automatic
    failover;
  - after a failure, run \"strongroom operator raft take-over\" on the survivor;
  - or build the pair on a shared etcd or PostgreSQL (-storage).
    Other databases and buckets also work (-pair=shared).";
const TWO_NODES_WITH_LOCK: &str = "\
Two nodes with a Raft lock survive no failure: if one fails, the other stops
too. Add a third node, or use another HA lock.";
const UNSEALS_FROM_PEERS: &str = "\
The nodes unseal each other after a restart. You still need the unseal keys once
for each new node, and after all nodes have stopped.";
const JOINS_LOCK_LATER: &str = "\
A new node joins the Raft cluster of the HA lock when it is unsealed. After an
hour, it needs a new join token for that.";

/// The result of setting up the first node.
pub(super) struct FirstNode<'k> {
    pub(super) keys: &'k NewKeys,
    pub(super) credential: Option<String>,
    pub(super) status: NodeSealStatus,
}

/// Returns the plan in a few lines.
pub(super) fn summary(layout: &Layout, plan: &Plan) -> String {
    let role = match plan.role {
        Role::First => "the first node",
        Role::Member => "an additional node",
        Role::Witness => "a witness",
    };
    let kind = |selection: &Selection| selection.kind.clone();
    let names = Some(plan.tls.names.join(", ")).filter(|names| !names.is_empty());
    let tls = if plan.tls.is_own() { "from the cluster's own CA" } else { &plan.tls.source.kind };
    let keys = |keys: &KeyPlan| format!("{}, of which {} are needed", keys.shares, keys.threshold);
    let seal = |seal: &Selection| match seal.replaces_lost_seal {
        true => format!("{}, which the keys of the snapshot put into use", seal.kind),
        false => seal.kind.clone(),
    };
    let needs_emergency_keys = plan.seal.as_ref().is_some_and(|it| emergency::is_needed(&it.kind));
    let service = format!("the systemd unit {SERVICE}");
    let path = |path: &Path| path.display().to_string();
    let data = match &plan.origin {
        Origin::New => None,
        Origin::Snapshot(file) => {
            let purpose = if plan.is_test_copy { "a test copy" } else { "the original" };
            Some(format!("from {}, as {purpose}", path(file)))
        }
        Origin::Import => Some("from the import".to_owned()),
    };

    let rows = [
        ("Node", Some(format!("{}, {role}", plan.node.id))),
        ("Node name", Some(plan.node_name()).filter(|name| *name != plan.node.id)),
        ("Clients", Some(plan.url())),
        ("Other nodes", Some(plan.node.cluster.advertised.clone())),
        ("Storage", Some(kind(&plan.storage))),
        ("HA lock", plan.ha_storage.as_ref().map(kind)),
        ("Seal", plan.seal.as_ref().map(seal)),
        ("New seal key", plan.creates_key_file().then(|| path(&layout.seal_key_file()))),
        ("Restarts", plan.unseal_from_peers.then(|| "the nodes unseal each other".to_owned())),
        ("Keys", plan.keys.as_ref().map(keys)),
        ("Emergency keys", plan.keys.as_ref().filter(|_| needs_emergency_keys).map(keys)),
        ("Data", data),
        ("KV engine", plan.duties.mounts_kv.then(|| "secret/".to_owned())),
        ("Certificate", Some(tls.to_owned())),
        ("Other names", names),
        ("Audit log", plan.duties.audit_log.then(|| path(&layout.audit_file()))),
        ("Snapshots", plan.duties.daily_snapshots.then(|| path(&layout.snapshot_folder()))),
        ("Configuration", Some(layout.config_file().display().to_string())),
        (
            "Runs as",
            Some(if layout.is_packaged() { service } else { "a background process".into() }),
        ),
    ];

    let line = |(name, value): (&str, Option<String>)| Some(format!("{name:<14} {}", value?));
    rows.into_iter().filter_map(line).collect::<Vec<_>>().join("\n")
}

/// Shows the node that a run would set up. Secret settings are hidden.
pub(super) fn dry_run(wizard: &Wizard, plan: &Plan) -> Outcome {
    let layout = &wizard.layout;
    let text = configuration::render(layout, &plan.without_secrets());
    wizard.dialog.note("Summary", &summary(layout, plan));
    wizard.dialog.close("Nothing was changed. Without -dry-run, the configuration would be:");
    let mut fields = fields(layout, plan);
    fields.extend([("dry_run".into(), json!(true)), ("configuration".into(), json!(text))]);
    print(wizard, text.trim_end(), &fields)
}

/// Shows a node that an earlier run has set up or begun.
pub(super) fn dry_run_again(wizard: &Wizard, record: &Record) -> Outcome {
    wizard.dialog.close(match record.is_finished {
        true => "The node is already set up. A run would only start its server if it is stopped.",
        false => "An earlier run was interrupted. Without -dry-run, the command would finish it.",
    });
    let mut fields = fields(&wizard.layout, &record.plan);
    fields.insert("dry_run".into(), json!(true));
    print(wizard, &summary(&wizard.layout, &record.plan), &fields)
}

/// Hands out the keys and the root token, in the keys file or on standard output. Fails if the
/// output cannot be written, or if the user does not confirm it.
pub(super) fn keys(
    wizard: &Wizard,
    plan: &Plan,
    key_plan: &KeyPlan,
    result: &FirstNode<'_>,
) -> Outcome {
    let new = result.keys;
    let keys = for_holders(key_plan, &new.keys, &new.keys_hex)?;
    let emergency_keys = for_holders(key_plan, &new.emergency_keys, &new.emergency_keys_hex)?;
    let root_token = match &key_plan.root_token_pgp_key {
        Some(pgp_key) => encrypt(&new.root_token, pgp_key)?,
        None => new.root_token.clone(),
    };
    let kind = if plan.has_shamir_seal() { "Unseal" } else { "Recovery" };

    // `public` has no secret, and is printed if the keys go to a file.
    let mut public = fields(&wizard.layout, plan);
    public.extend([
        ("cluster_id".into(), json!(result.status.cluster_id)),
        ("key_type".into(), json!(kind.to_lowercase())),
        ("key_threshold".into(), json!(key_plan.threshold)),
        ("state".into(), json!("active")),
    ]);
    let mut all = public.clone();
    all.extend([
        ("keys".into(), json!(keys)),
        ("root_token".into(), json!(root_token)),
        ("peer_credential".into(), json!(result.credential)),
    ]);
    if !emergency_keys.is_empty() {
        all.insert(EMERGENCY_LIST.into(), json!(emergency_keys));
    }
    let advice = key_advice(plan, key_plan, !emergency_keys.is_empty());

    if let Some(file) = keys_file(wizard, key_plan)? {
        write_keys(&file, &all)?;
        wizard.dialog.close(&format!("The cluster is ready. Its keys are in {}.", file.display()));
        public.insert("keys_file".into(), json!(file));
        let mut table = format!("Keys File: {}", file.display());
        if !emergency_keys.is_empty() {
            table = format!("{table}\n\n{advice}\n");
        }
        return print(wizard, &table, &public);
    }

    wizard.dialog.close("The cluster is ready. Its keys are shown only this once.");
    let table =
        numbered(&format!("{kind} Key"), &keys) + &numbered(EMERGENCY_LABEL, &emergency_keys);

    stdout::declare(Content::Keys);
    print(wizard, &format!("{table}Initial Root Token: {root_token}\n\n{advice}"), &all)?;
    if wizard.dialog.asks() {
        confirm_stored(wizard)?;
    } else if wizard.format == Format::Table {
        out::line("");
    }
    Ok(())
}

/// Returns one line for each key, and an empty line after the last one.
fn numbered(label: &str, keys: &[String]) -> String {
    let lines = keys.iter().zip(1..).map(|(key, number)| format!("{label} {number}: {key}\n"));
    lines.chain(keys.last().map(|_| "\n".to_owned())).collect()
}

/// Fails unless the user confirms that the keys are stored.
fn confirm_stored(wizard: &Wizard) -> Outcome {
    out::note("");
    let help = "Type yes or no. Until you confirm, the same command shows them again.";
    if !wizard.dialog.confirm_in_words("Have you stored the keys and the root token?", help)? {
        return Err(dialog::cancelled());
    }

    wizard.dialog.close("This machine no longer has a copy of them.");
    Ok(())
}

fn key_advice(plan: &Plan, keys: &KeyPlan, has_emergency_keys: bool) -> String {
    let count = keys.threshold;
    match plan.has_shamir_seal() {
        true if plan.unseal_from_peers => {
            format!("Give each key to a different person. Without {count} keys, all data is lost.")
        }
        true => format!(
            "Give each key to a different person. After each start, a node needs {count} of the\n\
             keys. Without {count} keys, all data is lost."
        ),
        false if has_emergency_keys => format!(
            "Give each key holder the two keys with one number. The nodes unseal themselves.\n\
             With {count} of the recovery keys, you can create a new root token.\n\n\
             Keep the emergency keys, the root token and snapshots away from this machine.\n\
             If it is lost, \"operator setup -restore\" needs them, and nothing else. Whoever\n\
             has {count} of the emergency keys and a snapshot can read all data. If you revoke\n\
             the root token, keep an administrator's password in its place."
        ),
        false => format!(
            "Give each key to a different person. The nodes unseal themselves. With {count} of\n\
             the recovery keys, you can create a new root token."
        ),
    }
}

/// Returns the file for the keys. A repeated run may name another one.
fn keys_file(wizard: &Wizard, key_plan: &KeyPlan) -> Outcome<Option<PathBuf>> {
    let given = wizard.answers.text(KEYS_FILE).map(|text| keys::check_file(&wizard.layout, text));
    let given = given.transpose().map_err(|problem| wizard.answers.refuse(KEYS_FILE, problem))?;
    Ok(given.or_else(|| key_plan.file.clone()))
}

/// Writes the keys to a new file, or to one that an interrupted run has written for this cluster.
fn write_keys(file: &Path, fields: &Map<String, Value>) -> Outcome {
    if let Some(text) = files::read(file)? {
        let stored: Value = serde_json::from_str(&text).unwrap_or_default();
        if stored.get("cluster_id") != fields.get("cluster_id") {
            return Err(Failure::Local(format!(
                "{} exists and may hold keys; run the command again with another -keys-file.",
                file.display()
            )));
        }
    }

    if let Some(folder) = file.parent() {
        files::create_folder(folder)?;
    }
    let text = Document::ordered(fields, &FIELD_ORDER).json() + "\n";
    files::write(file, text.as_bytes(), Readers::Nobody)
}

/// Returns a set of keys, each encrypted if its holder has a PGP key.
fn for_holders(plan: &KeyPlan, keys: &[String], keys_hex: &[String]) -> Outcome<Vec<String>> {
    if plan.pgp_keys.is_empty() {
        return Ok(keys.to_vec());
    }
    keys_hex.iter().zip(&plan.pgp_keys).map(|(key, pgp_key)| encrypt(key, pgp_key)).collect()
}

/// Returns a PGP message in base64.
fn encrypt(text: &str, pgp_key: &str) -> Outcome<String> {
    let message = PgpKey::parse(pgp_key)
        .and_then(|key| key.encrypt(text.as_bytes()))
        .map_err(|error| Failure::Local(format!("Cannot encrypt the keys: {error}")))?;
    Ok(BASE64_STANDARD.encode(message))
}

/// Prints the next steps after the first node.
pub(super) fn after_keys(wizard: &Wizard, plan: &Plan, result: &FirstNode<'_>) {
    if wizard.format != Format::Table {
        return;
    }

    let has_file = wizard.answers.has(KEYS_FILE) || plan.keys.iter().any(|it| it.file.is_some());
    let mut parts =
        vec![format!("Use the cluster:\n\n{}\n  strongroom login", exports(&wizard.layout, plan))];
    if plan.has_lock() {
        parts.extend(static_key::join_advice(&wizard.layout, plan));
        let sudo = if wizard.layout.is_packaged() { "sudo " } else { "" };
        let (credential, source) = match result.credential.as_deref() {
            Some(credential) if !has_file => (credential, ""),
            Some(_) => {
                ("JOIN_TOKEN", "JOIN_TOKEN is the peer_credential field in the keys file.\n")
            }
            None => ("JOIN_TOKEN", ""),
        };
        parts.push(format!(
            "Add a node. Run this on its machine within 15 minutes:\n\n  \
             {sudo}strongroom operator setup -join={credential}\n\n\
             {source}Each node needs its own join token. Create one, and check the cluster, with:\n\n  \
             strongroom operator peer create\n  strongroom operator connectivity"
        ));
    }

    parts.extend(plan.unseal_from_peers.then(|| UNSEALS_FROM_PEERS.to_owned()));
    parts.push(outlook(plan).to_owned());
    out::line(&parts.join("\n\n"));
}

/// Returns what the intended cluster survives.
fn outlook(plan: &Plan) -> &'static str {
    match plan.topology {
        _ if !plan.has_lock() && plan.storage.is_local() => {
            "This storage backend serves a single node, so there is no failover."
        }
        _ if !plan.has_lock() => {
            "This server has no HA lock, so there is no failover. A cluster needs ha_enabled\n\
             or an ha_storage stanza in the configuration."
        }
        Some(Topology::Single) => "A single node has no failover. Save snapshots or backups.",
        _ if plan.clustered_lock().is_some() => {
            "Add two more nodes for automatic failover. Two nodes with a Raft lock survive no\n\
             failure."
        }
        _ if !plan.storage.is_clustered() => {
            "Two nodes fail over automatically, as long as their storage and its lock run."
        }
        Some(Topology::PairWithWitness) => {
            "Add the second node, and then a third machine with -witness. Until the witness\n\
             has joined, the pair stops if one node fails."
        }
        Some(Topology::PairWithTakeOver) => {
            "If one of the two nodes fails, the other one stops too. Make sure that the failed\n\
             one is off, and run \"strongroom operator raft take-over\" on the survivor."
        }
        _ => {
            "Add two more nodes, or one node and a witness, for automatic failover. Two nodes\n\
              alone survive no failure."
        }
    }
}

/// The state in which a run leaves a node.
#[derive(Clone, Copy, Eq, PartialEq)]
enum NodeState {
    Witness,
    Active,
    Standby,
    Sealed,
}

impl NodeState {
    fn of(plan: &Plan, node: &LocalNode<'_>) -> Self {
        match (node.health_field("sealed"), node.health_field("standby")) {
            _ if plan.role == Role::Witness => Self::Witness,
            (Some(false), Some(false)) => Self::Active,
            (Some(false), _) => Self::Standby,
            _ => Self::Sealed,
        }
    }

    /// Returns the value of the field `state` in the output.
    fn name(self) -> &'static str {
        match self {
            Self::Witness => "witness",
            Self::Active => "active",
            Self::Standby => "standby",
            Self::Sealed => "sealed",
        }
    }
}

/// Prints the result for a node that has joined, or that was set up before. `is_second` is whether
/// the node has just joined as the second node of a Raft cluster, which needs a warning.
pub(super) fn node(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>, is_second: bool) -> Outcome {
    let state = NodeState::of(plan, node);
    let awaits_vote = plan.clustered_lock().is_some() && !node.is_voter();
    let closing = match state {
        NodeState::Witness => "is a witness. It votes, and stays sealed",
        NodeState::Sealed => "is sealed, and cannot become active yet",
        NodeState::Active => "is active",
        NodeState::Standby if awaits_vote => "is a standby, and does not vote yet",
        NodeState::Standby => "is a member of the cluster",
    };
    wizard.dialog.close(&format!("The node {} {closing}.", plan.node_name()));

    let (heading, command) = match state {
        NodeState::Sealed => ("Unseal it:", "unseal"),
        _ => ("Check the cluster, after \"strongroom login\":", "connectivity"),
    };
    let exports = exports(&wizard.layout, plan);
    let mut text = format!("{heading}\n\n{exports}\n  strongroom operator {command}");
    if awaits_vote && state == NodeState::Sealed {
        text.push_str(&format!("\n\n{JOINS_LOCK_LATER}"));
    }
    if plan.unseal_from_peers {
        text.push_str(&format!("\n\n{UNSEALS_FROM_PEERS}"));
    }
    if is_second {
        let advice = if plan.storage.is_clustered() { TWO_NODES } else { TWO_NODES_WITH_LOCK };
        text.push_str(&format!("\n\n{advice}"));
    }

    let mut fields = fields(&wizard.layout, plan);
    fields.insert("state".into(), json!(state.name()));
    print(wizard, &text, &fields)
}

/// Returns the shell commands that point the command line at the node.
fn exports(layout: &Layout, plan: &Plan) -> String {
    let node = configuration::node_file(layout, plan);
    let variables = [
        ("ADDR", Some(node.address)),
        ("CACERT", node.ca_file.map(|file| file.display().to_string())),
        ("TLS_SERVER_NAME", node.tls_server_name),
    ];
    let quoted = |(name, value): (&'static str, Option<String>)| {
        Some((name, terminal::show::text::shell_word(&value?)))
    };
    let settings: Vec<_> = variables.into_iter().filter_map(quoted).collect();

    terminal::exports::commands("  ", &settings)
}

/// Returns the fields that each result has.
fn fields(layout: &Layout, plan: &Plan) -> Map<String, Value> {
    let fields = [
        ("node_id", json!(plan.node.id)),
        ("node_name", json!(plan.node_name())),
        ("address", json!(plan.url())),
        ("ca_file", json!(plan.tls.has_ca_file().then(|| layout.ca_file()))),
        ("config_file", json!(layout.config_file())),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Prints the result as `table`, or as `fields` in another format. Fails if standard output has not
/// taken it, so that the caller keeps the saved keys.
fn print(wizard: &Wizard, table: &str, fields: &Map<String, Value>) -> Outcome {
    match wizard.format {
        Format::Table => out::line(table),
        format => show::document(format, &Document::ordered(fields, &FIELD_ORDER)),
    }

    stdout::confirm().map_err(|problem| {
        Failure::Local(format!(
            "{problem}; send the output elsewhere, and run the same command again."
        ))
    })
}
