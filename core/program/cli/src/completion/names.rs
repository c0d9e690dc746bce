//! `strongroom __complete`: asks the server for the names, such as paths, that complete a word.
//!
//! The scripts pass the command line up to the cursor on standard input, because it may contain
//! secrets. The output is the last word, followed by its completions, one on each line and unquoted.
//! All requests are previews, so they spend no use of a use-limited token.

use std::{collections::BTreeSet, sync::mpsc, thread, time::Duration};

use client::ApiRequest;
use serde_json::Value;
use server::Catalog;
use terminal::{Args, Command, Flag, FlagType, Format, api_path, flags, out, pairs};

use crate::{
    commands::kv::folder::KV_TYPES,
    run::{self, Lookup},
    session::Session,
};

/// Time for which the shell waits for the token helper and all requests.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum number of completions.
const NAMES_MAX: usize = 10_000;

/// The kind of name that an argument or a flag takes.
#[derive(Clone, Copy, PartialEq)]
enum NameKind {
    Policy,
    /// The full path of a namespace.
    Namespace,
    ChildNamespace,
    SecretsEngine,
    KvMount,
    /// The path of an auth method, after this prefix.
    AuthMethod(&'static str),
    KvPath,
    ApiPath,
}

/// The word to complete.
struct Query {
    wanted: NameKind,
    /// The flags and arguments before the word.
    args: Args,
    /// The part of the word before the name, such as `-mount=`.
    lead: String,
    /// The beginning of the name.
    typed: String,
}

/// A mount that the token can use.
struct Mount {
    path: String,
    /// Whether the mount has version 2 of the KV engine.
    versioned: bool,
}

/// Prints the completions, and returns the exit code. The code is 1 if the word at the cursor is
/// not of a kind that the server can complete.
pub(crate) fn print(providers: &Catalog) -> u8 {
    let line = pairs::read_stdin().unwrap_or_default();
    let Some(query) = Query::parse(&line, providers) else { return 1 };
    out::line(&format!("{}{}", query.lead, query.typed));

    // The requests run on another thread, so that a slow server cannot block the shell beyond
    // `WAIT_MAX`.
    let (sender, receiver) = mpsc::channel();
    drop(thread::Builder::new().spawn(move || sender.send(query.completions())));
    for word in receiver.recv_timeout(WAIT_MAX).ok().flatten().unwrap_or_default() {
        out::line(&word);
    }
    0
}

impl Query {
    /// Finds the command of a line, and the kind of name that its last word takes.
    fn parse(line: &str, providers: &Catalog) -> Option<Self> {
        let mut words = super::words::split(line)?;
        let word = words.pop().filter(|word| !word.contains(char::is_control))?;
        let Lookup::Command(command, mut before) = run::find(words.get(1..)?) else { return None };

        // The word is a flag's value if it follows that flag, or has the form `-name=value`.
        let mut flag = before.last().and_then(|last| flag_with_value(command, last));
        let mut typed = word.as_str();
        if flag.is_some() {
            before = before.split_last()?.1;
        } else if word.starts_with('-') {
            let (name, value) = word.split_once('=')?;
            flag = Some(flag_with_value(command, name)?);
            typed = value;
        }
        if flag.is_some_and(|flag| flag.kind == FlagType::List) {
            typed = typed.rsplit(',').next()?;
        }

        let known: Vec<_> = command.all_flags().collect();
        let (flags, arguments) = flags::parse(&known, before).ok()?;
        let wanted = match flag {
            // These flags belong to the program that `run` starts.
            Some(_) if command.name == "run" && !arguments.is_empty() => return None,
            Some(flag) => of_flag(command.name, flag.name)?,
            None => of_argument(command.name, &arguments)?,
        };

        let args = Args { flags, arguments, format: Format::Table, providers: providers.clone() };
        let lead = word.strip_suffix(typed)?.to_owned();
        Some(Self { wanted, args, lead, typed: typed.to_owned() })
    }

    /// Returns the words that complete the typed text, or `None` if a request fails.
    fn completions(&self) -> Option<Vec<String>> {
        let session = Session::open(&self.args).ok()?;
        // With `-mount`, the typed path is relative. The mount is added for the lookup, and removed
        // from the results.
        let base = match self.args.flags.non_empty("mount") {
            Some(mount) if self.wanted == NameKind::KvPath => format!("{}/", api_path::trim(mount)),
            _ => String::new(),
        };

        let names = match self.wanted {
            NameKind::Policy => list(&session, "sys/policies/acl")?,
            NameKind::Namespace => namespaces(session, &self.typed)?,
            NameKind::ChildNamespace => list(&session, "sys/namespaces")?,
            wanted => paths(&session, wanted, &format!("{base}{}", self.typed))?,
        };

        let names = names.iter().filter_map(|name| name.strip_prefix(&base));
        // A control character could add a line to the output, or control the terminal.
        let names =
            names.filter(|it| it.starts_with(&self.typed) && !it.contains(char::is_control));
        Some(names.take(NAMES_MAX).map(|name| format!("{}{name}", self.lead)).collect())
    }
}

/// Returns the flag that a word such as `-mount` names, if that flag takes a value.
fn flag_with_value(command: &Command, word: &str) -> Option<&'static Flag> {
    let name = word.strip_prefix('-')?.trim_start_matches('-');
    let flag = command.all_flags().flatten().find(|flag| flag.is_named(name));
    flag.filter(|flag| flag.kind != FlagType::Bool)
}

