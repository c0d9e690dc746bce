//! `kv …`: commands for secrets of the key-value secrets engine, versions 1 and 2.

mod bulk;
mod carry;
pub(super) mod dotenv;
mod export;
mod files;
pub(crate) mod folder;
mod import;
mod metadata;
mod read;
pub(crate) mod run;
pub(super) mod spelling;
#[cfg(test)]
mod tests;
mod versions;
mod write;

use client::{ApiRequest, Reason, Reply};
use serde_json::Value;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, api_path, out,
    show::{Secret, table, text},
    warnings,
};

use crate::{commands::listing::Depth, session::Session};

const MOUNT: &[Flag] =
    &[Flag::text("mount", "The mount path. The argument is then relative to the mount.")];
const CAS: &[Flag] = &[Flag::number(
    "cas",
    "Write only if this is the current version. 0 means that the secret must not exist.",
)];
const VERSION: &[Flag] =
    &[Flag::number("version", "The version of the secret. The default is the latest.")];
const VERSIONS: &[Flag] = &[Flag::list("versions", "The versions of the secret. May be repeated.")];
const PATCH: &[Flag] = &[
    Flag::text(
        "method",
        "The method: patch (the server merges the data) or rw (this client reads the secret and \
         writes the merged data). The default is patch, falling back to rw if the server rejects \
         that.",
    ),
    Flag::list("remove-data", "A key to remove from the secret. May be repeated."),
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "kv get",
        summary: "Read a secret",
        usage: "[options] PATH",
        about: "Prints a secret. In KV version 2, the output begins with metadata, and older \
                versions can be read.",
        examples: &[
            ("Read a secret:", "strongroom kv get secret/app"),
            ("Read one field, for a script:", "strongroom kv get -field=password secret/app"),
            ("Read an older version:", "strongroom kv get -mount=secret -version=1 app"),
        ],
        flags: &[MOUNT, VERSION],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: read::get,
    },
    Command {
        name: "kv put",
        summary: "Write a secret",
        usage: "[options] PATH [DATA K=V...]",
        about: "Replaces a secret with the given data. In KV version 2, the previous data remains \
                readable as an older version. \"strongroom write -h\" explains the input formats.",
        examples: &[
            ("Write a secret:", "strongroom kv put secret/app user=me password=-"),
            (
                "Write it only if it does not exist:",
                "strongroom kv put -cas=0 secret/app @app.json",
            ),
        ],
        flags: &[MOUNT, CAS],
        globals: Globals::Field,
        arguments: Arguments::AtLeast(1),
        run: write::put,
    },
    Command {
        name: "kv patch",
        summary: "Partially update a secret",
        usage: "[options] PATH [DATA K=V...]",
        about: "Changes the given keys and keeps the others. The secret must exist, and the mount \
                must use KV version 2.",
        examples: &[
            ("Change a value:", "strongroom kv patch secret/app password=new"),
            (
                "Change a value and remove another:",
                "strongroom kv patch -remove-data=user secret/app password=new",
            ),
        ],
        flags: &[MOUNT, CAS, PATCH],
        globals: Globals::Field,
        arguments: Arguments::AtLeast(1),
        run: write::patch,
    },
    Command {
        name: "kv delete",
        summary: "Delete a secret, or versions of it",
        usage: "[options] PATH",
        about: "Deletes the latest version, or the versions that -versions lists. In KV version 2, \
                \"kv undelete\" restores them until they are destroyed.",
        examples: &[
            ("Delete the latest version:", "strongroom kv delete secret/app"),
            ("Delete older versions:", "strongroom kv delete -versions=1,2 secret/app"),
        ],
        flags: &[MOUNT, VERSIONS],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: versions::delete,
    },
    Command {
        name: "kv undelete",
        summary: "Restore deleted versions of a secret",
        usage: "[options] PATH",
        about: "Restores versions that were deleted but not destroyed.",
        examples: &[("Restore a version:", "strongroom kv undelete -versions=3 secret/app")],
        flags: &[MOUNT, VERSIONS],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: |args| versions::change(args, versions::Change::Undelete),
    },
    Command {
        name: "kv destroy",
        summary: "Destroy versions of a secret",
        usage: "[options] PATH",
        about: "Deletes the data of versions permanently. Their metadata remains.",
        examples: &[("Destroy two versions:", "strongroom kv destroy -versions=1,2 secret/app")],
        flags: &[MOUNT, VERSIONS],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: |args| versions::change(args, versions::Change::Destroy),
    },
    Command {
        name: "kv rollback",
        summary: "Restore the data of an older version",
        usage: "[options] PATH",
        about: "Writes the data of an older version as a new version. Fails if another client changes \
                the secret at the same time.",
        examples: &[(
            "Restore the data of version 3:",
            "strongroom kv rollback -version=3 secret/app",
        )],
        flags: &[MOUNT, VERSION],
        globals: Globals::Field,
        arguments: Arguments::Exactly(1),
        run: versions::rollback,
    },
    Command {
        name: "kv list",
        summary: "List the keys at a path",
        usage: "[options] PATH",
        about: "Prints the keys directly under a path. A key that ends with a slash is a folder.",
        examples: &[("List a mount:", "strongroom kv list secret")],
        flags: &[MOUNT],
        globals: Globals::Listing,
        arguments: Arguments::Between(0, 1),
        run: |args| read::list(args, Depth::Children),
    },
    Command {
        name: "kv scan",
        summary: "List the keys under a path recursively",
        usage: "[options] PATH",
        about: "Prints all keys under a path, including those in folders.",
        examples: &[("List all secrets in a mount:", "strongroom kv scan secret")],
        flags: &[MOUNT],
        globals: Globals::Listing,
        arguments: Arguments::Between(0, 1),
        run: |args| read::list(args, Depth::Descendants),
    },
    Command {
        name: "kv enable-versioning",
        summary: "Upgrade a mount from version 1 to version 2",
        usage: "[options] PATH",
        about: "Upgrades a KV mount from version 1 to version 2. Each existing secret becomes its \
                version 1. This cannot be undone.",
        examples: &[("Upgrade a mount:", "strongroom kv enable-versioning kv")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(1),
        run: enable_versioning,
    },
    carry::COPY,
    carry::MOVE,
    import::IMPORT,
    export::EXPORT,
    run::RUN,
    metadata::GET,
    metadata::PUT,
    metadata::PATCH,
    metadata::DELETE,
];

