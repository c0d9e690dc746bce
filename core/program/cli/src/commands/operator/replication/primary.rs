//! `operator replication enable`, `add` and `remove`: make a primary, and manage its secondaries.

use std::time::Duration;

use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, api_path, durations, out, pasted,
    show::{self, Document},
    stdout::{self, Content},
};

use super::{
    CLUSTER_ADDRESS, Cluster, KIND, YES, chosen_kind, confirm, print_result, report,
    state::{Kind, Mode},
};

const NEW_KIND: Flag =
    Flag::text("kind", "The replication type: dr (disaster recovery, the default) or performance.");

pub(super) const ENABLE: Command = Command {
    name: "operator replication enable",
    summary: "Make the cluster a primary",
    usage: "[options]",
    about: "Makes the cluster a primary without secondaries. \"add\" does this too, if necessary.",
    examples: &[("Enable disaster recovery:", "strongroom operator replication enable")],
    flags: &[&[NEW_KIND, CLUSTER_ADDRESS]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: enable,
};

pub(super) const ADD: Command = Command {
    name: "operator replication add",
    summary: "Create the activation token for a new secondary",
    usage: "[options] ID",
    about: "Makes the cluster a primary if it has no role yet, and prints an activation token for \
            the secondary with this ID. One cluster can join with it, within 30 minutes. Anyone \
            with the token can get all data, so the command needs sudo.",
    examples: &[
        ("Add a DR secondary:", "strongroom operator replication add east"),
        (
            "Add a performance secondary and exclude one mount:",
            "strongroom operator replication add -kind=performance -deny=payroll/ south",
        ),
        ("Print only the token:", "strongroom operator replication add -field=token east"),
    ],
    flags: &[&[
        NEW_KIND,
        CLUSTER_ADDRESS,
        Flag::duration("ttl", "The activation token's TTL. The default is 30 minutes."),
        Flag::list(
            "allow",
            "Replicate only these mounts and namespaces to a performance secondary.",
        ),
        Flag::list(
            "deny",
            "Do not replicate these mounts and namespaces to a performance secondary.",
        ),
        Flag::boolean(
            "relay",
            "Let a DR secondary relay the requests of its clients, as after \"operator move\".",
        ),
    ]],
    globals: Globals::Field,
    arguments: Arguments::Exactly(1),
    run: add,
};

pub(super) const REMOVE: Command = Command {
    name: "operator replication remove",
    summary: "Revoke a secondary",
    usage: "[options] ID",
    about: "Permanently disconnects a secondary, and revokes its activation token. The secondary \
            keeps the data that it has received. If it relays requests, the command prompts for \
            confirmation.",
    examples: &[("Remove a secondary:", "strongroom operator replication remove east")],
    flags: &[&[KIND, YES]],
    globals: Globals::Http,
    arguments: Arguments::Exactly(1),
    run: remove,
};

fn enable(args: &Args) -> Outcome {
    let kind = chosen_kind(args)?.unwrap_or(Kind::Dr);
    let cluster = Cluster::open(args)?;
    make_primary(args, &cluster, kind)?;
    let text = format!(
        "Success! This cluster is a {} primary. Add a secondary with:\n\n    \
         strongroom operator replication add -kind={} ID",
        kind.word(),
        kind.name()
    );
    // Without a waiting time, `wait` reads the new state once.
    print_result(args, &text, &cluster.wait(kind, Duration::ZERO, |_| true)?);
    Ok(())
}

fn make_primary(args: &Args, cluster: &Cluster, kind: Kind) -> Outcome {
    let body = json!({ "primary_cluster_addr": args.flags.text("primary-cluster-addr") });
    cluster.change("Error enabling replication", kind, "primary/enable", body).map(drop)
}

fn add(args: &Args) -> Outcome {
    let kind = chosen_kind(args)?.unwrap_or(Kind::Dr);
    let id = pasted::clean(args.argument(0));
    let filter = filter(args, kind)?;
    if args.field().is_some_and(|name| !["id", "kind", "token", "ttl"].contains(&name)) {
        return Err(Failure::local("-field must be id, kind, token or ttl"));
    }

    stdout::check(args, Content::Secret)?;
    let cluster = Cluster::open(args)?;
    let is_new = cluster.before.of(kind).mode == Mode::Disabled;

    if is_new || filter.is_some() {
        let command = "operator replication add with a filter, or without replication enabled,";
        cluster.session.refuse_printing(command)?;
    }

    if is_new {
        make_primary(args, &cluster, kind)?;
    } else if args.flags.has("primary-cluster-addr") {
        return Err(Failure::local(
            "-primary-cluster-addr works only while replication is disabled. Remove the flag.",
        ));
    }

    let issued = issue_token(args, &cluster, kind, id, filter);
    // If no token was issued, for example for an invalid ID, replication is disabled again. The
    // warning appears only if the cluster keeps its new role.
    if is_new && (issued.is_ok() || cluster.change("", kind, "primary/disable", json!({})).is_err())
    {
        out::warning(&format!("This cluster is a {} primary now.", kind.word()));
    }
    let Activation { token, ttl } = issued?;

    let result = json!({ "id": id, "kind": kind.name(), "token": token, "ttl": ttl });
    if let Some(name) = args.field() {
        return show::field(args, &result, name);
    }

    let text = format!(
        "Activation Token: {token}\n\n\
         The token works once, within {}. Whoever has it can get all data.\n\
         On the cluster that becomes the {} secondary {id:?}, run this and paste the token:\n\n    \
         strongroom operator replication join",
        durations::human(ttl),
        kind.word()
    );
    show::output(args, &text, &Document::Leaf(result));
    Ok(())
}

/// An activation token, and its lifetime in seconds.
struct Activation {
    token: String,
    ttl: i64,
}

/// Adds a secondary with its filter.
fn issue_token(
    args: &Args,
    cluster: &Cluster,
    kind: Kind,
    id: &str,
    filter: Option<Value>,
) -> Outcome<Activation> {
    let ttl = args.flags.ttl("ttl");
    // A policy may allow only the parameters that Vault knows.
    let body = if args.flags.is("relay") {
        json!({ "id": id, "ttl": ttl, "relay": true })
    } else {
        json!({ "id": id, "ttl": ttl })
    };
    let reply =
        cluster.change("Error adding the secondary", kind, "primary/secondary-token", body)?;

    let field = |name: &str| reply.member("wrap_info").and_then(|info| info.get(name));
    let token = field("token").and_then(Value::as_str);
    let token =
        token.ok_or_else(|| Failure::remote("The response contains no activation token"))?;

    // Nobody can join before the filter exists, because nobody has seen the token.
    if let Some(filter) = filter {
        set_filter(cluster, id, filter)?;
    }

    let ttl = field("ttl").and_then(Value::as_i64).unwrap_or_default();
    Ok(Activation { token: token.to_owned(), ttl })
}

/// Returns the body of the request that stores the filter of `-allow` or `-deny`.
fn filter(args: &Args, kind: Kind) -> Outcome<Option<Value>> {
    let mode = match (args.flags.has("allow"), args.flags.has("deny")) {
        (false, false) => return Ok(None),
        (true, true) => return Err(Failure::local("Give either -allow or -deny, not both")),
        (true, false) => "allow",
        (false, true) => "deny",
    };
    if kind == Kind::Dr {
        return Err(Failure::Local(format!(
            "-{mode} needs -kind=performance. A DR secondary gets all data."
        )));
    }
    let paths = args.flags.list(mode).into_iter().map(|path| format!("{}/", api_path::trim(path)));
    let paths: Vec<String> = paths.collect();
    if paths.is_empty() {
        return Err(Failure::Local(format!("-{mode} is empty. Give at least one path.")));
    }
    Ok(Some(json!({ "mode": mode, "paths": paths })))
}

/// Stores the filter of a new secondary. Revokes the secondary if that fails.
fn set_filter(cluster: &Cluster, id: &str, filter: Value) -> Outcome {
    let path = format!("primary/paths-filter/{id}");
    let stored = cluster.change("Error storing the filter", Kind::Performance, &path, filter);
    if stored.is_err() && revoke(cluster, Kind::Performance, id).is_err() {
        out::warning(&format!("WARNING! {id:?} was added, but cannot join. Remove it."));
    }
    stored.map(drop)
}

fn remove(args: &Args) -> Outcome {
    let cluster = Cluster::open(args)?;
    let id = pasted::clean(args.argument(0));
    let lack = format!("has no secondary {id:?}");
    let kind = cluster.kind(args, &lack, |state| state.has_secondary(id))?;
    if let Some(warning) = cluster.before.of(kind).secondary(id).and_then(report::relay_warning) {
        confirm(args, &warning)?;
    }

    revoke(&cluster, kind, id)?;
    out::line(&format!(
        "Success! Removed the {} secondary {id:?}. It keeps its data until you delete its storage.",
        kind.word()
    ));
    Ok(())
}

fn revoke(cluster: &Cluster, kind: Kind, id: &str) -> Outcome {
    let body = json!({ "id": id });
    cluster.change("Error removing the secondary", kind, "primary/revoke-secondary", body).map(drop)
}
