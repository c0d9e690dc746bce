//! Writes the shell commands that point the CLI at a server.

use client::settings::PREFIXES;

/// Prefix of the exported variables. It is the weakest, so that a later `VAULT_ADDR` takes effect.
const EXPORTED: &str = "VAULT_";

/// Returns the commands for any POSIX shell, each on a line after `margin`. `settings` has names
/// without a prefix, and values that are quoted for a shell.
///
/// The first command removes the variables that would take precedence over the exported ones.
pub fn commands(margin: &str, settings: &[(&str, String)]) -> String {
    let mut stronger = Vec::new();
    for (name, _) in settings {
        let prefixes = PREFIXES.into_iter().filter(|prefix| *prefix != EXPORTED);
        stronger.extend(prefixes.map(|prefix| format!("{prefix}{name}")));
    }
    stronger.extend(PREFIXES.map(|prefix| format!("{prefix}AGENT_ADDR")));

    let mut text = format!("{margin}unset {}", stronger.join(" "));
    for (name, value) in settings {
        text.push_str(&format!("\n{margin}export {EXPORTED}{name}={value}"));
    }
    text
}
