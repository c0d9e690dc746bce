//! `lease …`: looks up, renews and revokes leases.

mod prefix;

use client::{ApiRequest, StatusCode};
use serde_json::{Map, Value, json};
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, durations, out, show};

use crate::session::Session;

const INCREMENT: &[Flag] = &[Flag::duration(
    "increment",
    "The requested lease TTL, counted from now. The server may grant less.",
)
.with_aliases(&["i"])];
const REVOKE: &[Flag] = &[
    Flag::boolean(
        "force",
        "Delete the leases even if their secrets cannot be revoked. Requires -prefix.",
    )
    .with_aliases(&["f"]),
    Flag::boolean("prefix", "Revoke all leases whose IDs begin with the argument."),
    Flag::boolean("sync", "Wait until the leases are revoked."),
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "lease lookup",
        summary: "Look up a lease",
        usage: "[options] LEASE_ID",
        about: "Prints when a lease was issued and when it expires.",
        examples: &[("Look up a lease:", "strongroom lease lookup database/creds/app/2f6a614c")],
        flags: &[],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: lookup,
    },
    Command {
        name: "lease renew",
        summary: "Renew a lease",
        usage: "[options] LEASE_ID",
        about: "Extends the time until a lease expires. The server may grant less than requested.",
        examples: &[(
            "Extend it to an hour from now:",
            "strongroom lease renew -increment=1h database/creds/app/2f6a614c",
        )],
        flags: &[INCREMENT],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: renew,
    },
    Command {
        name: "lease revoke",
        summary: "Revoke a lease, or all leases with a prefix",
        usage: "[options] ID",
        about: "Revokes a lease and its secret, and exits with 2 if there is no such lease. With \
                -prefix, revokes all leases whose IDs begin with the argument.",
        examples: &[
            ("Revoke a lease:", "strongroom lease revoke database/creds/app/2f6a614c"),
            ("Revoke all leases of a role:", "strongroom lease revoke -prefix database/creds/app"),
        ],
        flags: &[REVOKE],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: revoke,
    },
];

fn lookup(args: &Args) -> Outcome {
    let id = args.argument(0).trim();
    let request = ApiRequest::put("sys/leases/lookup", json!({ "lease_id": id }));
    let reply =
        Session::open(args)?.request(&format!("error looking up lease id {id}"), &request)?;
    show::properties(args, &reply)
}

fn renew(args: &Args) -> Outcome {
    let id = args.argument(0).trim();
    let mut body = Map::from_iter([("lease_id".to_owned(), Value::from(id))]);
    if let Some(seconds) = args.flags.text("increment").and_then(durations::parse) {
        body.insert("increment".to_owned(), Value::from(seconds));
    }

    let request = ApiRequest::put("sys/leases/renew", Value::Object(body));
    let reply = Session::open(args)?.request(&format!("Error renewing {id}"), &request)?;
    show::reply(args, &reply)
}

fn revoke(args: &Args) -> Outcome {
    let force = args.flags.is("force");
    let prefix = args.flags.is("prefix");
    let sync = args.flags.is("sync");
    // An ID ends in random letters, so it can be trimmed. A prefix can end in a space that belongs
    // to a name.
    let id = if prefix { args.name(0).trim_start() } else { args.argument(0).trim() };
    if force && !prefix {
        return Err(Failure::local("Specifying -force requires also specifying -prefix"));
    }

    if force {
        out::warning(
            "Warning! The server deletes these leases even if it cannot revoke their secrets:\nsuch \
             secrets remain valid in the external system.",
        );
    }

    let path = id.trim_end_matches('/');
    let session = Session::open(args)?;
    let success = if force {
        let context = format!("Error force revoking leases with prefix {id}");
        let request = ApiRequest::put(format!("sys/leases/revoke-force/{path}"), json!({}));
        prefix::revoke(&session, &context, &request, path)?;
        format!("Success! Force revoked any leases with prefix: {id}")
    } else if prefix {
        let context = format!("Error revoking leases with prefix {id}");
        let request =
            ApiRequest::put(format!("sys/leases/revoke-prefix/{path}"), json!({ "sync": sync }));
        prefix::revoke(&session, &context, &request, path)?;
        format!("Success! Revoked any leases with prefix: {id}")
    } else {
        revoke_one(&session, id, sync)?;
        format!("Success! Revoked lease: {id}")
    };

    let is_done = force || sync;
    out::line(if is_done { &success } else { "All revocation operations queued successfully!" });
    Ok(())
}

/// Revokes one lease. With `sync`, the server responds only after the revocation.
fn revoke_one(session: &Session, id: &str, sync: bool) -> Outcome {
    let request = ApiRequest::put("sys/leases/revoke", json!({ "lease_id": id, "sync": sync }));
    let mut reply = session.send(&request)?.and_then(client::Reply::check);

    // Vault's CLI puts the lease ID into the path. A policy that was written for it allows only
    // that form, so try it after a denial.
    if reply.as_ref().is_err_and(|error| error.status() == Some(StatusCode::FORBIDDEN)) {
        let path = id.trim_end_matches('/');
        let request = ApiRequest::put(format!("sys/leases/revoke/{path}"), json!({ "sync": sync }));
        reply = session.send(&request)?.and_then(client::Reply::check);
    }

    let context = format!("Error revoking lease {id}");
    if reply.map_err(|error| Failure::request(&context, &error))?.is_unmatched() {
        return Err(Failure::Remote(format!("{context}: no lease matched")));
    }
    Ok(())
}