/// Path of a secret, split at its mount.
#[derive(Clone, Debug, Eq, PartialEq)]
struct SecretPath {
    /// Path of the mount without surrounding slashes; empty if the mount is not known.
    mount: String,
    /// Path of the secret below the mount.
    rest: String,
    /// Whether the mount has version 2 of the KV engine.
    versioned: bool,
    /// Whether the mount is known to have another secrets engine than KV.
    has_other_engine: bool,
}

impl SecretPath {
    /// Asks the server which mount holds the secret that the first command-line argument names.
    fn find(args: &Args, session: &Session) -> Outcome<Self> {
        Self::locate(args.flags.text("mount"), args.name(0), session)
    }

    /// Works like [`look_up`](Self::look_up), and warns if `name` is an API path. With `-mount`,
    /// the user has said where the secret's name begins.
    fn locate(mount: Option<&str>, name: &str, session: &Session) -> Outcome<Self> {
        let path = Self::look_up(mount, name, session)?;
        if mount.is_none_or(str::is_empty) {
            path.warn_if_api_path();
        }
        Ok(path)
    }

    /// Asks the server which mount holds a secret, and which version of the KV engine the mount
    /// has.
    ///
    /// With `mount`, the value of `-mount`, `name` is the path below that mount. Otherwise `name`
    /// begins with the mount.
    fn look_up(mount: Option<&str>, name: &str, session: &Session) -> Outcome<Self> {
        let clean = |path: &str| api_path::clean(path.trim_end_matches('/'));
        let mount = mount.map(api_path::trim).map(clean).transpose()?;
        let mount = mount.filter(|mount| !mount.is_empty());
        let path = clean(if mount.is_some() { name } else { api_path::trim(name) })?;
        if path.is_empty() && mount.is_none() {
            return Err(Failure::local("Not enough arguments (expected 1, got 0)"));
        }

        let requested = mount.clone().unwrap_or_else(|| path.clone());
        let request = ApiRequest::get(format!("sys/internal/ui/mounts/{requested}"));
        let reply = session.send_preparatory(&request).and_then(Reply::found);
        let reply = reply.map_err(|error| Failure::request("", &error))?;

        let mount_info = reply.as_ref().and_then(Reply::data);
        let member = |name: &str| mount_info.and_then(|data| data.get(name));
        let mount_path =
            member("path").and_then(Value::as_str).unwrap_or_default().trim_matches('/');
        let version = member("options").and_then(|options| options.get("version")).map(text::of);
        let engine = member("type").and_then(Value::as_str);

        let rest = match mount {
            Some(mount) if mount != mount_path && !mount_path.is_empty() => {
                return Err(Failure::Local(format!(
                    "-mount={mount} is not a mount; write -mount={mount_path}, and add \"{}/\" \
                     to the path of the secret",
                    below(&mount, mount_path)
                )));
            }
            Some(_) => path,
            None => below(&path, mount_path).to_owned(),
        };
        Ok(Self {
            mount: mount_path.to_owned(),
            rest,
            versioned: version.as_deref() == Some("2"),
            has_other_engine: engine.is_some_and(|it| !folder::KV_TYPES.contains(&it)),
        })
    }

