//! Writes the shell commands that point the CLI at a server.

use std::env;

use client::settings::PREFIXES;

/// Prefix of the exported variables. It is the weakest, so that a later `VAULT_ADDR` takes effect.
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
/// The first command removes the variables that would take precedence over the exported ones, and
/// those that this process has for another server.
pub fn commands(margin: &str, settings: &[(&str, String)]) -> String {
    let mut removed = Vec::new();
    for (name, _) in settings {
        let prefixes = PREFIXES.into_iter().filter(|prefix| *prefix != EXPORTED);
        removed.extend(prefixes.map(|prefix| format!("{prefix}{name}")));
    }
    removed.extend(variables("AGENT_ADDR"));

    let others = OF_A_SERVER.into_iter().filter(|name| settings.iter().all(|it| it.0 != *name));
    removed.extend(others.flat_map(variables).filter(|it| env::var_os(it).is_some()));

    let mut text = format!("{margin}unset {}", removed.join(" "));
    for (name, value) in settings {
        text.push_str(&format!("\n{margin}export {EXPORTED}{name}={value}"));
    }
    text
}

fn variables(name: &str) -> impl Iterator<Item = String> {
    PREFIXES.into_iter().map(move |prefix| format!("{prefix}{name}"))
}
