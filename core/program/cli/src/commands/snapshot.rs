//! `operator snapshot …`: save, restore and inspect all data of a cluster.
//!
//! `operator raft snapshot …` are the names of the same commands in Vault.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _, Seek as _, Write as _},
    path::Path,
};

use ::offline::snapshot_keys::{KmsKey, SnapshotKeys};
use client::{ApiRequest, Method, Reason, Reply, Transfer};
use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs,
    show::{self, Document, table, text::printable},
};

use crate::{
    commands::{copy_choice::CopyChoice, operator::replication::ALLOW_UNSAVED},
    output_file::OutputFile,
    progress::Progress,
    session::Session,
};

mod offline;
mod recover;

/// Maximum number of printed characters of a key ID or a seal name from a snapshot.
const SHOWN_MAX: usize = 512;

pub(super) const COMMANDS: &[Command] = &[
    SAVE,
    RESTORE,
    recover::COMMAND,
    INSPECT,
    Command {
        name: "operator raft snapshot save",
        examples: &[("Save the data:", "strongroom operator raft snapshot save backup.snap")],
        ..SAVE
    },
    Command {
        name: "operator raft snapshot restore",
        examples: &[(
            "Restore a snapshot:",
            "strongroom operator raft snapshot restore backup.snap",
        )],
        ..RESTORE
    },
    Command {
        name: "operator raft snapshot inspect",
        examples: &[("Check a snapshot:", "strongroom operator raft snapshot inspect backup.snap")],
        ..INSPECT
    },
];

const SAVE: Command = Command {
    name: "operator snapshot save",
    summary: "Save a snapshot to a file",
    usage: "[options] FILE",
    about: "Saves all of the cluster's data to a file while it keeps serving requests. The secrets \
            in the file are encrypted. Restoring it requires this cluster's unseal keys or its \
            auto-unseal key.",
    examples: &[("Save the data:", "strongroom operator snapshot save backup.snap")],
    flags: &[],
    globals: Globals::Format,
    arguments: Arguments::Exactly(1),
    run: save,
};

const REJECT_LOSSES: Flag = Flag::boolean(
    "reject-losses",
    "Change nothing if a restore would discard current seal keys, recovery keys, rotated \
     credentials or leases. The keys of secrets engines are not compared. Overrides -allow-unsaved.",
);

