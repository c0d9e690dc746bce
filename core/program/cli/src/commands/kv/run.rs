//! `run`: starts a program with secrets in its environment.
//!
//! The program replaces this process. So it gets all signals, and its exit code needs no forwarding.
//!
//! The program does not inherit the variables with the caller's credentials for the server.
//! `-pass-token` passes only the token and the settings that a request with it needs. A secret also
//! must not set a variable that makes the program send the caller's token to another server.

mod names;

use std::{collections::BTreeMap, env, io::ErrorKind, os::unix::process::CommandExt, process};

use client::{ApiRequest, ClientSettings};
use serde_json::Value;
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs, warnings};

use crate::{
    commands::kv::{SecretPath, dotenv, export::data_of, files::Data},
    session::Session,
    token_file,
};

/// Maximum length of `NAME=value` with its final NUL byte, as Linux defines it.
const VARIABLE_BYTES_MAX: usize = 128 << 10;
/// The exit codes of a shell for a program that cannot be executed, and for a missing one.
const CANNOT_EXECUTE: u8 = 126;
const NOT_FOUND: u8 = 127;

const FLAGS: &[Flag] = &[
    Flag::text(
        "path",
        "The path of a KV secret. May be repeated; if keys conflict, the last secret wins.",
    ),
    Flag::text("mount", "The mount path. Each -path is then relative to the mount."),
    Flag::text("prefix", "A prefix for each environment variable name."),
    Flag::boolean(
        "upcase",
        "Convert keys to uppercase, and replace anything but ASCII letters and digits with _.",
    ),
    Flag::boolean(
        "pass-token",
        "Also pass your token, server address and namespace to the command.",
    ),
];

pub(super) const RUN: Command = Command {
    name: "run",
    summary: "Run a command with secrets in its environment",
    usage: "[options] -path=PATH -- COMMAND [ARGS...]",
    about: "Reads KV secrets, and runs a command with one environment variable for each key. The \
            command replaces this process, so it gets all signals and sets the exit code. The \
            secrets are read once.\n\n\
            The variables that contain your token and login credentials are removed. If a secret \
            is missing or a key is not a valid variable name, the command does not start.",
    examples: &[
        ("Run an application:", "strongroom run -path=secret/app -- ./server"),
        (
            "Combine two secrets, and turn db-host into DB_HOST:",
            "strongroom run -path=secret/common -path=secret/app -upcase -- ./server",
        ),
    ],
    flags: &[FLAGS],
    globals: Globals::Http,
    arguments: Arguments::AtLeast(1),
    run,
};

fn run(args: &Args) -> Outcome {
    let paths = args.flags.each("path");
    if paths.is_empty() || paths.contains(&"") {
        return Err(Failure::local("Name a secret with each -path, such as -path=secret/app"));
    }

    let session = Session::open(args)?.without_wrapping();
    let mut command = process::Command::new(args.argument(0));
    command.args(args.rest(1));
    let passes_token = args.flags.is("pass-token");
    for (name, _) in env::vars_os() {
        if names::is_withheld(&name.to_string_lossy(), passes_token) {
            command.env_remove(name);
        }
    }

    let locate = |name: &str| SecretPath::locate(args.flags.text("mount"), name, &session);
    let paths = paths.into_iter().map(locate).collect::<Outcome<Vec<_>>>()?;
    let requests: Vec<_> = paths.iter().map(|path| ApiRequest::get(path.api("data"))).collect();
    session.print_all(&requests)?;

    for path in paths {
        let variables = to_variables(args, &read(&session, &path)?)
            .and_then(|found| protect_token(found, passes_token, session.client().settings()))
            .map_err(|cause| Failure::Local(format!("Cannot use {}: {cause}", path.shown())))?;
        command.envs(variables);
    }
    if passes_token {
        pass_token(&mut command, session.client().settings());
    }
    drop(session);

    warn_of_withheld(&command, passes_token);
    warnings::print();

    // `exec` returns only if it fails.
    let error = command.exec();
    out::error(&format!("Cannot run {}: {}", args.argument(0), pairs::cause(&error)));
    Err(Failure::Exit(if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { CANNOT_EXECUTE }))
}

