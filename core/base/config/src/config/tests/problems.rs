//! Tests that one run finds all problems of a configuration.

use crate::{Config, Error, OnlyRaft, Rejection};

fn examine(name: &str, text: &str) -> Rejection {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(name);
    std::fs::write(&file, text).unwrap();
    Config::examine(&[file], &|_| None, |text| Ok(text.to_owned()), &OnlyRaft).unwrap_err()
}

/// Returns the line and the key of each problem, sorted.
fn subjects(rejection: &Rejection) -> Vec<(u32, &str)> {
    let subjects = rejection.error.problems().iter().map(|problem| match problem {
        Error::Setting { location, key, .. } => (location.line, key.as_str()),
        Error::NoCertificate { location, missing } => (location.line, *missing),
        other => panic!("{other}"),
    });
    let mut subjects: Vec<_> = subjects.collect();
    subjects.sort_unstable();
    subjects
}

#[test]
fn each_problem_is_named_once_and_without_its_consequences() {
    let text = r#"storage "raft" { path = "p"
          retry_join { leader_api_adr = "https://a" } }
        audti = 1
        ui = "perhaps"
        cluster_name = "a"
        cluster_name = "b"
        listener "tcp" {
          tls_disbale = true
          zone = 1 }
        listener "tcp" {}
        entropy "seal" {}"#;
    let rejection = examine("c.hcl", text);

    let want = [
        (2, "leader_api_adr"),
        (3, "audti"),
        (4, "ui"),
        (6, "cluster_name"),
        (8, "tls_disbale"),
        (9, "zone"),
        (10, "tls_cert_file"),
        (11, "entropy"),
    ];
    assert_eq!(subjects(&rejection), want);
    assert_eq!(rejection.error.to_string().lines().count(), want.len());
}

#[test]
fn json_on_one_line_has_all_its_problems_named() {
    let text = r#"{"storage": {"inmem": {}}, "a": 1, "listener": [{"tcp": {"b": 1}}], "c": 1}"#;
    assert_eq!(subjects(&examine("c.json", text)), [(1, "a"), (1, "b"), (1, "c")]);
}

#[test]
fn the_rest_never_has_a_provider_with_changed_settings() {
    let rest = |more: &str| examine("c.hcl", &format!("storage \"inmem\" {{}}\n{more}")).rest;
    assert_eq!(rest("ui = 7\nseal \"static\" {}").unwrap().config.seals.len(), 1);
    assert!(rest("seal \"shamir\" { zone = 1 }").is_some());
    assert!(rest("seal \"static\" { disallow_env_vars = 7 }").is_none());
}

#[test]
fn the_number_of_problems_has_a_limit() {
    let keys: Vec<_> = (0..500).map(|number| format!("key{number} = 1")).collect();
    let rejection = examine("c.hcl", &format!("storage \"inmem\" {{}}\n{}", keys.join("\n")));
    assert_eq!(rejection.error.problems().len(), crate::limits::PROBLEMS_MAX + 1);
}
