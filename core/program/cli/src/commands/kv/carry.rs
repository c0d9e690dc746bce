//! `kv copy` and `kv move`.
//!
//! The server does the work, at `sys/kv/copy` and `sys/kv/move`. With `-in-steps`, each request
//! transfers a part of a folder, and the command repeats the request until no secret remains.

use client::{ApiRequest, Reason, Reply, StatusCode, TransportKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, api_path, out,
    show::{self, Document, Format, text::printable},
    warnings,
};

use crate::{
    commands::kv::{
        bulk::{self, AFTER, Position, Work},
        spelling,
    },
    session::Session,
};

const FLAGS: &[Flag] = &[
    Flag::text("mount", "The mount path. Both arguments are then relative to the mount."),
    Flag::boolean("overwrite", "Replace existing secrets. Their history is lost."),
    Flag::boolean("dry-run", "Check everything and list the affected secrets, but change nothing."),
    Flag::boolean(
        "in-steps",
        "Use several commits for a folder that does not fit into one. Each secret is still \
         transferred atomically, and an interrupted command continues when you repeat it.",
    ),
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
    flags: &[FLAGS, AFTER],
    globals: Globals::Format,
    arguments: Arguments::Exactly(2),
    run: |args| run(args, Transfer::Copy),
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
    flags: &[FLAGS, AFTER],
    globals: Globals::Format,
    arguments: Arguments::Exactly(2),
    run: |args| run(args, Transfer::Move),
};

#[derive(Clone, Copy, PartialEq)]
enum Transfer {
    Copy,
    Move,
}

impl Transfer {
    /// Returns the name of the command and of its endpoint.
    const fn verb(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Move => "move",
        }
    }

    const fn past_tense(self) -> &'static str {
        match self {
            Self::Copy => "Copied",
            Self::Move => "Moved",
        }
    }
}

/// The response to one request.
#[derive(Deserialize)]
struct Step {
    secrets: Vec<TransferredSecret>,
    /// Whether the whole transfer fits into one commit.
    atomic: bool,
    remaining: usize,
    /// Name after which the next request continues.
    next: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct TransferredSecret {
    source: String,
    destination: String,
    replaced: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unchanged: bool,
}

fn run(args: &Args, transfer: Transfer) -> Outcome {
    let verb = transfer.verb();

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
    if args.flags.non_empty("mount").is_none() {
        spelling::warn_if_api_path(args.name(0), &session);
        spelling::warn_if_api_path(args.name(1), &session);
    }

    let mut after = args.flags.text("after").unwrap_or_default().to_owned();
    let mut all = Vec::new();
    let mut atomic = false;
    let work = if args.flags.is("dry-run") { Work::Read } else { Work::Write };

    bulk::run(work, || {
        let request = ApiRequest::post(format!("sys/kv/{verb}"), request_body(args, &after)?);
        let reply = session.send(&request)?.and_then(Reply::check);
        let reply = reply.map_err(|error| with_advice(args, transfer, &error))?;
        warnings::print();

        let step: Step = serde_json::from_value(Value::Object(show::data(&reply)))
            .map_err(|error| Failure::Remote(format!("Unexpected response: {error}")))?;
        if args.format == Format::Table {
            step.secrets.iter().for_each(print_secret);
        }

        all.extend(step.secrets);
        atomic = step.atomic;
        after = step.next.unwrap_or_default();
        Ok(Position { done: all.len(), remaining: step.remaining, last: after.clone() })
    })?;

    bulk::warn_if_all_skipped(args, all.len());

    let count = bulk::secrets(all.len());
    let unchanged = all.iter().filter(|secret| secret.unchanged).count();
    if unchanged > 0 {
        out::note(&format!("Already at the destination and unchanged: {unchanged} of {count}."));
    }

    let summary = match (args.flags.is("dry-run"), atomic) {
        (false, _) => format!("Success! {} {count}.", transfer.past_tense()),
        (true, true) => format!("Dry run: would {verb} {count}."),
        (true, false) => format!("Dry run: would {verb} {count}, which needs -in-steps."),
    };
    show::output(args, &summary, &Document::Leaf(json!({ "secrets": all, "atomic": atomic })));
    Ok(())
}

fn request_body(args: &Args, after: &str) -> Outcome<Value> {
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

fn print_secret(secret: &TransferredSecret) {
    let note = match secret {
        TransferredSecret { replaced: true, .. } => " (replaces a secret)",
        TransferredSecret { unchanged: true, .. } => " (already copied)",
        _ => "",
    };
    out::line(&printable(&format!("{} -> {}{note}", secret.source, secret.destination)));
}

/// Returns the error of a request, with advice on how to go on.
fn with_advice(args: &Args, transfer: Transfer, error: &client::Error) -> Failure {
    let is_response_lost =
        matches!(error.transport_kind(), Some(TransportKind::Closed | TransportKind::Other))
            || matches!(
                error.status(),
                Some(StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT)
            );

    let advice = match error.status() {
        Some(StatusCode::PAYLOAD_TOO_LARGE) if !args.flags.is("in-steps") => {
            "\n\nNothing was changed. Use -in-steps for a folder, or -newest for fewer versions."
        }
        _ if error.reason() == Reason::UnsupportedPath => {
            "\n\nThis command needs a Strongroom server. With Vault or OpenBao, use \"kv export\" \
             and \"kv import\", which transfer only the current data."
        }
        _ if is_response_lost && !args.flags.is("dry-run") => {
            "\n\nThe server may have applied this request. Repeat the command to continue."
        }
        _ => "",
    };

    let verb = transfer.verb();
    Failure::Remote(format!("Error: cannot {verb}: {}{advice}", error.to_string().trim_end()))
}