const RESTORE: Command = Command {
    name: "operator snapshot restore",
    summary: "Restore a snapshot, replacing all data",
    usage: "[options] FILE",
    about: "Replaces all of the cluster's data with the snapshot's. The server checks the whole \
            file first. It also saves the present data, and prints how to undo the restore. Secrets, \
            tokens and leases that are newer than the snapshot are gone.\n\n\
            Another cluster's snapshot needs -test-copy or -as-original. In a terminal, the command \
            asks instead.",
    examples: &[
        ("Restore a snapshot:", "strongroom operator snapshot restore backup.snap"),
        (
            "Restore a lost cluster's data to a new cluster:",
            "strongroom operator snapshot restore -force -as-original backup.snap",
        ),
        (
            "Restore a backup on a test cluster:",
            "strongroom operator snapshot restore -force -test-copy backup.snap",
        ),
        (
            "Undo a restore without a token, while all servers are stopped:",
            "strongroom operator snapshot restore -config=server.hcl before-restore.snap",
        ),
    ],
    flags: &[&[
        Flag::boolean(
            "force",
            "Accept a snapshot from another cluster. All servers then need that cluster's keys.",
        ),
        Flag::boolean(
            "test-copy",
            "With -force: the restored cluster makes no changes to external systems, and does not \
             resume replication.",
        ),
        Flag::boolean(
            "as-original",
            "This cluster replaces the one that has saved the snapshot, which must be stopped. It \
             rotates that cluster's passwords, and revokes its leases.",
        ),
        ALLOW_UNSAVED,
        REJECT_LOSSES,
        offline::CONFIG,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(1),
    run: restore,
};

const DETAILS: &[Flag] = &[
    Flag::boolean("details", "Also print the number and size of the entries, by key prefix."),
    Flag::number(
        "depth",
        "The number of key segments by which -details groups. The default is 2; 0 prints each key.",
    ),
    Flag::text("filter", "Limit -details to keys with this prefix."),
];

const INSPECT: Command = Command {
    name: "operator snapshot inspect",
    summary: "Check a snapshot and print information about it",
    usage: "[options] FILE",
    about: "Checks that a snapshot is complete and intact, and prints information about it, such \
            as the KMS keys that it needs. This command sends no request.",
    examples: &[("Check a snapshot:", "strongroom operator snapshot inspect backup.snap")],
    flags: &[DETAILS],
    globals: Globals::Format,
    arguments: Arguments::Exactly(1),
    run: inspect,
};

fn save(args: &Args) -> Outcome {
    let failed = |why: String| Failure::Remote(format!("Error taking the snapshot: {why}"));
    let path = Path::new(args.argument(0).trim());
    let output = OutputFile::open(path).map_err(|error| {
        Failure::Local(format!("Cannot write {}: {}", path.display(), pairs::cause(&error)))
    })?;

    let request = ApiRequest::get("sys/storage/raft/snapshot");
    let session = Session::open(args)?;
    let progress = Progress::writing("Saving the snapshot", output.draft());
    let reply =
        session.transfer("Error taking the snapshot", &request, Transfer::Download(output.draft()));
    drop(progress);

    let unwritten =
        |error| failed(format!("cannot write {}: {}", path.display(), pairs::cause(&error)));
    // The error of a download does not show whether the network or the local disk has failed.
    if let Err(Failure::Remote(_)) = reply {
        // If one more byte cannot be written either, the disk is the cause.
        snapshot::NamedFile(output.draft()).write_all(&[0]).map_err(unwritten)?;
    }

    if let Some(warning) = reply?.header_warning() {
        out::warning(&format!("WARNING! {warning}"));
    }

    // The snapshot is checked before it replaces the file at `path`.
    read(output.draft(), |_, _| ()).map_err(|error| failed(error.to_string()))?;
    output.finish().map_err(unwritten)
}

fn restore(args: &Args) -> Outcome {
    if args.flags.has("config") {
        return offline::restore(args);
    }

    let file = open(args, Failure::Remote)?;
    let choice = CopyChoice::of_flags(args)?;
    if choice == Some(CopyChoice::TestCopy) && !args.flags.is("force") {
        return Err(Failure::local(
            "-test-copy needs -force, because it replaces all data of the cluster that gets the \
             request; check that this is the test cluster, and add -force",
        ));
    }

    let failed = |error: client::Error| Failure::request("Error installing the snapshot", &error);
    let reply = match send_restore(args, &file, choice)? {
        // Only the server can tell that the snapshot comes from another cluster.
        Err(error) if error.reason() == Reason::ForeignSnapshot => {
            send_restore(args, &file, Some(CopyChoice::ask(failed(error))?))?
        }
        sent => sent,
    };
    let reply = reply.map_err(failed)?;

    if let Some(warning) = reply.header_warning() {
        out::warning(&format!("WARNING! {warning}"));
    }
    // A server of 0.6.0 ignores the parameter, and says so only after the restore.
    let ignored = reply.headers.get("x-strongroom-ignored-parameters");
    if ignored.and_then(|it| it.to_str().ok()).is_some_and(|it| it.contains("require_choice")) {
        out::warning(
            "WARNING! This server is too old to reject another cluster's snapshot. Unless it is a \
             test copy, it now acts as the original. If this is a drill, stop the server.",
        );
    }
    Ok(())
}

/// Asks the server to restore a snapshot. Without a choice, it rejects that of another cluster.
fn send_restore(
    args: &Args,
    file: &File,
    choice: Option<CopyChoice>,
) -> Outcome<Result<Reply, client::Error>> {
    let (endpoint, parameter) = match (choice, args.flags.is("force")) {
        (Some(CopyChoice::TestCopy), _) => ("snapshot-copy", None),
        (Some(CopyChoice::AsOriginal), true) => ("snapshot-force", Some("as_original")),
        (Some(CopyChoice::AsOriginal), false) => ("snapshot", Some("as_original")),
        (None, true) => ("snapshot-force", Some("require_choice")),
        (None, false) => ("snapshot", None),
    };

    let mut request = ApiRequest::new(Method::POST, format!("sys/storage/raft/{endpoint}"));
    let flags = ["allow-unsaved", "reject-losses"].into_iter().filter(|flag| args.flags.is(flag));
    for name in flags.chain(parameter) {
        request = request.query(name.replace('-', "_"), "true");
    }

    let session = Session::open(args)?;
    let progress = Progress::reading("Restoring the snapshot", file);
    session.reporting(&progress).try_transfer(&request, Transfer::Upload(file))
}

fn inspect(args: &Args) -> Outcome {
    let flags = &args.flags;
    let has_details = flags.boolean("details").unwrap_or(flags.has("depth") || flags.has("filter"));
    let depth = match usize::try_from(flags.number("depth").unwrap_or(2)) {
        Ok(0) => usize::MAX,
        Ok(depth) => depth,
        Err(_) => return Err(Failure::local("-depth must be 0 or more")),
    };

    let filter = flags.text("filter").unwrap_or_default();
    let mut groups = Groups::new();
    let found = read(&open(args, Failure::Local)?, |key, bytes| {
        if has_details && key.starts_with(filter) {
            let name = key.split('/').take(depth).collect::<Vec<_>>().join("/");
            let group = groups.entry(name).or_default();
            group.count += 1;
            group.size += key.len() + bytes;
        }
    });
    let (summary, keys) = found.map_err(Failure::of)?;
    let keys = keys.list(&summary);

    let rows = [
        ("Index", "index", summary.index),
        ("Term", "term", summary.term),
        ("Entries", "entries", summary.entries),
        ("Size", "size", summary.bytes),
    ];
    let mut lines = Vec::from(rows.map(|(title, _, value)| (title, value.to_string())));
    match &keys {
        Ok(keys) => lines.extend(keys.iter().map(|key| ("KMS Key", describe_key(key)))),
        Err(error) => lines.push(("KMS Key", format!("unknown ({})", shown(&error.to_string())))),
    }

    let mut table = table::pairs(&lines);
    let mut members =
        Vec::from(rows.map(|(_, name, value)| (name.to_owned(), Document::Leaf(value.into()))));
    members.push(("kms_keys".to_owned(), Document::Leaf(json!(keys.ok()))));
    if has_details {
        let groups = largest_first(groups);
        table = format!("{table}\n\n{}", details_table(&groups));
        members.push(("keys".to_owned(), details_document(&groups)));
    }

    show::output(args, &table, &Document::Members(members));
    Ok(())
}

fn describe_key(key: &KmsKey) -> String {
    let id = if key.key_id.is_empty() { "unknown" } else { &key.key_id };
    let seal = key.seal.as_deref().map(|name| format!(", seal {}", shown(name)));
    format!("{} ({}{})", shown(id), key.wraps, seal.unwrap_or_default())
}

/// Shortens a text from a snapshot, and escapes what could control a terminal or reorder the line.
fn shown(text: &str) -> String {
    let start: String = text.chars().take(SHOWN_MAX).collect();
    let end = if start.len() < text.len() { "…" } else { "" };
    format!("{}{end}", start.escape_debug())
}

/// The entries whose keys have the same beginning.
#[derive(Default)]
struct Group {
    count: usize,
    /// Bytes of the keys and the values.
    size: usize,
}

/// Groups by the beginning of their keys.
type Groups = BTreeMap<String, Group>;

fn largest_first(groups: Groups) -> Vec<(String, Group)> {
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, group)| std::cmp::Reverse(group.size));
    groups
}