/// Returns the kind of name that a flag takes.
fn of_flag(command: &str, flag: &str) -> Option<NameKind> {
    Some(match (command, flag) {
        ("token create" | "policy explain", "policy") => NameKind::Policy,
        (_, "namespace") => NameKind::Namespace,
        ("login", "path") => NameKind::AuthMethod(""),
        ("run", "path") => NameKind::KvPath,
        ("ssh", "mount-point") => NameKind::SecretsEngine,
        (_, "mount") if command == "run" || command.starts_with("kv ") => NameKind::KvMount,
        _ => return None,
    })
}

/// Returns the kind of the argument that follows the arguments `before`.
fn of_argument(command: &str, before: &[String]) -> Option<NameKind> {
    Some(match (command, before) {
        ("policy read" | "policy write" | "policy delete", []) => NameKind::Policy,
        ("secrets tune" | "secrets move" | "secrets disable" | "pki health-check", []) => {
            NameKind::SecretsEngine
        }
        ("auth tune" | "auth disable", []) => NameKind::AuthMethod(""),
        (
            "namespace lookup" | "namespace patch" | "namespace delete" | "namespace lock"
            | "namespace unlock",
            [],
        ) => NameKind::ChildNamespace,
        ("auth move", []) => NameKind::AuthMethod("auth/"),
        ("kv enable-versioning", []) => NameKind::KvMount,
        ("kv copy" | "kv move", [_]) => NameKind::KvPath,
        (_, []) if command.starts_with("kv ") => NameKind::KvPath,
        ("read" | "write" | "patch" | "delete" | "list" | "scan" | "path-help", [])
        | ("policy explain" | "token capabilities", []) => NameKind::ApiPath,
        ("policy explain" | "token capabilities", [first]) if !first.contains('/') => {
            NameKind::ApiPath
        }
        _ => return None,
    })
}

/// Returns the paths in the folder of `typed` if it is within a mount, and otherwise the mounts.
fn paths(session: &Session, wanted: NameKind, typed: &str) -> Option<Vec<String>> {
    let mounts = mounts(session, wanted)?;
    let is_path = matches!(wanted, NameKind::KvPath | NameKind::ApiPath);
    let enclosing = mounts.iter().find(|mount| is_path && typed.starts_with(&mount.path));
    let Some(Mount { path: mount, versioned }) = enclosing else {
        return Some(mounts.iter().map(|mount| mount.path.clone()).collect());
    };

    let folder = typed.trim_end_matches(|letter: char| letter != '/');
    let rest = folder.strip_prefix(mount.as_str())?;
    // KV version 2 lists only below `metadata/`. An API path has its endpoint, such as `data/`,
    // after the mount, and a path of a `kv` command has none.
    let names = match rest.split_once('/') {
        _ if !versioned => list(session, folder)?,
        _ if wanted == NameKind::KvPath => list(session, &format!("{mount}metadata/{rest}"))?,
        Some((_, rest)) => list(session, &format!("{mount}metadata/{rest}"))?,
        None => vec!["data/".to_owned(), "metadata/".to_owned()],
    };

    Some(names.iter().map(|name| format!("{folder}{name}")).collect())
}

/// Returns each fitting mount that the token can use.
fn mounts(session: &Session, wanted: NameKind) -> Option<Vec<Mount>> {
    let reply = session.send_preview(&ApiRequest::get("sys/internal/ui/mounts")).ok()?;
    // Each pair has a field of the response, and the prefix for the paths of its mounts.
    let classes = match wanted {
        NameKind::AuthMethod(prefix) => vec![("auth", prefix)],
        NameKind::ApiPath => vec![("auth", "auth/"), ("secret", "")],
        _ => vec![("secret", "")],
    };

    let mut mounts = Vec::new();
    for (class, prefix) in classes {
        for (path, mount) in reply.data()?.get(class)?.as_object()? {
            let is_kv = KV_TYPES.contains(&mount.get("type")?.as_str()?);
            let version = mount.pointer("/options/version").and_then(Value::as_str);
            if is_kv || !matches!(wanted, NameKind::KvMount | NameKind::KvPath) {
                let versioned = is_kv && version == Some("2");
                mounts.push(Mount { path: format!("{prefix}{path}"), versioned });
            }
        }
    }

    Some(mounts)
}

/// Returns the full paths of the namespaces that the token can use.
fn namespaces(session: Session, typed: &str) -> Option<Vec<String>> {
    let current = session.client().settings().namespace.trim_matches('/').to_owned();
    let session = session.with_settings(|settings| settings.namespace.clear()).ok()?;

    // A token is invalid above its own namespace, so the request to the root namespace may fail.
    let parents = ["", current.as_str(), typed.rsplit_once('/').unwrap_or_default().0];
    BTreeSet::from(parents).into_iter().find_map(|parent| namespaces_from(&session, parent))
}

/// Returns the full paths of a namespace, unless it is the root, and of the namespaces below it.
fn namespaces_from(session: &Session, parent: &str) -> Option<Vec<String>> {
    let join = |name: &str| format!("{parent}/{name}").trim_matches('/').to_owned();
    let below = keys(session, &ApiRequest::get(join("sys/internal/ui/namespaces")))?;

    let mut paths = Vec::new();
    if !parent.is_empty() {
        paths.push(parent.to_owned());
    }
    paths.extend(below.iter().map(|name| join(name)));
    Some(paths)
}

fn list(session: &Session, path: &str) -> Option<Vec<String>> {
    keys(session, &ApiRequest::list(path))
}

fn keys(session: &Session, request: &ApiRequest) -> Option<Vec<String>> {
    let reply = session.send_preview(request).ok()?;
    let keys = reply.data()?.get("keys")?.as_array()?;
    Some(keys.iter().filter_map(Value::as_str).map(str::to_owned).collect())
}
