//! Keeps the tables of rules complete: against the contracts, the cases and the faulty providers.

use std::{collections::BTreeSet, fs, path::Path};

use super::{CONTRACTS, Rule, storage};

const API: &str = "../../core/plugin-api/src";

/// Returns the text of a file, or of all Rust files below a folder except the tables themselves.
fn source(path: impl AsRef<Path>) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if path.is_dir() && !path.ends_with("rules") {
        fs::read_dir(path).unwrap().map(|entry| source(entry.unwrap().path())).collect()
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        fs::read_to_string(path).unwrap()
    } else {
        String::new()
    }
}

/// Returns the doc comments of Rust code as one line, with each link reduced to its text.
fn prose(code: &str) -> String {
    let lines = code.lines().map(str::trim);
    let lines = lines.filter_map(|line| line.strip_prefix("/// ").or(line.strip_prefix("//! ")));
    let lines: Vec<&str> = lines.map(|line| line.trim().trim_start_matches("- ")).collect();
    let mut text = lines.join(" ");
    while let Some((before, link)) = text.split_once("](") {
        text = format!("{before}{}", link.split_once(')').unwrap().1);
    }
    text.replace(['[', ']'], "")
}

fn sentences(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(". ").map(str::trim)
}

fn all_rules() -> impl Iterator<Item = &'static Rule> {
    CONTRACTS
        .into_iter()
        .flat_map(|(_, rules)| rules)
        .chain(storage::CLUSTERED)
        .chain([storage::NO_KILL])
}

#[test]
fn each_sentence_of_a_contract_has_a_rule() {
    let mut missing = Vec::new();
    for (contract, rules) in CONTRACTS {
        let code = source(format!("{API}/{}.rs", contract.replace('-', "_")));
        let start = code.find("\npub trait ").unwrap();
        let text = prose(&code[..start + code[start..].find("\n}").unwrap()]);
        assert!(sentences(&text).count() > 10, "{text}");
        let known: BTreeSet<&str> = rules.iter().flat_map(|rule| sentences(rule.text)).collect();
        let unknown = sentences(&text).filter(|sentence| !known.contains(sentence));
        missing.extend(unknown.map(|sentence| format!("{contract}: {sentence}")));
    }
    assert!(missing.is_empty(), "add these sentences to src/rules: {missing:#?}");
}

#[test]
fn each_rule_quotes_the_plugin_api() {
    let text = prose(&source(API));
    let quoted = all_rules().flat_map(|rule| sentences(rule.text));
    let outdated: Vec<&str> = quoted.filter(|sentence| !text.contains(sentence)).collect();
    assert!(outdated.is_empty(), "no contract has these sentences: {outdated:#?}");
}

#[test]
fn each_tested_rule_has_a_faulty_provider_that_its_cases_find() {
    let suite = source("src");
    let checks: String = source("tests/canaries").split_whitespace().collect();
    for Rule { text, cases, canaries, .. } in all_rules() {
        assert_eq!(cases.is_empty(), canaries.is_empty(), "{text}");
        for id in cases.split_whitespace() {
            let exists = [',', ';'].iter().any(|end| suite.contains(&format!("{id:?}{end}")));
            assert!(exists, "there is no case {id}: {text}");
        }
        for canary in canaries.split_whitespace() {
            let finds = |id: &str| checks.contains(&format!("::{canary},{id:?}"));
            assert!(cases.split_whitespace().any(finds), "{cases} do not find {canary}: {text}");
        }
    }
}
