//! `kv delete`, `kv undelete`, `kv destroy` and `kv rollback`: commands for the versions of a
//! secret.

use client::ApiRequest;
use serde_json::{Value, json};
use terminal::{Args, Failure, Outcome};

use crate::{
    commands::{
        generic,
        kv::{
            SecretPath,
            folder::Effect,
            write::{pre_read, write_body, write_context},
        },
    },
    session::Session,
};

pub(super) fn delete(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let secret_path = SecretPath::find_to(Effect::Delete("data"), args, &session)?;
    let path = secret_path.api("data");

    let versions = args.flags.list("versions");
    if versions.is_empty() && args.flags.has("versions") {
        return Err(Failure::local("-versions is empty; omit it to delete the latest version"));
    }
    secret_path.refuse_if_unversioned(!versions.is_empty(), "versions")?;

    let request = if versions.is_empty() {
        ApiRequest::delete(&path)
    } else {
        ApiRequest::put(secret_path.api("delete"), json!({ "versions": versions }))
    };
    let reply = session.request(&format!("Error deleting {path}"), &request)?;
    generic::print_delete_reply(args, &path, &reply)
}

/// A change to the versions that `-versions` lists.
#[derive(Clone, Copy)]
pub(super) enum Change {
    Undelete,
    Destroy,
}

impl Change {
    /// Returns the endpoint of KV version 2, which is also the name of the command.
    const fn endpoint(self) -> &'static str {
        match self {
            Self::Undelete => "undelete",
            Self::Destroy => "destroy",
        }
    }

    const fn effect(self) -> Effect<'static> {
        match self {
            Self::Undelete => Effect::Write,
            Self::Destroy => Effect::Delete(self.endpoint()),
        }
    }
}

pub(super) fn change(args: &Args, change: Change) -> Outcome {
    let operation = change.endpoint();
    let versions = args.flags.list("versions");
    if versions.is_empty() {
        return Err(Failure::Local(format!(
            "No versions provided, use the \"-versions\" flag to specify the version to {operation}."
        )));
    }

    let session = Session::open(args)?;
    let secret_path = SecretPath::find_to(change.effect(), args, &session)?;
    require_versions(&secret_path, operation)?;

    let path = secret_path.api(operation);
    let request = ApiRequest::put(&path, json!({ "versions": versions }));
    let reply = session.request(&write_context(&path), &request)?;
    generic::print_write_reply(args, &path, &reply)
}

pub(super) fn rollback(args: &Args) -> Outcome {
    let Some(version) = args.flags.number("version").filter(|version| *version > 0) else {
        return Err(Failure::local(
            "No version provided, use the \"-version\" flag to specify the version to roll back to.",
        ));
    };

    let session = Session::open(args)?;
    let secret_path = SecretPath::find_to(Effect::Write, args, &session)?;
    require_versions(&secret_path, "rollback")?;
    let path = secret_path.api("data");

    let latest = pre_read(&session, &ApiRequest::get(&path))?;
    let current = latest.data().get("metadata").and_then(|metadata| metadata.get("version"));
    let older = pre_read(&session, &ApiRequest::get(&path).query("version", version.to_string()))?;

    let Some(Value::Object(data)) = older.data().get("data").cloned() else {
        return Err(Failure::Remote(format!(
            "Version {version} at {path} was deleted or destroyed; there is nothing to roll back to"
        )));
    };

    let request = ApiRequest::put(&path, write_body(data, current.cloned()));
    let reply = session.request(&write_context(&path), &request)?;
    generic::print_write_reply(args, &path, &reply)
}

fn require_versions(secret_path: &SecretPath, operation: &str) -> Outcome {
    if secret_path.versioned {
        return Ok(());
    }
    Err(Failure::Local(format!("K/V engine mount must be version 2 for {operation} support")))
}
