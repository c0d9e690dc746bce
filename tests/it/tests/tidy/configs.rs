//! Tests of the example configurations and of `core/base/config`.

use config::Config;

use super::{assert_none, files, read};
use crate::support::repository;

/// The module that declares which settings are compared. It names each field, used or not.
const COMPARED: &str = "core/program/server/src/compared";

#[test]
fn example_configurations_load() {
    let complaint = |path: &str| {
        let loaded = Config::load(&[repository().join(path)], &|_| None);
        match loaded {
            Ok(loaded) if loaded.warnings.is_empty() => None,
            Ok(loaded) => Some(format!("{path}: {}", loaded.warnings.join("; "))),
            Err(error) => Some(format!("{path}: {error}")),
        }
    };
    let mut all = files(".hcl");
    all.retain(|file| !file.path.starts_with("config/opentofu/"));
    let examples = all.iter().filter(|file| file.path.starts_with("config/"));
    assert_none(examples.filter_map(|file| complaint(&file.path)).collect());
}

/// Checks that the server uses each field of the configuration. An unused key must be in a
/// `WITHOUT_EFFECT` list, so that the server warns.
#[test]
fn each_field_of_the_configuration_is_used() {
    let (definitions, users): (Vec<_>, Vec<_>) = files(".rs")
        .into_iter()
        .filter(|file| file.path.starts_with("core/") && !file.is_test())
        .filter(|file| !file.path.starts_with(COMPARED))
        .partition(|file| file.path.starts_with("core/base/config/"));
    let mut complaints = Vec::new();
    for file in definitions {
        let mut owner = "";
        for line in file.text.lines() {
            if let Some(name) = line.strip_prefix("pub struct ") {
                owner = name.trim_end_matches(" {");
            }
            let field = line.strip_prefix("    pub ").and_then(|line| line.split_once(": "));
            let is_name = |text: &str| text.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
            let Some((field, _)) = field.filter(|(field, _)| is_name(field)) else { continue };
            if !users.iter().any(|file| uses(&file.text, owner, field)) {
                complaints.push(format!("{}: nobody uses {owner}::{field}", file.path));
            }
        }
    }
    assert_none(complaints);
}

/// A pattern with `..` would let a new setting compile without a declaration.
#[test]
fn the_declaration_of_compared_settings_skips_no_field() {
    for ending in [".rs", "/listener.rs"] {
        let code: String = read(&format!("{COMPARED}{ending}")).split_whitespace().collect();
        assert!(!code.contains("..}"), "{COMPARED}{ending} must name each field");
    }
    let declaration = read(&format!("{COMPARED}.rs"));
    for stanza in ["Lockout", "Seal", "Audit", "Plugin"] {
        let line =
            declaration.lines().find(|it| it.contains(&format!("`{stanza}Stanza`"))).unwrap();
        let code = read(&format!("core/base/config/src/{}.rs", stanza.to_lowercase()));
        let (_, body) = code.split_once(&format!("pub struct {stanza}Stanza {{")).unwrap();
        let lines = body.lines().take_while(|it| *it != "}");
        for (field, _) in lines.filter_map(|it| it.strip_prefix("    pub ")?.split_once(':')) {
            let is_named = field == "location" || line.contains(&format!("`{field}`"));
            assert!(is_named, "{COMPARED}.rs must declare {stanza}Stanza::{field}");
        }
    }
}

/// Reports whether Rust source code reads a struct field, as `.field` or in a pattern `Owner {
/// field, … }`.
fn uses(text: &str, owner: &str, field: &str) -> bool {
    let is_word = |rest: &str| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    let (access, opening) = (format!(".{field}"), format!("{owner} {{"));
    let mut accesses = text.match_indices(&access);
    let mut patterns = text.split(&opening).skip(1);
    accesses.any(|(at, _)| is_word(&text[at + access.len()..]))
        || patterns.any(|rest| {
            let pattern = rest.split('}').next().unwrap_or_default();
            pattern.split([',', ' ', '\n']).any(|word| word == field)
        })
}
