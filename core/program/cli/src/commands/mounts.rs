//! Functions for the commands of both secrets engines and auth methods: settings, listings and
//! moves of mounts.

use std::{thread, time::Duration};

use client::ApiRequest;
use serde_json::{Map, Value, json};
use terminal::{
    Args, Failure, Flag, Outcome, api_path, out,
    show::{self, Document, table, text},
};

use crate::{commands::lacking, session::Session};

/// Maximum number of status requests while a mount is moved, one per [`MOVE_STEP`].
const MOVE_STEPS_MAX: usize = 600;
const MOVE_STEP: Duration = Duration::from_secs(1);

/// Flags for mount settings that can be changed later.
pub(super) const TUNE: &[Flag] = &[
    Flag::list(
        "allowed-response-headers",
        "A response header that the mount may set. May be repeated.",
    ),
    Flag::list(
        "audit-non-hmac-request-keys",
        "A request field that audit devices log in plaintext. May be repeated.",
    ),
    Flag::list(
        "audit-non-hmac-response-keys",
        "A response field that audit devices log in plaintext. May be repeated.",
    ),
    Flag::duration("default-lease-ttl", "The default lease TTL."),
    Flag::text("description", "A description of the mount."),
    Flag::text(
        "listing-visibility",
        "unauth: clients without a token see the mount in the UI; hidden: they do not.",
    ),
    Flag::duration("max-lease-ttl", "The maximum lease TTL."),
    Flag::pairs("options", "A mount option. May be repeated."),
    Flag::list(
        "passthrough-request-headers",
        "A request header that the mount receives. May be repeated.",
    ),
    Flag::text("plugin-version", "The version of the plugin."),
];

/// Flags for settings that are fixed when a mount is enabled.
pub(super) const ENABLE: &[Flag] = &[
    Flag::boolean("external-entropy-access", "Not supported: the server rejects true."),
    Flag::boolean("force-no-cache", "Not supported: the server rejects true."),
    Flag::boolean("local", "Do not replicate the mount to other clusters."),
    Flag::text("path", "The mount path. The default is its type."),
    Flag::text("plugin-name", "The type of the mount, if the argument is \"plugin\"."),
    Flag::boolean("seal-wrap", "Not supported: the server rejects true."),
];

/// Flag for the version of the key-value secrets engine.
pub(super) const VERSION: &[Flag] =
    &[Flag::number("version", "The version of the secrets engine: 1 or 2 for kv.")];

/// Order in which the JSON fields of a mount are printed.
const MOUNT_ORDER: [&str; 14] = [
    "uuid",
    "type",
    "description",
    "accessor",
    "config",
    "options",
    "local",
    "seal_wrap",
    "external_entropy_access",
    "plugin_version",
    "running_plugin_version",
    "running_sha256",
    "deprecation_status",
    "user_lockout_config",
];
/// Order in which the JSON fields of a mount's configuration are printed.
const CONFIG_ORDER: [&str; 10] = [
    "default_lease_ttl",
    "max_lease_ttl",
    "force_no_cache",
    "audit_non_hmac_request_keys",
    "audit_non_hmac_response_keys",
    "listing_visibility",
    "passthrough_request_headers",
    "allowed_response_headers",
    "token_type",
    "user_lockout_config",
];

/// Returns the mount settings for a request, from the flags. Fails for a flag that cannot take effect.
fn settings(args: &Args) -> Result<Map<String, Value>, Failure> {
    lacking::refuse(args, lacking::MOUNT)?;
    lacking::refuse(args, lacking::ENGINE)?;

    let flags = &args.flags;
    let mut config = Map::new();
    for name in ["default-lease-ttl", "max-lease-ttl"] {
        // As in Vault, 0 keeps the setting, and only `system` resets it.
        if let Some(ttl) = flags.ttl(name).filter(|ttl| ttl != "0s") {
            config.insert(field_name(name), Value::String(ttl));
        }
    }

    for name in ["listing-visibility", "plugin-version", "token-type"] {
        if let Some(value) = flags.text(name) {
            config.insert(field_name(name), Value::from(value));
        }
    }

    for name in [
        "allowed-response-headers",
        "audit-non-hmac-request-keys",
        "audit-non-hmac-response-keys",
        "passthrough-request-headers",
    ] {
        if flags.has(name) {
            config.insert(field_name(name), Value::from(flags.list(name)));
        }
    }

    if let Some(truth) = flags.boolean("force-no-cache") {
        config.insert(field_name("force-no-cache"), Value::Bool(truth));
    }
    Ok(config)
}