fn details_table(groups: &[(String, Group)]) -> String {
    let rows = groups.iter().map(|(name, group)| {
        vec![printable(name), group.count.to_string(), group.size.to_string()]
    });
    table::with_header(&["Key Name", "Count", "Size"], rows)
}

fn details_document(groups: &[(String, Group)]) -> Document {
    let members = groups
        .iter()
        .map(|(name, group)| json!({"name": name, "count": group.count, "size": group.size}));
    Document::Leaf(members.collect())
}

/// Reads a whole snapshot and checks it. `visit` gets each key and the length of its value.
fn read(
    file: &File,
    mut visit: impl FnMut(&str, usize),
) -> snapshot::Result<(snapshot::Summary, SnapshotKeys)> {
    let _progress = Progress::reading("Checking the snapshot", file);
    let mut keys = SnapshotKeys::default();
    let summary = snapshot::read(file, |key, value| {
        visit(&key, value.len());
        keys.add(&key, &value);
        Ok(())
    })?;
    Ok((summary, keys))
}

/// Opens a snapshot. The content of a pipe goes to a temporary file, because it is read twice.
///
/// A file that is no archive is rejected before it is copied or sent. `rejected` sets the exit code.
pub(super) fn open(args: &Args, rejected: fn(String) -> Failure) -> Outcome<File> {
    let path = args.argument(0).trim();
    let unreadable = |error: io::Error| {
        let reason = pairs::cause(&error);
        Failure::Remote(format!("Error opening snapshot file: open {path}: {reason}"))
    };
    let mut file = File::open(path).map_err(unreadable)?;

    let mut start = Vec::new();
    (&file).take(snapshot::START_BYTES).read_to_end(&mut start).map_err(unreadable)?;
    if !args.prints_requests() {
        snapshot::check_start(&start).map_err(|error| {
            rejected(format!(
                "Error reading {path}: {error}; use an unmodified file from \"operator snapshot save\""
            ))
        })?;
    }

    if file.metadata().map_err(unreadable)?.is_file() {
        file.rewind().map_err(unreadable)?;
        return Ok(file);
    }

    let copy = snapshot::temporary_file().map_err(unreadable)?;
    let mut content = start.as_slice().chain(file);
    io::copy(&mut content, &mut snapshot::NamedFile(&copy)).map_err(unreadable)?;
    Ok(copy)
}
