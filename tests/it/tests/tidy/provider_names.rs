//! The core asks a provider for its properties and capabilities, and does not compare its name.

use super::{assert_none, files, folders};

/// Text by which a line counts as a comparison, or as a constant for one.
const COMPARISONS: [&str; 9] =
    ["==", "!=", "=>", "\" |", "| \"", "matches!", "contains(", "starts_with(", "&str ="];
const ANY: usize = usize::MAX;

/// Path prefixes below `core/` that may compare names, with the maximum number of lines in a file.
const ALLOWED: &[(&str, usize)] = &[
    // The configuration, the environment variables and the stored data of Vault.
    ("base/config/src/env.rs", 1),
    ("base/config/src/seal.rs", 1),
    ("base/config/src/seal/variables.rs", ANY),
    ("base/config/src/stanza.rs", 1),
    ("program/import/", ANY),
    ("program/offline/src/import/destination.rs", 1),
    ("program/server/src/cloud_keys.rs", 2),
    // The list of the bundled providers, their own names, and the templates of the wizard.
    ("program/server/src/providers.rs", 2),
    ("clients/objects/src/service.rs", 3),
    ("store/seal/src/static_key.rs", 1),
    ("program/setup/", 1),
    // Guards that know the settings or the files of particular providers.
    ("program/offline/src/migration/open.rs", 1),
    ("program/server/src/snapshot_buckets/overlap.rs", 4),
    // The lifetime `'static`.
    ("base/outlined/", 1),
    // The same words name secrets engines, auth methods, audit devices, other services and a type.
    ("auth/", ANY),
    ("plugin-api/src/settings/value_type.rs", 1),
    ("engines/", ANY),
    ("services/audit/", ANY),
    ("clients/cloud/src/aws_partitions.rs", 2),
    ("clients/discovery/", ANY),
    ("clients/sql/src/notation.rs", 1),
    ("base/config/src/initialize.rs", 1),
    ("base/config/src/registration.rs", 1),
    ("program/offline/src/checks/system.rs", 1),
    ("requests/supervision/src/probes", 3),
    ("requests/sys/src/recover/mounts.rs", 2),
    ("services/replication/src/link/profile.rs", 1),
];

/// Returns the names of the bundled providers, each in quotes.
fn quoted_names() -> Vec<String> {
    let crates = folders("plugins");
    let names = crates.iter().filter_map(|folder| Some(folder.split_once('-')?.1));
    names.chain(["inmem", "static"]).map(|name| format!("\"{name}\"")).collect()
}

fn compares_name(line: &str, names: &[String]) -> bool {
    line.contains('"')
        && !line.starts_with("//")
        && !line.contains("feature = ")
        && COMPARISONS.iter().any(|it| line.contains(it))
        && names.iter().any(|name| line.contains(name))
}

#[test]
fn the_core_compares_no_names_of_providers() {
    let (names, mut complaints) = (quoted_names(), Vec::new());
    assert!(compares_name("kind.starts_with(\"inmem\")", &names));
    assert!(compares_name("matches!(label, \"consul\" | \"mysql\")", &names));
    for file in [".rs", ".ts", ".tsx"].into_iter().flat_map(files).filter(|it| !it.is_test()) {
        let Some(path) = file.path.strip_prefix("core/") else { continue };
        let lines = file.text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
        let lines = lines.filter(|line| path.ends_with(".rs") || line.contains("storage_type"));
        let found: Vec<_> = lines.filter(|line| compares_name(line, &names)).collect();
        let allowed = ALLOWED.iter().find(|(prefix, _)| path.starts_with(prefix));
        if found.len() > allowed.map_or(0, |(_, lines)| *lines) {
            complaints.push(format!(
                "core/{path} compares the name of a provider; use plugin_api::Properties or \
                 Capabilities, or extend ALLOWED if the name is data: {found:#?}"
            ));
        }
    }
    assert_none(complaints);
}