/// Returns the mount options for a request, from the flags `-options` and `-version`.
fn options(args: &Args) -> Map<String, Value> {
    let pairs = args.flags.pairs("options").into_iter();
    let mut options: Map<String, Value> =
        pairs.map(|(name, value)| (name.to_owned(), Value::from(value))).collect();
    if let Some(version) = args.flags.number("version").filter(|version| *version > 0) {
        options.insert("version".to_owned(), Value::from(version.to_string()));
    }
    options
}

/// Returns the request body that enables a mount of this type.
pub(super) fn enable_body(args: &Args, kind: &str) -> Result<Value, Failure> {
    let flags = &args.flags;
    if flags.non_empty("plugin-name").is_some_and(|name| name != kind) {
        let text =
            "-plugin-name differs from the type. Use \"plugin\" as the type, or remove the flag.";
        return Err(Failure::Local(text.to_owned()));
    }

    let mut body = Map::new();
    body.insert("type".to_owned(), Value::from(kind));
    body.insert("config".to_owned(), Value::Object(settings(args)?));
    body.insert("options".to_owned(), Value::Object(options(args)));
    body.insert("description".to_owned(), flags.text("description").unwrap_or_default().into());
    for name in ["local", "seal-wrap", "external-entropy-access"] {
        body.insert(field_name(name), Value::Bool(flags.is(name)));
    }
    Ok(Value::Object(body))
}

/// Returns the request body that changes the given settings of a mount.
pub(super) fn tune_body(args: &Args) -> Result<Map<String, Value>, Failure> {
    for name in ["default-lease-ttl", "max-lease-ttl"] {
        if args.flags.ttl(name).as_deref() == Some("0s") {
            out::warning(&format!(
                "WARNING! -{name}=0 keeps the current setting. To reset it, use -{name}=system."
            ));
        }
    }

    let mut body = settings(args)?;
    let options = options(args);
    if !options.is_empty() {
        body.insert("options".to_owned(), Value::Object(options));
    }
    if let Some(description) = args.flags.text("description") {
        body.insert("description".to_owned(), Value::from(description));
    }
    Ok(body)
}

/// Returns the type of a new mount. The type `plugin` stands for the value of `-plugin-name`.
pub(super) fn new_type(args: &Args) -> &str {
    let kind = args.argument(0).trim();
    match args.flags.non_empty("plugin-name") {
        Some(name) if kind == "plugin" => name,
        _ => kind,
    }
}

/// Returns the path for a new mount, without surrounding slashes. The default is its type.
pub(super) fn new_path<'a>(args: &'a Args, kind: &'a str) -> &'a str {
    api_path::trim(args.flags.non_empty("path").unwrap_or(kind))
}

/// Returns the name of the JSON field that a flag sets.
fn field_name(flag: &str) -> String {
    flag.replace('-', "_")
}

/// One of the server's two tables of mounts.
#[derive(Clone, Copy)]
pub(super) enum Table {
    SecretsEngines,
    AuthMethods,
}

/// Prints a list of mounts.
pub(super) fn list(args: &Args, kind: Table) -> Outcome {
    let (path, what) = match kind {
        Table::SecretsEngines => ("sys/mounts", "secrets engines"),
        Table::AuthMethods => ("sys/auth", "enabled authentications"),
    };
    let reply =
        Session::open(args)?.request(&format!("Error listing {what}"), &ApiRequest::get(path))?;
    let mounts = show::data(&reply);
    let mounts: Vec<(&String, &Map<String, Value>)> =
        mounts.iter().filter_map(|(path, mount)| Some((path, mount.as_object()?))).collect();

    let columns = match kind {
        Table::SecretsEngines if args.detailed() => &detailed_columns("Force No Cache")[..],
        Table::AuthMethods if args.detailed() => &detailed_columns("Token Type"),
        Table::SecretsEngines => &["Path", "Type", "Accessor", "Description"],
        Table::AuthMethods => &["Path", "Type", "Accessor", "Description", "Version"],
    };

    let rows = mounts.iter().map(|(path, mount)| {
        columns.iter().map(|column| cell(column, path, mount)).collect::<Vec<String>>()
    });
    let members = mounts.iter().map(|(path, mount)| ((*path).clone(), document(mount))).collect();
    show::output(args, &table::with_header(columns, rows), &Document::Members(members));
    Ok(())
}

/// Returns all columns of the detailed table of mounts. Secrets engines and auth methods differ
/// only in `setting`.
const fn detailed_columns(setting: &'static str) -> [&'static str; 16] {
    [
        "Path",
        "Plugin",
        "Accessor",
        "Default TTL",
        "Max TTL",
        setting,
        "Replication",
        "Seal Wrap",
        "External Entropy Access",
        "Options",
        "Description",
        "UUID",
        "Version",
        "Running Version",
        "Running SHA256",
        "Deprecation Status",
    ]
}

