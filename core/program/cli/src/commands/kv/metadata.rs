//! `kv metadata …`: commands for the metadata of secrets.

use client::{ApiRequest, Method};
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out,
    show::{self, Format},
};

use crate::{
    commands::{
        generic,
        kv::{
            MOUNT, SecretPath, expect_secret, folder::Effect, print_members, print_path,
            write::write_context,
        },
    },
    session::Session,
};

const SETTINGS: &[Flag] = &[
    Flag::boolean("cas-required", "Reject write requests without -cas."),
    Flag::pairs(
        "custom-metadata",
        "A custom metadata key and value. Metadata is not secret. May be repeated.",
    ),
    Flag::duration("delete-version-after", "Delete each version of the secret after this time."),
    Flag::number("max-versions", "The number of versions to keep. 0 means the mount's setting."),
];
const REMOVE: &[Flag] =
    &[Flag::list("remove-custom-metadata", "A custom metadata key to remove. May be repeated.")];

pub(super) const GET: Command = Command {
    name: "kv metadata get",
    summary: "Print the metadata of a secret",
    usage: "[options] PATH",
    about: "Prints a secret's settings and version history.",
    examples: &[("Print settings and versions:", "strongroom kv metadata get secret/app")],
    flags: &[MOUNT],
    globals: Globals::Field,
    arguments: Arguments::Exactly(1),
    run: get,
};

pub(super) const PUT: Command = Command {
    name: "kv metadata put",
    summary: "Set the metadata of a secret",
    usage: "[options] PATH",
    about: "Sets the metadata of a secret, which need not exist yet. Custom metadata, if given, \
            replaces all existing custom metadata. Settings that are not given remain unchanged.",
    examples: &[
        ("Keep five versions:", "strongroom kv metadata put -max-versions=5 secret/app"),
        ("Set custom metadata:", "strongroom kv metadata put -custom-metadata=owner=me secret/app"),
    ],
    flags: &[MOUNT, SETTINGS],
    globals: Globals::Field,
    arguments: Arguments::Exactly(1),
    run: |args| change(args, Method::PUT),
};

pub(super) const PATCH: Command = Command {
    name: "kv metadata patch",
    summary: "Partially update a secret's metadata",
    usage: "[options] PATH",
    about: "Changes the given settings and custom metadata. The others remain unchanged.",
    examples: &[(
        "Add a custom metadata key and remove another:",
        "strongroom kv metadata patch -custom-metadata=team=a -remove-custom-metadata=owner \
         secret/app",
    )],
    flags: &[MOUNT, SETTINGS, REMOVE],
    globals: Globals::Field,
    arguments: Arguments::Exactly(1),
    run: |args| change(args, Method::PATCH),
};

pub(super) const DELETE: Command = Command {
    name: "kv metadata delete",
    summary: "Delete a secret with all its versions",
    usage: "[options] PATH",
    about: "Deletes all versions of a secret and its metadata permanently.",
    examples: &[("Delete a secret:", "strongroom kv metadata delete secret/app")],
    flags: &[MOUNT],
    globals: Globals::Field,
    arguments: Arguments::Exactly(1),
    run: delete,
};

/// Returns the API path of a secret's metadata, or an error for KV version 1, which has no
/// metadata.
fn path(secret_path: &SecretPath) -> Outcome<String> {
    if secret_path.versioned {
        return Ok(secret_path.api("metadata"));
    }
    Err(Failure::local("Metadata not supported on KV Version 1"))
}

fn get(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let path = path(&SecretPath::find(args, &session)?)?;
    let reply = session.find(&format!("Error reading {path}"), &ApiRequest::get(&path))?;
    let secret = expect_secret(reply.as_ref(), &path)?;

    let is_table = args.field().is_none() && args.format == Format::Table;
    let data = match secret.data().as_object() {
        Some(data) if is_table => data,
        _ => return show::secret(args, &secret),
    };

    print_path("Metadata Path", &path);
    let settings: Map<String, Value> = data
        .iter()
        .filter(|(name, _)| *name != "versions")
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    print_members("Metadata", &Value::Object(settings));

    let versions = data.get("versions").and_then(Value::as_object);
    let mut versions: Vec<(u64, &Value)> = versions
        .into_iter()
        .flatten()
        .filter_map(|(number, version)| Some((number.parse().ok()?, version)))
        .collect();
    versions.sort_by_key(|(number, _)| *number);

    for (number, version) in versions {
        out::line("");
        print_members(&format!("Version {number}"), version);
    }
    Ok(())
}

fn change(args: &Args, method: Method) -> Outcome {
    let session = Session::open(args)?;
    let path = path(&SecretPath::find_to(Effect::Write, args, &session)?)?;
    let request = ApiRequest::new(method, &path).body(Value::Object(settings(args)));
    let reply = session.request(&write_context(&path), &request)?;
    generic::print_write_reply(args, &path, &reply)
}

fn settings(args: &Args) -> Map<String, Value> {
    let flags = &args.flags;
    let mut body = Map::new();
    let mut add = |name: &str, value: Option<Value>| {
        value.map(|value| body.insert(name.to_owned(), value));
    };

    add("cas_required", flags.boolean("cas-required").map(Value::Bool));
    // As in Vault, a negative value keeps the setting.
    let after = flags.ttl("delete-version-after").filter(|time| time != "system");
    add("delete_version_after", after.map(Value::String));
    // An empty flag would count as 0. An unset shell variable must not lower the limit in this way,
    // because the next write would destroy versions.
    let versions = flags.non_empty("max-versions").and(flags.number("max-versions"));
    add("max_versions", versions.filter(|count| *count >= 0).map(Value::from));

    let mut custom = Map::new();
    for (name, value) in flags.pairs("custom-metadata") {
        custom.insert(name.to_owned(), Value::String(value.to_owned()));
    }
    for name in flags.each("remove-custom-metadata") {
        custom.insert(name.to_owned(), Value::Null);
    }
    add("custom_metadata", (!custom.is_empty()).then_some(Value::Object(custom)));
    body
}

fn delete(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let path = path(&SecretPath::find_to(Effect::Delete("metadata"), args, &session)?)?;
    let reply = session.request(&format!("Error deleting {path}"), &ApiRequest::delete(&path))?;
    generic::print_delete_reply(args, &path, &reply)
}
