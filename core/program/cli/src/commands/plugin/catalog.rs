//! `plugin register`, `deregister` and `reload`: the external plugins of a running server.

use client::ApiRequest;
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out,
    show::{self, Document, Format, Secret, table},
};

use crate::{commands::lacking, session::Session};

pub(super) const VERSION: Flag = Flag::text("version", "The version of the plugin.");

pub(super) const REGISTER: Command = Command {
    name: "plugin register",
    summary: "Register a Vault or OpenBao plugin",
    usage: "[options] TYPE NAME",
    about: "Adds a binary in plugin_directory to the catalog, after the server has checked that it \
            starts. TYPE is auth, database or secret. The configuration must have a \"plugin TYPE \
            NAME\" stanza with api_registration = true.",
    examples: &[(
        "Register a secrets engine:",
        "strongroom plugin register -sha256=9f86d0… -command=vault-plugin-secrets-openldap secret ldap",
    )],
    flags: &[
        &[
            Flag::list("args", "Arguments to pass to the plugin, separated by commas."),
            Flag::text("command", "The name of the plugin binary. The default is NAME."),
            Flag::list("env", "An environment variable, as NAME=VALUE."),
            Flag::text("sha256", "The SHA-256 digest of the plugin binary."),
            VERSION,
        ],
        lacking::PLUGIN_SOURCE,
    ],
    globals: Globals::Http,
    arguments: Arguments::Exactly(2),
    run: register,
};

pub(super) const DEREGISTER: Command = Command {
    name: "plugin deregister",
    summary: "Remove a registered plugin",
    usage: "[options] TYPE NAME",
    about: "Removes one version of a plugin from the catalog. Its mounts keep their data, but stop \
            working. The command succeeds if there is no such version.",
    examples: &[("Remove a version:", "strongroom plugin deregister -version=v1.0.0 secret ldap")],
    flags: &[&[VERSION]],
    globals: Globals::Http,
    arguments: Arguments::Exactly(2),
    run: deregister,
};

pub(super) const RELOAD: Command = Command {
    name: "plugin reload",
    summary: "Reload mounted plugins",
    usage: "[options]",
    about: "Restarts mounted external plugins once their in-flight requests finish. Without -type, it \
            acts in one namespace. It has no effect on built-in types.",
    examples: &[("Reload a mount's plugin:", "strongroom plugin reload -mounts=ldap/")],
    flags: &[
        &[
            Flag::list("mounts", "Paths of the mounts, separated by commas."),
            Flag::text("plugin", "The type of the mounts, instead of their paths."),
            Flag::text(
                "type",
                "The kind of -plugin: auth, database or secret. In the root namespace, the command then \
                 reloads the plugin in all namespaces, which needs sudo.",
            ),
        ],
        lacking::RELOAD_SCOPE,
    ],
    globals: Globals::Http,
    arguments: Arguments::Exactly(0),
    run: reload,
};

fn path(args: &Args) -> Result<String, Failure> {
    match (args.argument(0), args.argument(1)) {
        (kind @ ("auth" | "database" | "secret"), name)
            if !name.is_empty() && !name.contains('/') =>
        {
            Ok(format!("sys/plugins/catalog/{kind}/{name}"))
        }
        _ => Err(Failure::Local(
            "Give the type auth, database or secret, and then a name".to_owned(),
        )),
    }
}

/// Runs `plugin list TYPE`, with the columns of Vault.
pub(super) fn list(args: &Args) -> Outcome {
    let kind @ ("auth" | "database" | "secret") = args.argument(0) else {
        return Err(Failure::local("Give the type auth, database or secret"));
    };
    if args.flags.is("running") || args.flags.has("config") {
        return Err(Failure::local("A type cannot be used with -running or -config; remove one"));
    }

    let request = ApiRequest::get("sys/plugins/catalog");
    let reply = Session::open(args)?.request("Error listing available plugins", &request)?;
    let catalog = show::data(&reply);

    let all = catalog.get("detailed").and_then(Value::as_array).into_iter().flatten();
    let mut entries: Vec<&Value> = all.filter(|it| text(it, "type") == kind).collect();
    entries.sort_by_key(|it| text(it, "name"));

    let table = if args.flags.is("detailed") {
        let header = ["Name", "Type", "Version", "Container", "Deprecation Status"];
        table::with_header(&header, entries.iter().map(|entry| detailed_row(entry, kind)))
    } else {
        let rows = entries.iter().map(|it| vec![text(it, "name"), text(it, "version")]);
        table::with_header(&["Name", "Version"], rows)
    };

    let document = json!({ kind: catalog.get(kind), "details": entries });
    show::output(args, &table, &Document::Leaf(document));
    Ok(())
}

