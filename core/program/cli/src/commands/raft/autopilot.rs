//! `operator raft autopilot …`: the health of the members, and the settings for their automatic
//! promotion and removal.

use client::ApiRequest;
use serde_json::{Map, Value, json};
use terminal::{
    Args, Arguments, Command, Flag, FlagType, Globals, Outcome,
    show::{self, Document, table, text},
};

use super::{DR_TOKEN, session};

const CONFIGURATION: &str = "sys/storage/raft/autopilot/configuration";

pub(super) const STATE: Command = Command {
    name: "operator raft autopilot state",
    summary: "Print the health of the members",
    usage: "[options]",
    about: "Prints the health of each member, and how many more may fail before the cluster \
            becomes unavailable.",
    examples: &[("Is the cluster healthy?", "strongroom operator raft autopilot state")],
    flags: &[&[DR_TOKEN]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: state,
};

pub(super) const GET_CONFIG: Command = Command {
    name: "operator raft autopilot get-config",
    summary: "Print the autopilot configuration",
    usage: "[options]",
    about: "Prints the settings for the automatic promotion and removal of members.",
    examples: &[("Print the settings:", "strongroom operator raft autopilot get-config")],
    flags: &[&[DR_TOKEN]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: get_config,
};

pub(super) const SET_CONFIG: Command = Command {
    name: "operator raft autopilot set-config",
    summary: "Update the autopilot configuration",
    usage: "[options]",
    about: "Changes the given settings, and keeps the others.",
    examples: &[(
        "Remove members that have been down for an hour:",
        "strongroom operator raft autopilot set-config -cleanup-dead-servers -min-quorum=3 \
         -dead-server-last-contact-threshold=1h",
    )],
    flags: &[SETTINGS, &[DR_TOKEN]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: set_config,
};

const SETTINGS: &[Flag] = &[
    Flag::boolean("cleanup-dead-servers", "Remove members that have failed. Requires -min-quorum."),
    Flag::duration(
        "dead-server-last-contact-threshold",
        "The time without contact after which a member is removed.",
    ),
    Flag::duration(
        "last-contact-threshold",
        "The time without contact after which a member is unhealthy.",
    ),
    Flag::number(
        "max-trailing-logs",
        "The maximum number of log entries that a healthy member may lag behind.",
    ),
    Flag::number("min-quorum", "The minimum number of voters to keep."),
    Flag::duration(
        "server-stabilization-time",
        "How long a new member must be healthy before it becomes a voter.",
    ),
    Flag::boolean("disable-upgrade-migration", "Accepted, but has no effect."),
];

fn state(args: &Args) -> Outcome {
    let context = "Error checking autopilot state";
    let request = ApiRequest::get("sys/storage/raft/autopilot/state");
    let reply = session(args)?.request(context, &request)?;
    let state = show::data(&reply);
    show::output(args, &state_text(&state), &state_document(&state));
    Ok(())
}

fn get_config(args: &Args) -> Outcome {
    let context = "Error reading the settings of autopilot";
    let reply = session(args)?.request(context, &ApiRequest::get(CONFIGURATION))?;
    let config = reply.data().cloned().unwrap_or_default();
    let rows = [
        ("Cleanup Dead Servers", "cleanup_dead_servers"),
        ("Last Contact Threshold", "last_contact_threshold"),
        ("Dead Server Last Contact Threshold", "dead_server_last_contact_threshold"),
        ("Server Stabilization Time", "server_stabilization_time"),
        ("Min Quorum", "min_quorum"),
        ("Max Trailing Logs", "max_trailing_logs"),
        ("Disable Upgrade Migration", "disable_upgrade_migration"),
    ];
    let value = |name: &str| config.get(name).map(text::of).unwrap_or_default();
    let table = table::pairs(&rows.map(|(title, name)| (title, value(name))));
    show::output(args, &table, &Document::Leaf(config));
    Ok(())
}

fn set_config(args: &Args) -> Outcome {
    let mut body = Map::new();
    for flag in SETTINGS {
        let name = flag.name;
        let value: Option<Value> = match flag.kind {
            FlagType::Bool => args.flags.boolean(name).map(Value::from),
            FlagType::Number => args.flags.number(name).map(Value::from),
            _ => args.flags.ttl(name).map(Value::from),
        };
        body.extend(value.map(|value| (name.replace('-', "_"), value)));
    }
    let context = "Error changing the settings of autopilot";
    session(args)?.request(context, &ApiRequest::put(CONFIGURATION, Value::Object(body)))?;
    Ok(())
}

/// Formats the Raft autopilot state like OpenBao, with an empty line at the end.
fn state_text(state: &Map<String, Value>) -> String {
    let mut lines = String::new();
    // Appends a line with `indent` spaces, the title padded to `width` columns, and the value.
    let mut line = |indent: usize, title: &str, width: usize, value: Option<&Value>| {
        let value = value.map(text::of).unwrap_or_default();
        lines.push_str(format!("{:indent$}{title:width$}{value}", "").trim_end());
        lines.push('\n');
    };

    line(0, "Healthy:", 33, state.get("healthy"));
    line(0, "Failure Tolerance:", 33, state.get("failure_tolerance"));
    line(0, "Leader:", 33, state.get("leader"));

    for (title, name) in [("Voters:", "voters"), ("Non Voters:", "non_voters")] {
        let Some(members) = state.get(name).and_then(Value::as_array) else { continue };
        line(0, title, 0, None);
        for id in members {
            line(3, "", 0, Some(id));
        }
    }

    line(0, "Servers:", 0, None);
    for (id, server) in state.get("servers").and_then(Value::as_object).into_iter().flatten() {
        line(3, id, 0, None);
        for (title, name) in [
            ("Name:", "name"),
            ("Address:", "address"),
            ("Status:", "status"),
            ("Node Status:", "node_status"),
            ("Healthy:", "healthy"),
            ("Last Contact:", "last_contact"),
            ("Last Term:", "last_term"),
            ("Last Index:", "last_index"),
            ("Version:", "version"),
            ("Node Type:", "node_type"),
        ] {
            line(6, title, 19, server.get(name));
        }
        if let Some(witness) = server.get("witness") {
            line(6, "Witness:", 19, Some(witness));
        }
    }
    lines
}

/// Returns the Raft autopilot state with the field names and order of OpenBao's command, which
/// differ from its API.
fn state_document(state: &Map<String, Value>) -> Document {
    let servers = state.get("servers").and_then(Value::as_object).into_iter().flatten();
    let servers = servers.map(|(id, server)| (id.clone(), server_document(server)));
    let leaf = |title: &str, name: &str, default: Value| {
        let value = state.get(name).cloned().unwrap_or(default);
        (title.to_owned(), Document::Leaf(value))
    };

    Document::Members(vec![
        leaf("Healthy", "healthy", json!(false)),
        leaf("FailureTolerance", "failure_tolerance", json!(0)),
        ("Servers".to_owned(), Document::Members(servers.collect())),
        leaf("Leader", "leader", json!("")),
        leaf("Voters", "voters", Value::Null),
        leaf("NonVoters", "non_voters", Value::Null),
        leaf("RedundancyZones", "redundancy_zones", Value::Null),
        leaf("Upgrade", "upgrade_info", Value::Null),
        leaf("OptimisticFailureTolerance", "optimistic_failure_tolerance", json!(0)),
    ])
}

fn server_document(server: &Value) -> Document {
    let fields = [
        ("ID", "id"),
        ("Name", "name"),
        ("Address", "address"),
        ("NodeStatus", "node_status"),
        ("LastContact", "last_contact"),
        ("LastTerm", "last_term"),
        ("LastIndex", "last_index"),
        ("Healthy", "healthy"),
        ("StableSince", "stable_since"),
        ("Status", "status"),
        ("Version", "version"),
        ("UpgradeVersion", "upgrade_version"),
        ("RedundancyZone", "redundancy_zone"),
        ("NodeType", "node_type"),
    ];

    let mut members = Vec::new();
    for (title, name) in fields {
        let value = server.get(name).cloned().unwrap_or_else(|| json!(""));
        members.push((title.to_owned(), Document::Leaf(value)));
    }
    if let Some(witness) = server.get("witness") {
        members.push(("Witness".to_owned(), Document::Leaf(witness.clone())));
    }
    Document::Members(members)
}
