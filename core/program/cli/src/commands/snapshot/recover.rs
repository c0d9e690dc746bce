//! `operator snapshot recover`: recovers one mount, KV path or policy from a snapshot.

use client::{ApiRequest, Method, Transfer};
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome,
    show::{self, Document, text::printable},
};

use crate::{
    commands::operator::replication::{ALLOW_UNSAVED, REJECT_LOSSES},
    progress::Progress,
    session::Session,
};

const FLAGS: &[Flag] = &[
    Flag::text("mount", "The path of a secrets mount, such as \"pki\"."),
    Flag::text(
        "kv",
        "The path of a KV secret, such as \"secret/app\". A trailing slash means a folder.",
    ),
    Flag::text("policy", "The name of an ACL policy."),
    Flag::boolean("dry-run", "Print what would be recovered, and change nothing."),
    Flag::boolean(
        "overwrite",
        "Replace an existing mount, secret or policy. The server saves a snapshot first, and the \
         command prints how to undo the change.",
    ),
    Flag::boolean(
        "force",
        "Accept a snapshot of this cluster even if no current key can decrypt its checksums.",
    ),
    ALLOW_UNSAVED,
    REJECT_LOSSES,
];

pub(super) const COMMAND: Command = Command {
    name: "operator snapshot recover",
    summary: "Recover one mount, KV path or policy from a snapshot",
    usage: "(-mount=PATH | -kv=PATH | -policy=NAME) [options] FILE",
    about: "Recovers a secrets mount, a KV secret or folder, or a policy from a snapshot of this \
            cluster. All other data stays as it is. The server decrypts the snapshot, so the command \
            needs no keys. Tokens and leases are not recovered.",
    examples: &[
        (
            "Recover a disabled mount:",
            "strongroom operator snapshot recover -mount=pki backup.snap",
        ),
        (
            "List the missing secrets in a folder:",
            "strongroom operator snapshot recover -kv=secret/team/ -dry-run backup.snap",
        ),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Exactly(1),
    run,
};

fn run(args: &Args) -> Outcome {
    let given = ["mount", "kv", "policy"].map(|name| Some((name, args.flags.non_empty(name)?)));
    let mut given = given.into_iter().flatten();
    let (Some((kind, name)), None) = (given.next(), given.next()) else {
        return Err(Failure::local("Give exactly one of -mount, -kv and -policy."));
    };

    let mut request =
        ApiRequest::new(Method::POST, "sys/storage/raft/snapshot-recover").query(kind, name);
    for flag in ["dry-run", "overwrite", "force", "allow-unsaved", "reject-losses"] {
        if args.flags.is(flag) {
            request = request.query(flag.replace('-', "_"), "true");
        }
    }

    let file = super::open(args, Failure::Remote)?;
    let session = Session::open(args)?.without_wrapping();

    let progress = Progress::reading("Recovering from the snapshot", &file);
    let session = session.reporting(&progress);
    let context = "Error recovering from the snapshot";
    let reply = session.transfer(context, &request, Transfer::Upload(&file))?;
    drop(progress);

    let data = show::data(&reply);
    let text = summary(&data, kind, args.flags.is("dry-run"));
    show::output(args, &text, &Document::Leaf(data.into()));
    Ok(())
}

fn summary(data: &Map<String, Value>, kind: &str, is_dry_run: bool) -> String {
    let [recovered, replaced] =
        ["recovered", "replaced"].map(|name| data.get(name).and_then(Value::as_u64).unwrap_or(0));
    let noun = match (kind, recovered) {
        ("kv", 1) => "secret",
        ("kv", _) => "secrets",
        _ => kind,
    };
    let start =
        if is_dry_run { "Nothing was changed. Would recover" } else { "Success! Recovered" };
    let replacing = if replaced > 0 { format!(", replacing {replaced}") } else { String::new() };

    let names = data.get("names").and_then(Value::as_array).into_iter().flatten();
    let mut names: Vec<_> = names.filter_map(Value::as_str).map(printable).collect();
    if let more @ 1.. = recovered.saturating_sub(names.len() as u64) {
        names.push(format!("and {more} more"));
    }
    format!("{start} {recovered} {noun}{replacing}:\n  {}", names.join("\n  "))
}
