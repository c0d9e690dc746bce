//! `operator members`: prints the nodes of a cluster.

use client::ApiRequest;
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Globals, Outcome,
    show::{self, Document, table, text},
};

use crate::session::Session;

pub(super) const MEMBERS: Command = Command {
    name: "operator members",
    summary: "List the nodes of the cluster",
    usage: "[options]",
    about: "Prints the active node, and the standbys from which it has received a heartbeat within the \
            last 30 seconds.",
    examples: &[("List the nodes:", "strongroom operator members")],
    flags: &[],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: members,
};

/// Order of the fields of a node in the JSON output.
pub(super) const ORDER: [&str; 7] = [
    "hostname",
    "api_address",
    "cluster_address",
    "active_node",
    "last_echo",
    "version",
    "upgrade_version",
];

type Node = Map<String, Value>;

fn members(args: &Args) -> Outcome {
    let nodes = nodes(args, "Error reading the nodes of the cluster", "sys/ha-status")?;
    let header = [
        "Host Name",
        "API Address",
        "Cluster Address",
        "Active Node",
        "Version",
        "Upgrade Version",
        "Last Echo",
    ];
    let row = |node: &Node| {
        let of = |name| text::of_member(node, name);
        vec![
            of("hostname"),
            of("api_address"),
            of("cluster_address"),
            of("active_node"),
            of("version"),
            of("upgrade_version"),
            last_echo(node),
        ]
    };
    show::output(args, &table::with_header(&header, nodes.iter().map(row)), &document(&nodes));
    Ok(())
}

fn nodes(args: &Args, context: &str, path: &str) -> Outcome<Vec<Node>> {
    let reply = Session::open(args)?.request(context, &ApiRequest::get(path))?;
    let nodes = reply.data().and_then(|data| data.get("nodes")).and_then(Value::as_array);
    Ok(nodes.into_iter().flatten().filter_map(Value::as_object).cloned().collect())
}

/// Formats the time of a node's last heartbeat, without fractions of a second.
fn last_echo(node: &Node) -> String {
    let text = text::of_member(node, "last_echo");
    match text.parse::<jiff::Timestamp>() {
        Ok(time) => time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        Err(_) => text,
    }
}

fn document(nodes: &[Node]) -> Document {
    let nodes = nodes.iter().map(|node| Document::ordered(node, &ORDER)).collect();
    Document::Members(vec![("Nodes".to_owned(), Document::List(nodes))])
}