/// Warns of each credential of the caller that the program does not get, and says how to pass it.
///
/// The token gets no warning: nearly every caller has one, and cron sends mail for any output.
fn warn_of_withheld(command: &process::Command, passes_token: bool) {
    for (name, value) in command.get_envs() {
        let is_lost = value.is_none() && env::var_os(name).is_some_and(|own| !own.is_empty());
        let name = name.to_string_lossy();
        if !is_lost || names::is_token(&name) || !names::is_withheld(&name, passes_token) {
            continue;
        }

        // Unlike `env NAME=value`, a second variable keeps the value out of the process list.
        let is_always_withheld = names::is_withheld(&name, /* passes_token */ true);
        let remedy = if is_always_withheld {
            format!(
                "run: KEEP=\"${name}\" strongroom run ... -- sh -c '{name}=\"$KEEP\" exec COMMAND'\n\
                 Add -prefix, unless the secret may choose the server that gets this credential."
            )
        } else {
            "add -pass-token.".to_owned()
        };
        out::warning(&format!("{name} is withheld from the command. To pass it, {remedy}"));
    }
}

/// Removes or rejects the variables of a secret that could send the caller's token to another
/// server.
///
/// The program can get the token from `-pass-token`, or from the place where `login` has stored it.
/// If neither is possible, all variables are kept.
fn protect_token(
    mut variables: BTreeMap<String, String>,
    passes_token: bool,
    settings: &ClientSettings,
) -> Result<BTreeMap<String, String>, String> {
    if !passes_token && !token_file::may_exist() {
        return Ok(variables);
    }

    let differs_from_environment =
        |name: &str, value: &str| env::var(name).ok().as_deref() != Some(value);
    if !passes_token
        && let Some((name, _)) = variables
            .iter()
            .find(|(name, value)| names::redirects(name) && differs_from_environment(name, value))
    {
        // Without the variable, the program could send a token of the secret to the wrong server.
        return Err(format!(
            "the variable {name} could redirect the token that \"login\" has stored; use -prefix, \
             or set the variable to the same value yourself"
        ));
    }

    // A proxy cannot read a connection to a verified server.
    let is_verified = settings.address.starts_with("https://") && !settings.tls_skip_verify;
    variables.retain(|name, value| {
        let is_left_out = names::configures_network(name)
            || (!is_verified && names::selects_proxy(name))
            || (passes_token && names::configures_client(name));
        if is_left_out && differs_from_environment(name, value) {
            out::warning(&format!(
                "WARNING! {name} is left out, because it could redirect your token. Set this \
                 variable yourself, or use -prefix."
            ));
        }
        !is_left_out
    });
    Ok(variables)
}

/// Sets the token together with the address and the namespace that it belongs to.
fn pass_token(command: &mut process::Command, settings: &ClientSettings) {
    for prefix in client::settings::PREFIXES {
        command.env(format!("{prefix}ADDR"), &settings.address);
        command.env(format!("{prefix}NAMESPACE"), &settings.namespace);
        command.env_remove(format!("{prefix}AGENT_ADDR"));
        if let Some(token) = &settings.token {
            command.env(format!("{prefix}TOKEN"), token.expose());
        }
    }
}

fn read(session: &Session, path: &SecretPath) -> Outcome<Data> {
    let context = format!("Error reading {}", path.shown());
    let reply = session.find(&context, &ApiRequest::get(path.api("data")))?;
    data_of(path, reply.as_ref())
        .ok_or_else(|| Failure::Remote(format!("No value found at {}", path.shown())))
}

/// Returns the variables for the keys of a secret. The error never contains a value.
fn to_variables(args: &Args, data: &Data) -> Result<BTreeMap<String, String>, String> {
    let mut variables = BTreeMap::new();
    for (key, value) in data {
        let name = variable_name(args, key);
        let text = match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        dotenv::write::check(&name, &text).map_err(|cause| with_remedy(cause, key, &name))?;

        // The two further bytes are `=` and the final NUL.
        if name.len() + text.len() + 2 > VARIABLE_BYTES_MAX {
            return Err(format!(
                "the key {key:?} exceeds the 128 KiB of a variable; write it to a file with \"kv get\""
            ));
        }
        if variables.insert(name.clone(), text).is_some() {
            return Err(format!("-upcase gives two keys the name {name}; rename one of them"));
        }
    }
    Ok(variables)
}

/// Explains why a key cannot become the variable `name`, and what the user can do.
fn with_remedy(cause: &str, key: &str, name: &str) -> String {
    match cause {
        dotenv::write::NO_NAME => {
            format!("the key {key:?} {cause}; rename it, or use -upcase or -prefix")
        }
        dotenv::write::CONTROLS => format!(
            "the variable {name} controls which code a program runs; rename its key, or use \
             -prefix"
        ),
        _ => format!("the key {key:?} {cause}; store its value in base64"),
    }
}

fn variable_name(args: &Args, key: &str) -> String {
    let upper = |it: char| if it.is_ascii_alphanumeric() { it.to_ascii_uppercase() } else { '_' };
    let key =
        if args.flags.is("upcase") { key.chars().map(upper).collect() } else { key.to_owned() };
    format!("{}{key}", args.flags.text("prefix").unwrap_or_default())
}
