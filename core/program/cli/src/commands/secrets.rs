//! `secrets …`: commands for secrets engines.

use client::ApiRequest;
use serde_json::Value;
use terminal::{Args, Arguments, Command, Globals, Outcome, out};

use crate::{
    commands::{lacking, mounts},
    session::Session,
};

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "secrets list",
        summary: "List the secrets engines",
        usage: "[options]",
        about: "Prints the enabled secrets engines and their paths.",
        examples: &[
            ("List all secrets engines:", "strongroom secrets list"),
            ("List them with their settings:", "strongroom secrets list -detailed"),
        ],
        flags: &[],
        globals: Globals::Listing,
        arguments: Arguments::Exactly(0),
        run: |args| mounts::list(args, mounts::Table::SecretsEngines),
    },
    Command {
        name: "secrets enable",
        summary: "Enable a secrets engine",
        usage: "[options] TYPE",
        about: "Enables a secrets engine at a path. The same type can be enabled at several paths, \
                each with its own data.",
        examples: &[
            ("Enable the versioned KV secrets engine:", "strongroom secrets enable -version=2 kv"),
            ("Choose the path:", "strongroom secrets enable -path=keys transit"),
        ],
        flags: &[mounts::ENABLE, mounts::TUNE, mounts::VERSION, lacking::MOUNT, lacking::ENGINE],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: enable,
    },
    Command {
        name: "secrets tune",
        summary: "Change the settings of a secrets engine",
        usage: "[options] PATH",
        about: "Changes the given settings. The others remain unchanged.",
        examples: &[(
            "Set the lease TTL to an hour:",
            "strongroom secrets tune -default-lease-ttl=1h database/",
        )],
        flags: &[mounts::TUNE, mounts::VERSION, lacking::MOUNT, lacking::ENGINE],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: tune,
    },
    Command {
        name: "secrets move",
        summary: "Move a secrets engine to another path",
        usage: "[options] FROM TO",
        about: "Moves a secrets engine with all its data and revokes its leases. Policies for the \
                old path must be changed manually.",
        examples: &[("Move a secrets engine:", "strongroom secrets move secret/ kv/")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(2),
        run: |args| mounts::relocate(args, "secrets engine"),
    },
    Command {
        name: "secrets disable",
        summary: "Disable a secrets engine and delete its data",
        usage: "[options] PATH",
        about: "Disables a secrets engine, revokes its leases and deletes its data permanently. The \
                command succeeds if there is no such secrets engine.",
        examples: &[("Disable a secrets engine:", "strongroom secrets disable kv/")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: disable,
    },
];

fn enable(args: &Args) -> Outcome {
    let kind = mounts::new_type(args);
    let path = mounts::new_path(args, kind);
    let request = ApiRequest::post(format!("sys/mounts/{path}"), mounts::enable_body(args, kind)?);
    Session::open(args)?.request("Error enabling", &request)?;
    out::line(&format!("Success! Enabled the {kind} secrets engine at: {path}/"));
    Ok(())
}

fn tune(args: &Args) -> Outcome {
    let path = args.path(0);
    let body = Value::Object(mounts::tune_body(args)?);
    let request = ApiRequest::post(format!("sys/mounts/{path}/tune"), body);
    Session::open(args)?.request(&format!("Error tuning secrets engine {path}/"), &request)?;
    out::line(&format!("Success! Tuned the secrets engine at: {path}/"));
    Ok(())
}

fn disable(args: &Args) -> Outcome {
    let path = args.path(0);
    let request = ApiRequest::delete(format!("sys/mounts/{path}"));
    Session::open(args)?
        .request(&format!("Error disabling secrets engine at {path}/"), &request)?;
    out::line(&format!("Success! Disabled the secrets engine (if it existed) at: {path}/"));
    Ok(())
}
