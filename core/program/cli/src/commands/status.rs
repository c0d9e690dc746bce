//! `status`: prints whether the server is initialized and sealed, and which node is active.
//!
//! Scripts use the exit code: 0 for an unsealed server, 2 for a sealed or uninitialized one, and 1
//! if the server does not respond.

use client::{ApiRequest, Reply};
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Failure, Globals, Outcome, out,
    show::{self, Document, Format, table, text},
    warnings,
};

use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "status",
    summary: "Print the seal status and the active node",
    usage: "[options]",
    about: "Prints the server's status and replication roles. No token is needed.\n\n\
            The exit code is 0 if the server is unsealed, 2 if it is sealed, a witness, not \
            initialized or removed from its cluster, and 1 if it does not respond.",
    examples: &[
        ("Print the status:", "strongroom status"),
        ("Print it as JSON:", "strongroom status -format=json"),
    ],
    flags: &[],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: status,
}];

/// Order of the fields in the JSON output of the seal status.
const ORDER: [&str; 26] = [
    "type",
    "initialized",
    "sealed",
    "t",
    "n",
    "progress",
    "nonce",
    "version",
    "commit_date",
    "migration",
    "cluster_name",
    "cluster_id",
    "recovery_seal",
    "recovery_seal_type",
    "storage_type",
    "removed_from_cluster",
    "witness",
    "build_date",
    "ha_enabled",
    "is_self",
    "active_time",
    "leader_address",
    "leader_cluster_address",
    "raft_committed_index",
    "raft_applied_index",
    "warnings",
];

/// The fields of `sys/health` with the roles in replication, and their titles in the table.
const ROLES: [(&str, &str); 2] = [
    ("replication_dr_mode", "DR Replication"),
    ("replication_performance_mode", "Performance Replication"),
];

/// Go's zero time, which Vault sends for a missing time.
const NO_TIME: &str = "0001-01-01T00:00:00Z";

fn status(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let reply = session.send(&ApiRequest::get("sys/seal-status"))?;
    let state = reply
        .and_then(Reply::check)
        .map_err(|error| Failure::local(format!("Error checking seal status: {error}")))?;
    print(args, &session, &state)?;
    match state.member("sealed").and_then(Value::as_bool) {
        Some(false) => Ok(()),
        _ => Err(Failure::Exit(2)),
    }
}

/// Prints a response of `sys/seal-status` or `sys/unseal`, with the address of the active node.
pub(super) fn print(args: &Args, session: &Session, state: &Reply) -> Outcome {
    // The collected warnings are dropped, because `state` has the current ones, which both formats
    // show.
    warnings::discard(|_| true);

    let mut all = state.json.as_ref().and_then(Value::as_object).cloned().unwrap_or_default();
    for name in ["commit_date", "build_date"] {
        all.entry(name).or_insert_with(|| Value::String(String::new()));
    }

    let leader = session.send_once(&ApiRequest::get("sys/leader"));
    // Only a node with high availability responds with 503 while it is sealed.
    let has_ha = leader.as_ref().is_ok_and(|reply| reply.status == 503);
    let leader = leader.and_then(Reply::check).ok().and_then(|reply| reply.json);
    all.insert("ha_enabled".to_owned(), Value::Bool(has_ha));
    all.insert("active_time".to_owned(), NO_TIME.into());
    all.extend(leader.as_ref().and_then(Value::as_object).cloned().unwrap_or_default());

    let is_removed = all.get("removed_from_cluster") == Some(&Value::Bool(true));
    if is_removed || all.get("witness") == Some(&Value::Bool(true)) {
        all.insert("ha_enabled".to_owned(), Value::Bool(true));
    }
    if all.get("sealed") == Some(&Value::Bool(false)) {
        all.extend(replication_roles(session));
    }

    if args.format != Format::Table {
        show::document(args.format, &Document::ordered(&all, &ORDER));
        return Ok(());
    }

    out::line(&table::pairs(&rows(&all)));
    for warning in all.get("warnings").and_then(Value::as_array).into_iter().flatten() {
        out::warning(&format!("WARNING! {}", text::of(warning)));
    }
    if is_removed {
        out::warning(
            "WARNING! This node was removed from its cluster. To add it again, stop it, delete the \
             folder of its storage, and start it. A node of \"operator setup\" also needs \
             \"strongroom operator setup -join=JOIN_TOKEN\".",
        );
    }
    Ok(())
}

/// Returns the fields of `sys/health` that name a role in replication.
fn replication_roles(session: &Session) -> Map<String, Value> {
    // `sys/health` uses its HTTP status to describe the node, so any status is accepted.
    let health = session.send_once(&ApiRequest::get("sys/health")).ok();

    let mut roles = Map::new();
    for (name, _) in ROLES {
        if let Some(mode) = health.as_ref().and_then(|reply| reply.member(name))
            && matches!(mode.as_str(), Some("primary" | "secondary"))
        {
            roles.insert(name.to_owned(), mode.clone());
        }
    }
    roles
}

/// Returns the rows of the table, from the merged fields of the seal status and `sys/leader`.
fn rows(state: &Map<String, Value>) -> Vec<(String, String)> {
    let of = |name: &str| state.get(name).map(text::of).unwrap_or_default();
    let is = |name: &str| state.get(name).and_then(Value::as_bool).unwrap_or_default();
    let mut rows: Vec<(String, String)> = Vec::new();
    let mut add = |name: &str, value: String| rows.push((name.to_owned(), value));
    let recovery = if is("recovery_seal") { "Recovery " } else { "" };
    add("Seal Type", of("type"));
    if is("recovery_seal") {
        add("Recovery Seal Type", of("recovery_seal_type"));
    }
    add("Initialized", of("initialized"));
    add("Sealed", of("sealed"));
    if !is("witness") {
        add(&format!("Total {recovery}Shares"), of("n"));
        add("Threshold", of("t"));
    }
    if is("sealed") && !is("witness") {
        add("Unseal Progress", format!("{}/{}", of("progress"), of("t")));
        add("Unseal Nonce", of("nonce"));
    }
    if is("migration") {
        add("Seal Migration in Progress", of("migration"));
    }

    add("Version", of("version"));
    add("Build Date", of("build_date"));
    add("Storage Type", of("storage_type"));
    if !of("cluster_name").is_empty() {
        add("Cluster Name", of("cluster_name"));
        add("Cluster ID", of("cluster_id"));
    }
    if state.get("removed_from_cluster").is_some_and(Value::is_boolean) {
        add("Removed From Cluster", of("removed_from_cluster"));
    }

    add("HA Enabled", is("ha_enabled").to_string());
    if is("witness") {
        add("HA Mode", "witness".to_owned());
    } else if is("ha_enabled") && !is("sealed") {
        let active = is("is_self");
        add("HA Cluster", of("leader_cluster_address"));
        add("HA Mode", if active { "active" } else { "standby" }.to_owned());
        if active {
            if !matches!(of("active_time").as_str(), "" | NO_TIME) {
                add("Active Since", of("active_time"));
            }
        } else if !of("leader_address").is_empty() {
            add("Active Node Address", of("leader_address"));
        }
        for (name, title) in [
            ("raft_committed_index", "Raft Committed Index"),
            ("raft_applied_index", "Raft Applied Index"),
        ] {
            if !matches!(of(name).as_str(), "" | "0") {
                add(title, of(name));
            }
        }
    }

    for (name, title) in ROLES.into_iter().filter(|(name, _)| state.contains_key(*name)) {
        add(title, of(name));
    }
    rows
}
