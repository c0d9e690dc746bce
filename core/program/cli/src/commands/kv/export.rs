//! `kv export`: writes a secret or a folder as JSON or as a `.env` file.

use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
};

use atomic_file::{DirectorySync, Draft};
use client::{ApiRequest, Reason, Reply};
use serde_json::Value;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs,
    show::text::printable,
    stdout::{self, Content},
    warnings,
};

use crate::{
    commands::kv::{
        MOUNT, SecretPath,
        bulk::{self, Position, Work},
        dotenv,
        files::{Data, FileType, TYPE},
    },
    session::Session,
};

const FLAGS: &[Flag] = &[Flag::boolean("overwrite", "Replace the file if it exists.")];

pub(super) const EXPORT: Command = Command {
    name: "kv export",
    summary: "Export a secret or folder to a JSON or .env file",
    usage: "[options] PATH [FILE]",
    about: "Writes the current data of a secret to a file that only you can read, or to standard \
            output. A trailing slash on PATH means a folder, which needs JSON. \"kv import\" reads \
            the file back unchanged, and a shell can read a .env file with \"source\".",
    examples: &[
        ("Write a .env file:", "strongroom kv export secret/app .env"),
        ("Print a secret as JSON:", "strongroom kv export secret/app"),
        ("Export all secrets in a folder:", "strongroom kv export secret/team/ team.json"),
    ],
    flags: &[MOUNT, TYPE, FLAGS],
    globals: Globals::Http,
    arguments: Arguments::Between(1, 2),
    run: export,
};

fn export(args: &Args) -> Outcome {
    let file = args.argument(1);
    let file_type = FileType::given(args, file)?.unwrap_or(FileType::Json);

    let session = Session::open(args)?.without_wrapping();
    let path = SecretPath::find(args, &session)?;

    let data = match (path.is_folder(args), file_type) {
        (true, FileType::Env) => {
            return Err(Failure::local("A .env file holds one secret; export a folder as JSON"));
        }
        (true, FileType::Json) => Some(read_folder(&session, &path)?).filter(|all| !all.is_empty()),
        (false, _) => {
            current_data(&session, &path)?.map_err(|error| read_failure(&path, &error))?
        }
    };

    let advice = if path.is_folder(args) { "" } else { "; a folder needs a slash at its end" };
    let data =
        data.ok_or_else(|| Failure::Remote(format!("No value found at {}{advice}", path.shown())))?;

    let text = match file_type {
        FileType::Json => format!("{:#}\n", Value::Object(data)),
        FileType::Env => env_text(&data)?,
    };

    if matches!(file, "" | "-") {
        stdout::declare(Content::Secret);
        out::line(text.strip_suffix('\n').unwrap_or(&text));
        return Ok(());
    }

    save(Path::new(file), &text, args.flags.is("overwrite"))
        .map_err(|error| not_saved(file, &error))?;
    out::line(&format!("Success! Exported {} to: {file}", path.shown()));
    Ok(())
}

fn not_saved(file: &str, error: &io::Error) -> Failure {
    Failure::Local(match error.kind() {
        ErrorKind::AlreadyExists => format!("{file} exists; use -overwrite to replace it"),
        _ => format!("Error writing {file}: {}", pairs::cause(error)),
    })
}

/// Returns the text of a `.env` file, and warns of values that not all readers take unchanged.
fn env_text(data: &Data) -> Outcome<String> {
    let text = dotenv::write::text(data).map_err(|cause| {
        Failure::Local(format!("Cannot write a .env file: {cause}; use -type=json"))
    })?;
    for name in dotenv::write::only_for_shells(data) {
        out::warning(&format!(
            "WARNING! Shells read the value of {name} unchanged, but dotenv libraries may not. Use \
             -type=json for them."
        ));
    }
    Ok(text)
}

/// Returns the data of a secret's current version, or `None` if it is missing or deleted. The inner
/// error is that of the request.
fn current_data(
    session: &Session,
    path: &SecretPath,
) -> Outcome<Result<Option<Data>, client::Error>> {
    let reply = session.send(&ApiRequest::get(path.api("data")))?.and_then(Reply::found);
    Ok(reply.map(|reply| data_of(path, reply.as_ref())))
}

/// Returns the keys and values in the response to a read of a secret.
pub(super) fn data_of(path: &SecretPath, reply: Option<&Reply>) -> Option<Data> {
    let data = reply?.data()?;
    if path.versioned { data.get("data")?.as_object().cloned() } else { data.as_object().cloned() }
}

/// Returns the error for a secret that cannot be read.
pub(super) fn read_failure(path: &SecretPath, error: &client::Error) -> Failure {
    Failure::request(&format!("Error reading {}", path.shown()), error)
}

/// Returns the data of all secrets below a folder, by their paths within it.
fn read_folder(session: &Session, top: &SecretPath) -> Outcome<Data> {
    session.refuse_printing("kv export of a folder")?;

    let mut folders = vec![String::new()];
    let mut secrets = Vec::new();
    let mut listed = 0;
    // Each step lists one folder, and queues its subfolders. The secrets are read afterwards.
    bulk::run(Work::List, || {
        let folder = folders.pop().unwrap_or_default();
        for name in list_folder(session, &top.join(&folder))? {
            let name = format!("{folder}{name}");
            if name.ends_with('/') {
                folders.push(name);
            } else {
                secrets.push((name.clone(), top.join(&name)));
            }
        }

        listed += 1;
        Ok(Position { done: listed, remaining: folders.len(), last: folder })
    })?;

    let all = bulk::each(Work::Read, secrets, |path| {
        let data = current_data(session, &path)?.map_err(|error| read_failure(&path, &error))?;
        if data.is_none() {
            let path = path.shown();
            out::warning(&format!("WARNING! {path} is deleted or has no data, and is left out."));
        }
        Ok(data)
    })?;
    Ok(all.into_iter().filter_map(|(name, data)| Some((name, Value::Object(data?)))).collect())
}

/// Lists a folder. A policy can limit the size of a page, so only an empty page ends the list.
fn list_folder(session: &Session, folder: &SecretPath) -> Outcome<Vec<String>> {
    let path = folder.api("metadata");
    let mut all: Vec<String> = Vec::new();
    let mut request = ApiRequest::list(&path);

    loop {
        let reply = session.find(&format!("Error listing {}", printable(&path)), &request)?;
        // Version 1 of the engine has no pages, and reports their parameter as unknown.
        warnings::retain(|reason| reason != Reason::IgnoredParameters);

        let keys = reply.as_ref().and_then(|reply| reply.data()?.get("keys")?.as_array());
        let keys = keys.into_iter().flatten().filter_map(Value::as_str);
        // A server without pages sends the same names again.
        let new = keys.filter(|name| all.last().is_none_or(|last| *name > last.as_str()));
        let new: Vec<_> = new.map(str::to_owned).collect();
        let Some(last) = new.last() else { return Ok(all) };
        request = ApiRequest::list(&path).query("after", last);
        all.extend(new);
    }
}

/// Writes a file atomically, with the mode 0600.
fn save(path: &Path, text: &str, overwrite: bool) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a regular file; give the path of a file, or -"));
    }
    let draft =
        Draft::beside(path)?.with_sync(DirectorySync::BestEffort).with_content(text.as_bytes())?;
    if overwrite { draft.commit(path) } else { draft.commit_new(path) }
}
