//! Builds the environment of the program, with every key of its secrets or not at all.
//!
//! The program does not inherit the variables with the caller's credentials for the server.
//! `-pass-token` passes only the token and the settings that a request with it needs. A secret also
//! must not change a variable that makes the program send the caller's token to another server.

use std::{
    collections::BTreeMap,
    env,
    ffi::{OsStr, OsString},
    process::Command,
};

use client::{ApiRequest, ClientSettings};
use serde_json::Value;
use terminal::{Args, Failure, Outcome, out};

use super::names;
use crate::{
    commands::kv::{SecretPath, dotenv, export::data_of, files::Data},
    session::Session,
    token_file,
};

/// Maximum length of `NAME=value` with its final NUL byte, as Linux defines it.
const VARIABLE_BYTES_MAX: usize = 128 << 10;

/// The differences between the program's environment and our own. `None` removes a variable.
pub(super) type Changes = BTreeMap<OsString, Option<String>>;

/// Sets and removes the variables of a command.
pub(super) fn apply<'c>(command: &'c mut Command, changes: &Changes) -> &'c mut Command {
    for (name, value) in changes {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command
}

/// Finds the mount of each `-path`. With `warns`, also warns of a path that looks like an API path.
pub(super) fn locate(args: &Args, session: &Session, warns: bool) -> Outcome<Vec<SecretPath>> {
    let find = if warns { SecretPath::locate } else { SecretPath::look_up };
    let paths = args.flags.each("path").into_iter();
    let paths = paths.map(|name| find(args.flags.text("mount"), name, session));
    let paths = paths.collect::<Outcome<Vec<_>>>()?;

    match paths.iter().find(|path| path.has_other_engine && args.flags.is("watch")) {
        None => Ok(paths),
        Some(path) => Err(Failure::Local(format!(
            "Cannot watch {}: it is not a KV secret, so each read could create new credentials; \
             remove -watch, or let the program read it with -pass-token",
            path.shown()
        ))),
    }
}

/// Reads the secrets, and returns the program's environment. Sets `has_lease` if a secret has one.
pub(super) fn read(
    args: &Args,
    session: &Session,
    paths: &[SecretPath],
    has_lease: &mut bool,
) -> Outcome<Changes> {
    let requests: Vec<_> = paths.iter().map(|path| ApiRequest::get(path.api("data"))).collect();
    session.print_all(&requests)?;

    let (settings, passes_token) = (session.client().settings(), args.flags.is("pass-token"));
    let passed = if passes_token { token_variables(settings) } else { Changes::new() };
    let own_names = env::vars_os().map(|(name, _)| name);
    let withheld = own_names.filter(|it| names::is_withheld(&it.to_string_lossy(), passes_token));
    let mut changes: Changes = withheld.map(|name| (name, None)).chain(passed.clone()).collect();

    for (path, request) in paths.iter().zip(&requests) {
        let reply = session.find(&format!("Error reading {}", path.shown()), request)?;
        let data = data_of(path, reply.as_ref())
            .ok_or_else(|| Failure::Remote(format!("No value found at {}", path.shown())))?;
        let lease = reply.as_ref().and_then(|reply| reply.member("lease_id")?.as_str());
        *has_lease |= lease.is_some_and(|id| !id.is_empty());

        let variables = to_variables(args, &data)
            .and_then(|found| protect_token(&found, &passed, settings).map(|()| found))
            .map_err(|cause| Failure::Local(format!("Cannot use {}: {cause}", path.shown())))?;
        changes.extend(variables.into_iter().map(|(name, value)| (name.into(), Some(value))));
    }
    Ok(changes)
}

/// Fails if a secret changes a variable that could send the caller's token to another server.
///
/// The program can get the token from `passed`, the variables of `-pass-token`, or from the place
/// where `login` has stored it. If neither is possible, all variables are allowed.
fn protect_token(
    variables: &BTreeMap<String, String>,
    passed: &Changes,
    settings: &ClientSettings,
) -> Result<(), String> {
    let passes_token = !passed.is_empty();
    // A proxy cannot read a connection to a verified server.
    let is_verified = settings.address.starts_with("https://") && !settings.tls_skip_verify;
    let could_redirect = |name: &str| {
        names::redirects(name)
            || names::configures_network(name)
            || (!is_verified && names::selects_proxy(name))
            || (passes_token && names::configures_client(name))
    };

    let is_unchanged = |name: &str, value: &str| match passed.get(OsStr::new(name)) {
        Some(exported) => exported.as_deref() == Some(value),
        None => env::var_os(name).is_some_and(|own| own == value),
    };
    let rejected =
        variables.iter().filter(|(name, value)| could_redirect(name) && !is_unchanged(name, value));
    let rejected = Vec::from_iter(rejected.map(|(name, _)| name.as_str())).join(", ");
    if rejected.is_empty() || !(passes_token || token_file::may_exist()) {
        return Ok(());
    }

    let origin = if passes_token { "of -pass-token" } else { "that \"login\" has stored" };
    Err(format!(
        "{rejected} could redirect the token {origin}; use -prefix, or set each of these variables \
         to the same value yourself"
    ))
}

/// Returns the variables with the token, and with the address and the namespace that it belongs to.
fn token_variables(settings: &ClientSettings) -> Changes {
    let mut changes = Changes::new();
    for prefix in client::settings::PREFIXES {
        let mut set = |name: &str, value: Option<&str>| {
            changes.insert(format!("{prefix}{name}").into(), value.map(str::to_owned));
        };
        set("ADDR", Some(&settings.address));
        set("NAMESPACE", Some(&settings.namespace));
        set("AGENT_ADDR", None);
        if let Some(token) = &settings.token {
            set("TOKEN", Some(token.expose()));
        }
    }
    changes
}

/// Warns of each credential of the caller that the program does not get, and says how to pass it.
///
/// The token gets no warning: nearly every caller has one, and cron sends mail for any output.
pub(super) fn warn_of_withheld(changes: &Changes, passes_token: bool) {
    for (name, value) in changes {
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