/// Formats a cell in the table of mounts.
fn cell(column: &str, path: &str, mount: &Map<String, Value>) -> String {
    let of = |name: &str| mount.get(name).filter(|value| !value.is_null()).map(text::of);
    let config = |name: &str| mount.get("config").and_then(|config| config.get(name));

    let text = match column {
        "Path" => Some(path.to_owned()),
        "Type" | "Plugin" => of("type"),
        "Accessor" => of("accessor"),
        "Description" => of("description"),
        "Default TTL" => Some(ttl(mount, config("default_lease_ttl"))),
        "Max TTL" => Some(ttl(mount, config("max_lease_ttl"))),
        "Force No Cache" => config("force_no_cache").map(text::of),
        "Token Type" => config("token_type").map(text::of),
        "Replication" => {
            let local = mount.get("local").and_then(Value::as_bool).unwrap_or_default();
            Some(if local { "local" } else { "replicated" }.to_owned())
        }
        "Seal Wrap" => of("seal_wrap"),
        "External Entropy Access" => of("external_entropy_access"),
        "Options" => Some(of("options").unwrap_or_else(|| "map[]".to_owned())),
        "UUID" => of("uuid"),
        "Version" => of("plugin_version"),
        "Running Version" => of("running_plugin_version"),
        "Running SHA256" => of("running_sha256"),
        "Deprecation Status" => of("deprecation_status"),
        _ => None,
    };
    text.unwrap_or_default()
}

/// Formats a lease time of a mount in seconds. Returns `system` for the server's default, and an
/// empty text for mounts without leases.
fn ttl(mount: &Map<String, Value>, value: Option<&Value>) -> String {
    let kind = mount.get("type").and_then(Value::as_str).unwrap_or_default();
    match value.and_then(Value::as_i64) {
        _ if matches!(kind, "system" | "cubbyhole") => String::new(),
        Some(0) | None => "system".to_owned(),
        Some(seconds) => seconds.to_string(),
    }
}

fn document(mount: &Map<String, Value>) -> Document {
    let mut mount = mount.clone();
    mount.entry("deprecation_status").or_insert_with(|| Value::from(""));
    let mut document = Document::ordered(&mount, &MOUNT_ORDER);
    if let Some(config) = mount.get("config").and_then(Value::as_object) {
        document.replace("config", Document::ordered(config, &CONFIG_ORDER));
    }
    document
}

/// Moves a mount to another path and waits until the server has finished.
pub(super) fn relocate(args: &Args, what: &str) -> Outcome {
    let from = format!("{}/", args.path(0));
    let to = format!("{}/", args.path(1));

    let session = Session::open(args)?;
    // With `-output-policy`, the policy must also allow the status requests that follow.
    session.add_rule(&ApiRequest::get("sys/remount/status/*"));
    let request = ApiRequest::post("sys/remount", json!({ "from": from, "to": to }));
    let context = format!("Error moving {what} {from} to {to}");
    let reply = session.request(&context, &request)?;

    let id = reply.data().and_then(|data| data.get("migration_id")).and_then(Value::as_str);
    let Some(id) = id else {
        out::line(&format!("Success! Moved {what} {from} to: {to}"));
        return Ok(());
    };

    let tail = format!("{what} {from} to {to}, with migration ID {id}");
    out::line(&format!("Started moving {tail}"));
    out::line(&format!("Waiting for terminal status in migration of {tail}"));
    await_move(&session, id, &tail)
}

/// Waits for the migration with this ID. `tail` describes the move at the end of each message.
fn await_move(session: &Session, id: &str, tail: &str) -> Outcome {
    let status = ApiRequest::get(format!("sys/remount/status/{id}"));

    for _ in 0..MOVE_STEPS_MAX {
        let reply =
            session.request(&format!("Error checking migration status of {tail}"), &status)?;
        let info = reply.data().and_then(|data| data.get("migration_info"));
        match info.and_then(|info| info.get("status")).and_then(Value::as_str) {
            Some("success") => {
                out::line(&format!("Success! Finished moving {tail}"));
                return Ok(());
            }
            Some("failure") => {
                return Err(Failure::Remote(format!("Failure! Error encountered moving {tail}")));
            }
            _ => thread::sleep(MOVE_STEP),
        }
    }
    Err(Failure::Remote(format!("Stopped waiting for the move of {tail}; the server continues it")))
}
