//! `kv import`: writes a secret or a folder from a JSON or `.env` file.

use client::{ApiRequest, Reason, Reply, StatusCode};
use serde_json::Value;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs, show::text::printable,
};

use crate::{
    commands::kv::{
        MOUNT, SecretPath,
        bulk::{self, AFTER, Work},
        dotenv,
        export::{data_of, read_failure},
        files::{Data, FileType, TYPE, Variables, other_format, parse_json},
        write::{write_body, write_context},
    },
    session::Session,
};

const FLAGS: &[Flag] = &[
    Flag::boolean("overwrite", "Replace the data of existing secrets."),
    Flag::boolean(
        "merge",
        "Merge the file's keys into existing secrets, keeping their other keys.",
    ),
    Flag::boolean("dry-run", "Print the names of the keys that would change, but write nothing."),
];

pub(super) const IMPORT: Command = Command {
    name: "kv import",
    summary: "Import a secret or folder from a JSON or .env file",
    usage: "[options] PATH FILE",
    about: "Writes a secret from a file, or from standard input if the file is -. A trailing slash \
            on PATH means a folder: the file is then a JSON object with a secret for each path. An \
            existing secret with different data requires -merge or -overwrite.",
    examples: &[
        ("Import a .env file:", "strongroom kv import secret/app .env"),
        (
            "See what a file would change:",
            "strongroom kv import -merge -dry-run secret/app app.json",
        ),
        ("Import a folder:", "strongroom kv import secret/team/ team.json"),
    ],
    flags: &[MOUNT, TYPE, FLAGS, AFTER],
    globals: Globals::Http,
    arguments: Arguments::Exactly(2),
    run: import,
};

/// A secret from the file, with its destination.
struct Secret {
    path: SecretPath,
    data: Data,
}

/// The planned import of one secret.
struct Plan {
    path: SecretPath,
    /// The data to write, or `None` if the secret has this data already.
    data: Option<Data>,
    /// The version that the secret must still have at the write (check-and-set).
    cas: Option<Value>,
    /// The changes, without values.
    summary: String,
}

fn import(args: &Args) -> Outcome {
    if args.flags.is("merge") && args.flags.is("overwrite") {
        return Err(Failure::local("Give either -merge or -overwrite"));
    }

    let data = read_file(args, args.argument(1))?;
    let session = Session::open(args)?.without_wrapping().with_remedy(remedy);
    let path = SecretPath::find(args, &session)?;
    let after = args.flags.text("after").unwrap_or_default();
    let secrets = if path.is_folder(args) {
        session.refuse_printing("kv import of a folder")?;
        split_into_secrets(&path, data, after)?
    } else if after.is_empty() {
        warn_of_folder_export(&path, &data);
        vec![(String::new(), Secret { path, data })]
    } else {
        return Err(Failure::local("-after needs a folder; add a slash to the end of the path"));
    };
    bulk::warn_if_all_skipped(args, secrets.len());

    // All secrets are compared first, so that an existing secret stops the import before any write.
    let plans = bulk::each(Work::Read, secrets, |secret| plan(args, &session, secret))?;
    let count = bulk::secrets(plans.iter().filter(|(_, plan)| plan.data.is_some()).count());

    let is_dry = args.flags.is("dry-run");
    let work = if is_dry { Work::Read } else { Work::Write };
    bulk::each(work, plans, |Plan { path, data, cas, summary }| {
        if !is_dry && let Some(data) = data {
            let body = if path.versioned { write_body(data, cas) } else { Value::Object(data) };
            let api = path.api("data");
            session.request(&write_context(&printable(&api)), &ApiRequest::put(&api, body))?;
        }
        out::line(&format!("{}: {summary}", path.shown()));
        Ok(())
    })?;

    out::line(&if is_dry {
        format!("Dry run: would write {count}.")
    } else {
        format!("Success! Wrote {count}.")
    });
    Ok(())
}

fn remedy(error: &client::Error) -> Option<&'static str> {
    (error.reason() == Reason::CasMismatch).then_some(
        "\n\nThe secret has just changed, or it exists and the token may not read it. Use \
         -overwrite to replace it, or -after with its name in the file to continue after it.",
    )
}

/// Warns if the data for one secret has the form of a folder export.
fn warn_of_folder_export(path: &SecretPath, data: &Data) {
    if !data.is_empty() && data.values().all(Value::is_object) {
        out::warning(&format!(
            "WARNING! The file looks like a folder export, but becomes one secret with nested \
             values. To get a secret for each key, import it to {}/ with the final slash.",
            path.shown()
        ));
    }
}

