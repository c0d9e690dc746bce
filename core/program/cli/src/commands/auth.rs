//! `auth …`: commands for auth methods.

use client::ApiRequest;
use serde_json::{Map, Value};
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, durations, out};

use crate::{
    commands::{lacking, mounts},
    session::Session,
};

const TOKEN_TYPE: &[Flag] = &[Flag::text(
    "token-type",
    "The type of token to issue: default-service, default-batch, service or batch.",
)];
const VERSION: &[Flag] =
    &[Flag::number("version", "The mount's \"version\" option, for plugins that use it.")];
const LOCKOUT: &[Flag] = &[
    Flag::duration(
        "user-lockout-counter-reset-duration",
        "The time after which the failed login counter resets.",
    ),
    Flag::boolean("user-lockout-disable", "Never lock out users."),
    Flag::duration("user-lockout-duration", "How long a user is locked out."),
    Flag::number(
        "user-lockout-threshold",
        "The number of failed logins after which a user is locked out.",
    ),
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "auth list",
        summary: "List the auth methods",
        usage: "[options]",
        about: "Prints the enabled auth methods and their paths.",
        examples: &[
            ("List all auth methods:", "strongroom auth list"),
            ("List them with their settings:", "strongroom auth list -detailed"),
        ],
        flags: &[],
        globals: Globals::Listing,
        arguments: Arguments::Exactly(0),
        run: |args| mounts::list(args, mounts::Table::AuthMethods),
    },
    Command {
        name: "auth enable",
        summary: "Enable an auth method",
        usage: "[options] TYPE",
        about: "Enables an auth method at a path. It must be configured before users can log in.",
        examples: &[
            ("Enable username and password authentication:", "strongroom auth enable userpass"),
            ("Choose the path:", "strongroom auth enable -path=ci approle"),
        ],
        flags: &[mounts::ENABLE, mounts::TUNE, TOKEN_TYPE, VERSION, lacking::MOUNT],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: enable,
    },
    Command {
        name: "auth tune",
        summary: "Change the settings of an auth method",
        usage: "[options] PATH",
        about: "Changes the given settings. The others remain unchanged.",
        examples: &[(
            "Set the token TTL to one hour:",
            "strongroom auth tune -default-lease-ttl=1h userpass/",
        )],
        flags: &[mounts::TUNE, TOKEN_TYPE, LOCKOUT, VERSION, lacking::MOUNT],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: tune,
    },
    Command {
        name: "auth move",
        summary: "Move an auth method to another path",
        usage: "[options] FROM TO",
        about: "Moves an auth method with all its settings. Both paths begin with auth/.",
        examples: &[("Move an auth method:", "strongroom auth move auth/approle/ auth/ci/")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(2),
        run: relocate,
    },
    Command {
        name: "auth disable",
        summary: "Disable an auth method and revoke its tokens",
        usage: "[options] PATH",
        about: "Disables an auth method, deletes its settings and revokes its tokens. The command \
                succeeds if there is no such auth method.",
        examples: &[("Disable an auth method:", "strongroom auth disable userpass/")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(1),
        run: disable,
    },
];

fn enable(args: &Args) -> Outcome {
    let kind = mounts::new_type(args);
    let path = mounts::new_path(args, kind);
    let request = ApiRequest::post(format!("sys/auth/{path}"), mounts::enable_body(args, kind)?);
    Session::open(args)?.request(&format!("Error enabling {kind} auth"), &request)?;
    out::line(&format!("Success! Enabled {kind} auth method at: {path}/"));
    Ok(())
}

fn tune(args: &Args) -> Outcome {
    let path = args.path(0);
    let mut body = mounts::tune_body(args)?;
    let lockout = lockout_config(args);
    if !lockout.is_empty() {
        body.insert("user_lockout_config".to_owned(), Value::Object(lockout));
    }
    let request = ApiRequest::post(format!("sys/mounts/auth/{path}/tune"), Value::Object(body));
    Session::open(args)?.request(&format!("Error tuning auth method {path}/"), &request)?;
    out::line(&format!("Success! Tuned the auth method at: {path}/"));
    Ok(())
}

fn lockout_config(args: &Args) -> Map<String, Value> {
    let flags = &args.flags;
    let mut config = Map::new();

    // An empty flag would count as 0, so an unset shell variable would reset the threshold.
    let flag = "user-lockout-threshold";
    if let Some(threshold) = flags.non_empty(flag).and(flags.number(flag)) {
        config.insert("lockout_threshold".to_owned(), Value::from(threshold.to_string()));
    }

    for (flag, member) in [
        ("user-lockout-duration", "lockout_duration"),
        ("user-lockout-counter-reset-duration", "lockout_counter_reset_duration"),
    ] {
        if let Some(seconds) = flags.text(flag).and_then(durations::parse) {
            config.insert(member.to_owned(), Value::from(format!("{seconds}s")));
        }
    }

    if let Some(disable) = flags.boolean("user-lockout-disable") {
        config.insert("lockout_disable".to_owned(), Value::Bool(disable));
    }
    config
}

fn relocate(args: &Args) -> Outcome {
    // Without `auth/` in the path, the server would move a secrets engine of that name.
    let path = args.path(0);
    // The segment `auth` need not be the first one, because a namespace may precede it.
    if !path.split('/').rev().skip(1).any(|segment| segment == "auth") {
        return Err(Failure::Local(format!("The path of an auth method is like auth/{path}")));
    }
    mounts::relocate(args, "auth method")
}

fn disable(args: &Args) -> Outcome {
    let path = args.path(0);
    let request = ApiRequest::delete(format!("sys/auth/{path}"));
    Session::open(args)?.request(&format!("Error disabling auth method at {path}/"), &request)?;
    out::line(&format!("Success! Disabled the auth method (if it existed) at: {path}/"));
    Ok(())
}