/// Returns a field of an entry of the catalog, or `n/a`.
fn text(entry: &Value, name: &str) -> String {
    let text = entry.get(name).and_then(Value::as_str).filter(|it| !it.is_empty());
    text.unwrap_or("n/a").to_owned()
}

fn detailed_row(entry: &Value, kind: &str) -> Vec<String> {
    let is_container = entry.get("oci_image").is_some();
    vec![
        text(entry, "name"),
        kind.to_owned(),
        text(entry, "version"),
        is_container.to_string(),
        text(entry, "deprecation_status"),
    ]
}

/// Runs `plugin info TYPE NAME`.
pub(super) fn info(args: &Args) -> Outcome {
    let mut request = ApiRequest::get(path(args)?);
    if let Some(version) = args.flags.non_empty("version") {
        request = request.query("version", version);
    }
    let context = format!("Error reading plugin {}", args.argument(1));
    let mut reply = Session::open(args)?.request(&context, &request)?;
    // Vault's output has these fields, so they get an empty default.
    if let Some(Value::Object(data)) = reply.json.as_mut().and_then(|body| body.get_mut("data")) {
        for name in ["oci_image", "runtime"] {
            data.entry(name).or_insert_with(|| "".into());
        }
    }

    let is_document = args.field().is_none() && matches!(args.format, Format::Json | Format::Yaml);
    let secret = match Secret::of(&reply) {
        Some(secret) if is_document => secret,
        _ => return show::properties(args, &reply),
    };

    // Vault prints only the fields of `data`.
    show::document(args.format, &Document::Leaf(secret.data().clone()));
    Ok(())
}

fn register(args: &Args) -> Outcome {
    lacking::refuse(args, lacking::PLUGIN_SOURCE)?;

    let flags = &args.flags;
    let name = args.argument(1);
    let body = json!({
        "args": flags.list("args"),
        "command": flags.non_empty("command").unwrap_or(name),
        "env": flags.each("env"),
        "sha256": flags.text("sha256").unwrap_or_default(),
        "version": flags.text("version").unwrap_or_default(),
    });
    let request = ApiRequest::put(path(args)?, body);
    Session::open(args)?.request(&format!("Error registering plugin {name}"), &request)?;
    out::line(&format!("Success! Registered plugin: {name}"));
    Ok(())
}

fn deregister(args: &Args) -> Outcome {
    let version = args.flags.text("version").unwrap_or_default();
    let name = args.argument(1);
    let request = ApiRequest::delete(path(args)?).query("version", version);
    Session::open(args)?.request(&format!("Error deregistering plugin {name}"), &request)?;
    out::line(&format!("Success! Deregistered plugin (if it was registered): {name}"));
    Ok(())
}

fn reload(args: &Args) -> Outcome {
    lacking::refuse(args, lacking::RELOAD_SCOPE)?;

    let mounts = args.flags.list("mounts");
    let plugin = args.flags.text("plugin").unwrap_or_default();
    let session = Session::open(args)?;
    let is_root = matches!(session.client().settings().namespace.trim_matches('/'), "" | "root");

    let request = match args.flags.non_empty("type") {
        Some(_) if plugin.is_empty() || !mounts.is_empty() => {
            return Err(Failure::local("-type needs -plugin, and cannot be used with -mounts"));
        }
        Some(kind) if !matches!(kind, "auth" | "database" | "secret") => {
            return Err(Failure::local("-type must be auth, database or secret"));
        }
        Some(kind) if is_root => {
            ApiRequest::put(format!("sys/plugins/reload/{kind}/{plugin}"), json!({}))
        }
        _ => {
            let body = json!({"mounts": mounts, "plugin": plugin});
            ApiRequest::put("sys/plugins/reload/backend", body)
        }
    };

    let reply = session.request("Error reloading plugin/mounts", &request)?;
    // The server warns only about mounts that it has not reloaded.
    if reply.member("warnings").and_then(|it| it.get(0)).is_some() {
        return Ok(());
    }
    out::line(&match plugin {
        "" => format!("Success! Reloaded mounts: {}", mounts.join(", ")),
        plugin => format!("Success! Reloaded plugin: {plugin}"),
    });
    Ok(())
}
