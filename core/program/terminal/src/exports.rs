//! Writes the shell commands that point the CLI at a server.

use std::env;

use client::settings::PREFIXES;

/// Prefix of the exported variables. It has the lowest precedence, so a `VAULT_ADDR` that the user
/// sets later takes effect.
const EXPORTED: &str = "VAULT_";
/// The settings that belong to one server.
const OF_A_SERVER: [&str; 8] = [
    "PROXY_ADDR",
    "HTTP_PROXY",
    "NAMESPACE",
    "TOKEN",
    "CACERT",
    "CACERT_BYTES",
    "CAPATH",
    "TLS_SERVER_NAME",
];

/// Returns the commands for any POSIX shell, each on a line after `margin`. `settings` has names
/// without a prefix, and values that are quoted for a shell.
///
/// The first command unsets the variables that would take precedence over the exported ones. It
/// also unsets the variables of this process that belong to another server.
pub fn commands(margin: &str, settings: &[(&str, String)]) -> String {
    let mut removed = Vec::new();
    for (name, _) in settings {
        let prefixes = PREFIXES.into_iter().filter(|prefix| *prefix != EXPORTED);
        removed.extend(prefixes.map(|prefix| format!("{prefix}{name}")));
    }
    // The address of an agent would take precedence over that of the server.
    removed.extend(variable_names("AGENT_ADDR"));

    let others = OF_A_SERVER.into_iter().filter(|name| settings.iter().all(|it| it.0 != *name));
    removed.extend(others.flat_map(variable_names).filter(|it| env::var_os(it).is_some()));

    let mut text = format!("{margin}unset {}", removed.join(" "));
    for (name, value) in settings {
        text.push_str(&format!("\n{margin}export {EXPORTED}{name}={value}"));
    }
    text
}

/// Returns the names of a setting's environment variables, one for each prefix.
fn variable_names(name: &str) -> impl Iterator<Item = String> {
    PREFIXES.into_iter().map(move |prefix| format!("{prefix}{name}"))
}
