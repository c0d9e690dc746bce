//! `kv copy` and `kv move`.

use client::{ApiRequest, Reply, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, api_path, out,
    show::{self, Document, Format, text::printable},
    warnings,
};

use crate::session::Session;

const FLAGS: &[Flag] = &[
    Flag::text("mount", "The mount path. Both arguments are then relative to the mount."),
    Flag::boolean("overwrite", "Replace existing secrets. Their history is lost."),
    Flag::boolean("dry-run", "Check everything and list the affected secrets, but change nothing."),
    Flag::boolean(
        "in-steps",
        "Use several commits for a folder that does not fit into one. Each secret is still \
         transferred atomically.",
    ),
    Flag::text("after", "Resume after this name, as printed by an interrupted run."),
    Flag::number(
        "newest",
        "Transfer only this many of the most recent versions. A move destroys the others.",
    ),
];

pub(super) const COPY: Command = Command {
    name: "kv copy",
    summary: "Copy a secret or folder with its history",
    usage: "[options] SOURCE DESTINATION",
    about: "Copies a secret with all versions and its metadata, within a mount or between mounts. \
            A trailing slash on SOURCE means a folder. Either all secrets are copied, or none.",
    examples: &[
        ("Copy a secret:", "strongroom kv copy secret/app secret/app-test"),
        ("Copy a folder:", "strongroom kv copy secret/prod/ secret/staging/"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Exactly(2),
    run: |args| carry(args, "copy", "Copied"),
};

pub(super) const MOVE: Command = Command {
    name: "kv move",
    summary: "Move a secret or folder with its history",
    usage: "[options] SOURCE DESTINATION",
    about: "Moves a secret with all versions and its metadata, within a mount or between mounts. A \
            trailing slash on SOURCE means a folder. Either all secrets are moved, or none.",
    examples: &[
        ("Rename a secret:", "strongroom kv move secret/app secret/shop"),
        ("Move a secret into a folder:", "strongroom kv move secret/app secret/archive/"),
        ("Preview moving a folder:", "strongroom kv move -dry-run secret/old/ kv/new/"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Exactly(2),
    run: |args| carry(args, "move", "Moved"),
};

/// The response to one request.
#[derive(Deserialize)]
struct Step {
    secrets: Vec<Carried>,
    atomic: bool,
    next: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct Carried {
    source: String,
    destination: String,
    replaced: bool,
}

fn carry(args: &Args, verb: &str, done: &str) -> Outcome {
    // With -mount, an unset shell variable would name the whole mount.
    if args.arguments.iter().any(|path| path.trim().is_empty()) {
        return Err(Failure::local("A path is empty; with -mount, write / for the whole mount"));
    }
    if args.flags.is("output-policy") {
        return Err(Failure::Local(format!(
            "kv {verb} needs rights on each secret that it carries, so -output-policy cannot print \
             them. Use -dry-run to check a token."
        )));
    }
    let session = Session::open(args)?.without_wrapping();
    let mut after = args.flags.text("after").unwrap_or_default().to_owned();
    let mut all = Vec::new();
    let atomic = loop {
        let request = ApiRequest::post(format!("sys/kv/{verb}"), body(args, &after)?);
        let reply = session.send(&request)?.and_then(Reply::check);
        let reply = reply.map_err(|error| failure(args, verb, &error, all.len(), &after))?;
        warnings::print();
        let step: Step = serde_json::from_value(Value::Object(show::data(&reply)))
            .map_err(|error| Failure::Remote(format!("Unexpected response: {error}")))?;
        if args.format == Format::Table {
            step.secrets.iter().for_each(print_secret);
        }
        all.extend(step.secrets);
        match step.next {
            Some(next) => after = next,
            None => break step.atomic,
        }
    };
    let count = format!("{} secret{}", all.len(), if all.len() == 1 { "" } else { "s" });
    let summary = match (args.flags.is("dry-run"), atomic) {
        (false, _) => format!("Success! {done} {count}."),
        (true, true) => format!("Dry run: would {verb} {count}."),
        (true, false) => format!("Dry run: would {verb} {count}, which needs -in-steps."),
    };
    show::output(args, &summary, &Document::Leaf(json!({ "secrets": all, "atomic": atomic })));
    Ok(())
}

fn body(args: &Args, after: &str) -> Outcome<Value> {
    let mount = args.flags.text("mount").unwrap_or_default();
    let path = |index| match api_path::trim(mount) {
        "" => api_path::clean(args.name(index).trim_start()),
        mount => api_path::clean(&format!("{mount}/{}", args.name(index))),
    };
    Ok(json!({
        "source": path(0)?,
        "destination": path(1)?,
        "overwrite": args.flags.is("overwrite"),
        "dry_run": args.flags.is("dry-run"),
        "in_steps": args.flags.is("in-steps"),
        "newest": args.flags.number("newest").unwrap_or(0),
        "after": after,
    }))
}

fn print_secret(secret: &Carried) {
    let note = if secret.replaced { " (replaces a secret)" } else { "" };
    out::line(&printable(&format!("{} -> {}{note}", secret.source, secret.destination)));
}

/// Returns the error of a request, with advice on how to go on. `count` secrets are done.
fn failure(args: &Args, verb: &str, error: &client::Error, count: usize, after: &str) -> Failure {
    let is_too_large = error.status() == Some(StatusCode::PAYLOAD_TOO_LARGE);
    let after = printable(after).replace('\'', r"'\''");
    let advice = match count {
        0 if is_too_large && !args.flags.is("in-steps") => {
            "\n\nNothing was changed. Use -in-steps for a folder, or -newest for fewer versions."
                .to_owned()
        }
        0 => String::new(),
        _ => format!(
            "\n\n{count} secrets are done. To continue, repeat the command with -after='{after}'"
        ),
    };
    Failure::Remote(format!("Error: cannot {verb}: {}{advice}", error.to_string().trim_end()))
}
