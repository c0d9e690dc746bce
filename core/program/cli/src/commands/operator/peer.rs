//! `operator peer …`: creates, lists and revokes the join tokens with which new nodes join. The API
//! calls a join token a *peer credential*.

use client::ApiRequest;
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pasted,
    show::{self, Format, table, text},
    stdout::{self, Content},
};

use crate::session::Session;

const CREDENTIALS: &str = "sys/peers/credentials";
const NODES: &str = "sys/peers/nodes";

/// A table of `operator peer list`.
struct Listing {
    path: &'static str,
    header: [&'static str; 5],
    /// The fields for the columns after the first, which has the name.
    fields: [&'static str; 4],
}

const NODE_LISTING: Listing = Listing {
    path: NODES,
    header: ["Node", "API Address", "Witness", "Certificate Expires", "Node Name"],
    fields: ["api_addr", "witness", "certificate_expire_time", "node_name"],
};
const CREDENTIAL_LISTING: Listing = Listing {
    path: CREDENTIALS,
    header: ["ID", "State", "Expires", "Node", "Node Name"],
    fields: ["state", "expire_time", "node_id", "node_name"],
};

pub(super) const CREATE: Command = Command {
    name: "operator peer create",
    summary: "Create a join token for a new node",
    usage: "[options]",
    about: "Prints a join token: a string that contains the cluster's addresses and a secret. One \
            machine can join the cluster with it, within 15 minutes. It contains no seal keys.",
    examples: &[
        ("Print only the join token:", "strongroom operator peer create -field=peer_credential"),
        ("Use it on the new machine:", "strongroom operator setup -join=JOIN_TOKEN"),
    ],
    flags: &[&[
        Flag::duration("ttl", "The join token's TTL. The default and the maximum are 15 minutes."),
        Flag::list(
            "join-address",
            "An address at which the new node reaches the cluster, such as a load balancer. The \
             default is the addresses of the nodes.",
        ),
        Flag::text(
            "node-id",
            "The only node that may use the join token. It may already belong to the cluster.",
        ),
    ]],
    globals: Globals::Field,
    arguments: Arguments::Exactly(0),
    run: create,
};

pub(super) const LIST: Command = Command {
    name: "operator peer list",
    summary: "List the join tokens",
    usage: "[options]",
    about: "Prints the newest join tokens with their state, and the node that used each. Their \
            secrets cannot be printed again.",
    examples: &[
        ("List the join tokens:", "strongroom operator peer list"),
        ("List the enrolled nodes and their certificates:", "strongroom operator peer list -nodes"),
    ],
    flags: &[&[Flag::boolean("nodes", "List the enrolled nodes instead.")]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: list,
};

pub(super) const REVOKE: Command = Command {
    name: "operator peer revoke",
    summary: "Revoke a join token",
    usage: "[options] ID",
    about: "Revokes a join token, given its ID or the full token. A node that has used it but has \
            not joined yet can no longer join.",
    examples: &[
        ("Revoke a join token:", "strongroom operator peer revoke 5f0c2a9e7b31d846"),
        (
            "Stop renewing the certificate of a node:",
            "strongroom operator peer revoke -node node-3",
        ),
    ],
    flags: &[&[Flag::boolean(
        "node",
        "Treat ID as an enrolled node, and stop issuing certificates to it.",
    )]],
    globals: Globals::Http,
    arguments: Arguments::Exactly(1),
    run: revoke,
};

fn create(args: &Args) -> Outcome {
    let addresses = args.flags.list("join-address").into_iter().map(pasted::clean).map(url);
    let body = json!({
        "ttl": args.flags.ttl("ttl"),
        "addresses": addresses.collect::<Vec<_>>(),
        "node_id": args.flags.text("node-id"),
    });

    stdout::check(args, Content::Secret)?;
    let request = ApiRequest::put(CREDENTIALS, body);
    show::reply(args, &Session::open(args)?.request("Error creating a join token", &request)?)
}

/// Returns an address with a scheme. The default is HTTPS.
fn url(address: &str) -> String {
    if address.contains("://") { address.to_owned() } else { format!("https://{address}") }
}

fn list(args: &Args) -> Outcome {
    let listing = if args.flags.is("nodes") { NODE_LISTING } else { CREDENTIAL_LISTING };

    let session = Session::open(args)?.without_wrapping();
    let reply = session.request("Error listing the peers", &ApiRequest::list(listing.path))?;
    if args.format != Format::Table {
        return show::reply(args, &reply);
    }

    let data = reply.data();
    let names = data.and_then(|data| data.get("keys")?.as_array());
    let rows = names.into_iter().flatten().map(|name| row(&listing, data, name));
    out::line(&table::with_header(&listing.header, rows));
    Ok(())
}

fn row(listing: &Listing, data: Option<&Value>, name: &Value) -> Vec<String> {
    let name = text::of(name);
    let info = data.and_then(|data| data.get("key_info")?.get(&name));
    let cell = |field| info.and_then(|info| info.get(field)).map(cell).unwrap_or_default();
    std::iter::once(name).chain(listing.fields.map(cell)).collect()
}

/// Formats a value for the table. Times lose their fraction of a second.
fn cell(value: &Value) -> String {
    match value.as_str().and_then(|text| text.parse::<jiff::Timestamp>().ok()) {
        Some(time) => format!("{time:.0}"),
        None if value.is_null() => String::new(),
        None => text::of(value),
    }
}

fn revoke(args: &Args) -> Outcome {
    let given = pasted::clean(args.argument(0));
    // The argument is a whole join token, the ID of one, or with `-node` the ID of a node.
    let (path, what, id) = match server::peer::Credential::parse(given) {
        Ok(credential) => (CREDENTIALS, "join token", credential.id()),
        // A damaged join token may still contain its secret. It must not become an ID in the path
        // of a request, because paths are logged.
        Err(error @ server::peer::CredentialError::Damaged) => {
            return Err(Failure::Local(error.to_string()));
        }
        Err(_) if args.flags.is("node") => (NODES, "enrollment of the node", given.to_owned()),
        Err(_) => (CREDENTIALS, "join token", given.to_owned()),
    };

    let request = ApiRequest::delete(format!("{path}/{id}"));
    Session::open(args)?.request(&format!("Error revoking the {what}"), &request)?;

    out::line(&format!("Success! Revoked the {what}: {id}"));
    Ok(())
}
