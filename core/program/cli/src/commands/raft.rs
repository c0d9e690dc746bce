//! `operator raft …`: commands for a cluster whose nodes store the data themselves.

mod autopilot;
mod take_over;

use client::ApiRequest;
use serde_json::{Map, Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs,
    show::{self, Document, Format, Secret, table, text},
};

use crate::{
    commands::operator::replication::{self, DR_TOKEN},
    session::Session,
};

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "operator raft join",
        summary: "Join a node to a Raft cluster",
        usage: "[options] [ADDRESS]",
        about: "Joins an empty server to a cluster. Send this command to the new server. ADDRESS \
                is the API address of any node of the cluster, or a hostname that resolves to the \
                addresses of its nodes.\n\n\
                Unless it uses auto-unseal, the new server must then be unsealed with the \
                cluster's keys. It becomes a voter once it has caught up.\n\n\
                If Raft is only the HA lock (ha_storage), unseal the new server first, and give no \
                ADDRESS.",
        examples: &[
            ("Join node-1's cluster:", "strongroom operator raft join https://node-1:8200"),
            (
                "Trust a private CA:",
                "strongroom operator raft join -leader-ca-cert=@ca.pem https://node-1:8200",
            ),
        ],
        flags: &[JOIN],
        globals: Globals::Format,
        arguments: Arguments::Between(0, 1),
        run: join,
    },
    Command {
        name: "operator raft list-peers",
        summary: "List the Raft peers",
        usage: "[options]",
        about: "Prints the members of the Raft cluster, including unreachable ones.",
        examples: &[("List the members:", "strongroom operator raft list-peers")],
        flags: &[&[DR_TOKEN]],
        globals: Globals::Format,
        arguments: Arguments::Exactly(0),
        run: list_peers,
    },
    Command {
        name: "operator raft remove-peer",
        summary: "Remove a member from the cluster",
        usage: "[options] ID",
        about: "Removes a member from the cluster, for example because its machine is lost. To \
                return, it must rejoin with no data.",
        examples: &[("Remove node-3:", "strongroom operator raft remove-peer node-3")],
        flags: &[&[DR_TOKEN]],
        globals: Globals::Format,
        arguments: Arguments::Exactly(1),
        run: remove_peer,
    },
    Command {
        name: "operator raft promote",
        summary: "Promote a member to voter",
        usage: "[options] ID",
        about: "Promotes a member that joined with -non-voter or was demoted. Other members become \
                voters automatically.",
        examples: &[("Promote node-3:", "strongroom operator raft promote node-3")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: promote,
    },
    Command {
        name: "operator raft demote",
        summary: "Demote a member to non-voter",
        usage: "[options] ID",
        about: "Demotes a member to non-voter. The member keeps the data, and receives all \
                changes.",
        examples: &[("Demote node-3:", "strongroom operator raft demote node-3")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: demote,
    },
    take_over::COMMAND,
    autopilot::STATE,
    autopilot::GET_CONFIG,
    autopilot::SET_CONFIG,
];

const JOIN: &[Flag] = &[
    Flag::text("auto-join-scheme", "With a hostname: https or http. The default is https."),
    Flag::number("auto-join-port", "With a hostname: the API port. The default is 8200."),
    Flag::text(
        "leader-ca-cert",
        "The CA certificate of the cluster's API, in PEM. @ca.pem reads a file.",
    ),
    Flag::text(
        "leader-client-cert",
        "The client certificate that the new server presents to the cluster, in PEM or as @file.",
    ),
    Flag::text("leader-client-key", "The private key of this certificate, in PEM or as @file."),
    Flag::boolean("retry", "Keep retrying until the join succeeds."),
    Flag::boolean("non-voter", "Join as a permanent non-voter."),
];

/// Opens the session of a command that also works on a DR secondary, with `-dr-token`.
fn session(args: &Args) -> Outcome<Session> {
    match args.flags.non_empty("dr-token") {
        Some(_) => replication::session(args),
        None => Session::open(args),
    }
}

fn join(args: &Args) -> Outcome {
    let member = |flag: &str| flag.replace('-', "_");
    let mut body = Map::new();
    for flag in ["retry", "non-voter"] {
        body.insert(member(flag), args.flags.is(flag).into());
    }

    let texts = [
        "auto-join-scheme",
        "auto-join-port",
        "leader-ca-cert",
        "leader-client-cert",
        "leader-client-key",
    ];
    for flag in texts {
        if let Some(value) = args.flags.text(flag) {
            let value = pairs::read_value(value)
                .map_err(|error| Failure::Local(format!("invalid value for -{flag}: {error}")))?;
            body.insert(member(flag), value.into());
        }
    }

    let target = args.argument(0).trim();
    if !target.is_empty() {
        // `host:port` also counts as a URL, so that the server can explain that it lacks a scheme.
        let is_url = target.contains("://") || (target.contains(':') && !target.contains('='));
        let kind = if is_url { "leader_api_addr" } else { "auto_join" };
        body.insert(kind.to_owned(), target.into());
    }

    let request = ApiRequest::post("sys/storage/raft/join", Value::Object(body));
    let context = "Error joining the node to the Raft cluster";
    let reply = Session::open(args)?.request(context, &request)?;
    let joined = reply.member("joined").cloned().unwrap_or_default();
    let table = table::pairs(&[("Joined", text::of(&joined))]);
    show::output(args, &table, &Document::Leaf(json!({ "joined": joined })));
    Ok(())
}

fn list_peers(args: &Args) -> Outcome {
    let request = ApiRequest::get("sys/storage/raft/configuration");
    let context = "Error reading the raft cluster configuration";
    let reply = session(args)?.request(context, &request)?;
    if args.format != Format::Table {
        let Some(secret) = Secret::of(&reply) else { return Ok(()) };
        return show::secret(args, &secret);
    }

    let servers = reply.data().and_then(|data| data.get("config")?.get("servers")?.as_array());
    let header = ["Node", "Address", "State", "Voter"];
    out::line(&table::with_header(&header, servers.into_iter().flatten().map(peer_row)));
    Ok(())
}

fn peer_row(server: &Value) -> Vec<String> {
    let of = |name: &str| server.get(name).map(text::of).unwrap_or_default();
    let state = match (of("leader").as_str(), of("witness").as_str()) {
        ("true", _) => "leader",
        (_, "true") => "witness",
        _ => "follower",
    };
    vec![of("node_id"), of("address"), state.to_owned(), of("voter")]
}

fn remove_peer(args: &Args) -> Outcome {
    // As in Vault, an unknown ID is not an error. The server warns about it.
    change(args, "remove-peer", "Error removing the peer from raft cluster")?;
    out::line("Peer removed successfully!");
    Ok(())
}

fn promote(args: &Args) -> Outcome {
    change(args, "promote", "Error promoting server")?;
    out::line("Server promoted successfully!");
    Ok(())
}

fn demote(args: &Args) -> Outcome {
    change(args, "demote", "Error demoting server")?;
    out::line("Server demoted successfully!");
    Ok(())
}

/// Sends a request about the member that the argument names.
fn change(args: &Args, endpoint: &str, context: &str) -> Outcome {
    let body = json!({ "server_id": args.name(0) });
    let request = ApiRequest::put(format!("sys/storage/raft/{endpoint}"), body);
    session(args)?.request(context, &request).map(drop)
}