/// Reads and parses the file, and warns of content that the user may not have meant.
fn read_file(args: &Args, file: &str) -> Outcome<Data> {
    // Other commands name a file as `@file`.
    let file = file.strip_prefix('@').unwrap_or(file);
    let given = FileType::given(args, file)?;
    let text = if file == "-" { pairs::read_stdin() } else { pairs::read_file(file) };
    let text = text.map_err(|cause| Failure::Local(format!("Error importing: {cause}")))?;
    let source = if file == "-" { "standard input" } else { file };
    let invalid = |cause: String| Failure::Local(format!("Error importing {source}: {cause}"));

    let parsed = match given.unwrap_or_else(|| FileType::of(&text)) {
        FileType::Json => parse_json(&text),
        FileType::Env => dotenv::parse(&text),
    };
    let Variables { data, warnings } = parsed.map_err(|cause| match other_format(&text) {
        Some(advice) => invalid(format!("{cause}\n\n{advice}")),
        None => invalid(cause),
    })?;

    for warning in warnings {
        out::warning(&format!("WARNING! {source}, {warning}."));
    }
    if ["request_id", "lease_id", "data"].iter().all(|key| data.contains_key(*key)) {
        out::warning(
            "WARNING! The file looks like a whole API response. \"kv export\" writes only the secret.",
        );
    }
    // `{}` is deliberate, but a file without variables is usually the result of a failed command.
    if data.is_empty() && FileType::of(&text) == FileType::Env {
        return Err(invalid("the file has no variables".to_owned()));
    }
    Ok(data)
}

/// Splits the content of a file into the secrets of a folder. Returns those that follow the name
/// `after`, sorted by name.
fn split_into_secrets(
    folder: &SecretPath,
    all: Data,
    after: &str,
) -> Outcome<Vec<(String, Secret)>> {
    let mut secrets = Vec::new();
    for (name, value) in all {
        if name.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
            return Err(Failure::Local(format!(
                "The path {name:?} in the file has an empty or relative segment"
            )));
        }
        let Value::Object(data) = value else {
            return Err(Failure::Local(format!(
                "{} is a folder, so {name:?} in the file must be a JSON object; to import one \
                 secret, give its path without a slash at the end",
                folder.shown()
            )));
        };

        let path = folder.join(&name);
        secrets.push((name, Secret { path, data }));
    }

    secrets.retain(|(name, _)| name.as_str() > after);
    secrets.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(secrets)
}

/// Compares the data with the stored secret, and decides what to write. Fails if the secret exists
/// with other data, unless `-merge` or `-overwrite` is given.
fn plan(args: &Args, session: &Session, secret: Secret) -> Outcome<Plan> {
    let Secret { path, mut data } = secret;
    let merges = args.flags.is("merge");
    let overwrites = args.flags.is("overwrite");

    let reply = session.send_preparatory(&ApiRequest::get(path.api("data"))).and_then(Reply::found);
    let (reply, was_readable) = match reply {
        Ok(reply) => (reply, true),
        // A token that may only write can still import. Check-and-set protects an existing secret.
        Err(error)
            if error.status() == Some(StatusCode::FORBIDDEN)
                && !merges
                && (overwrites || path.versioned) =>
        {
            (None, false)
        }
        Err(error) => return Err(read_failure(&path, &error)),
    };

    let before = data_of(&path, reply.as_ref());
    if merges && let Some(before) = &before {
        for (key, value) in before {
            data.entry(key).or_insert_with(|| value.clone());
        }
    }

    let summary = match &before {
        Some(before) if *before == data => {
            return Ok(Plan { path, data: None, cas: None, summary: "unchanged".to_owned() });
        }
        Some(before) if !merges && !overwrites => {
            return Err(Failure::Remote(format!(
                "{} exists, so nothing was written. The file {}. Use -merge to keep the keys that the \
                 file lacks, or -overwrite to replace the secret.",
                path.shown(),
                describe_changes(before, &data)
            )));
        }
        before => describe_changes(before.as_ref().unwrap_or(&Data::new()), &data),
    };

    // The write fails if another client changes the secret in the meantime.
    let version =
        reply.as_ref().and_then(|reply| reply.data()?.pointer("/metadata/version").cloned());
    // The version 0 means that the secret must not exist. Only `-overwrite` of a secret that the
    // token cannot read has no check.
    let cas = (was_readable || !overwrites).then(|| version.unwrap_or_else(|| 0.into()));
    Ok(Plan { path, data: Some(data), cas, summary })
}

/// Names the keys that differ, such as `adds A, B; removes C`.
fn describe_changes(before: &Data, after: &Data) -> String {
    let added = after.keys().filter(|key| !before.contains_key(*key));
    let changed =
        after.keys().filter(|key| before.get(*key).is_some_and(|old| Some(old) != after.get(*key)));
    let removed = before.keys().filter(|key| !after.contains_key(*key));
    let all: [(&str, Vec<&String>); 3] =
        [("adds", added.collect()), ("changes", changed.collect()), ("removes", removed.collect())];

    // The text can be as large as the file, so it is built without copies.
    let mut text = String::new();
    for (verb, keys) in all {
        for (index, key) in keys.into_iter().enumerate() {
            match index {
                0 if text.is_empty() => text.extend([verb, " "]),
                0 => text.extend(["; ", verb, " "]),
                _ => text.push_str(", "),
            }
            text.push_str(&printable(key));
        }
    }

    if text.is_empty() { "has no keys".to_owned() } else { text }
}