    /// Returns the path of a secret or folder within this folder.
    fn join(&self, name: &str) -> Self {
        let rest =
            if self.rest.is_empty() { name.to_owned() } else { format!("{}/{name}", self.rest) };
        Self { rest, ..self.clone() }
    }

    /// Reports whether the first command-line argument names a folder: it ends in a slash, or names
    /// only the mount.
    fn is_folder(&self, args: &Args) -> bool {
        self.rest.is_empty() || args.name(0).ends_with('/')
    }

    /// Returns the path as users write it, safe for a terminal.
    fn shown(&self) -> String {
        text::printable(&format!("{}/{}", self.mount, self.rest))
    }

    /// Fails if `flag` was given, and the mount has no versions.
    fn refuse_if_unversioned(&self, is_given: bool, flag: &str) -> Outcome {
        if is_given && !self.versioned {
            return Err(Failure::local(format!(
                "-{flag} needs version 2 of the KV engine, and this mount has version 1; leave it out"
            )));
        }
        Ok(())
    }

    /// Returns the API path of the secret at an endpoint of KV version 2, such as `data` or
    /// `metadata`. The result looks like `secret/metadata/app`. Mounts of version 1 have only one
    /// path for a secret.
    fn api(&self, kind: &str) -> String {
        let kind = if self.versioned { kind } else { "" };
        let parts = [self.mount.as_str(), kind, self.rest.as_str()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/")
    }
}

/// Returns the part of a path below a mount, or the whole path if it lies elsewhere.
fn below<'a>(path: &'a str, mount: &str) -> &'a str {
    match path.strip_prefix(mount) {
        Some(rest) if rest.is_empty() || rest.starts_with('/') || mount.is_empty() => {
            rest.trim_start_matches('/')
        }
        _ => path,
    }
}

/// Prints a path under a title.
fn print_path(title: &str, path: &str) {
    out::line(&format!("{}\n{path}\n", table::title(title, path.chars().count())));
}

/// Prints the members of an object as a table under a title.
fn print_members(title: &str, members: &Value) {
    let members = members.as_object();
    let keys = members.into_iter().flatten().map(|(name, _)| name.as_str());
    out::line(&table::title(title, table::heading_width(keys)));
    let rows = members.into_iter().flatten().map(|(name, value)| (name, text::member(name, value)));
    out::line(&table::pairs(&rows.collect::<Vec<_>>()));
}

/// Returns the secret of a response, or an error that names the path.
fn expect_secret(reply: Option<&Reply>, path: &str) -> Outcome<Secret> {
    reply.and_then(Secret::of).ok_or_else(|| Failure::Remote(format!("No value found at {path}")))
}

fn enable_versioning(args: &Args) -> Outcome {
    let mount = args.path(0);
    let body = serde_json::json!({"options": {"version": "2"}});
    let request = ApiRequest::post(format!("sys/mounts/{mount}/tune"), body);
    Session::open(args)?.request(&format!("Error tuning secrets engine {mount}"), &request)?;

    // Each upgrade has Vault's warning about a brief outage, which Vault's command hides too.
    warnings::retain(|reason| reason != Reason::MountUpgrading);
    out::line(&format!("Success! Tuned the secrets engine at: {mount}/"));
    Ok(())
}
