//! Tests of the `service_registration` stanza.

use super::PodRegistration;
use crate::Config;

fn load(text: &str, variables: &[(&str, &str)]) -> (Option<PodRegistration>, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("c.hcl");
    std::fs::write(&file, format!("storage \"inmem\" {{}}\n{text}")).unwrap();
    let env = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    let loaded = Config::load(&[file], &env).unwrap();
    (loaded.config.pod_registration, loaded.warnings)
}

#[test]
fn variables_take_precedence_over_keys() {
    let pod = |namespace: &str, name: &str| {
        (Some(PodRegistration { namespace: Some(namespace.into()), pod_name: name.into() }), vec![])
    };
    let stanza = "service_registration \"kubernetes\" { namespace = \"a\" pod_name = \"b\" }";
    let variables = [("VAULT_K8S_NAMESPACE", "c"), ("BAO_K8S_POD_NAME", "d")];
    assert_eq!(load(stanza, &[]), pod("a", "b"));
    assert_eq!(load(stanza, &variables), pod("c", "d"));
    assert_eq!(load("", &variables), (None, vec![]));
}

#[test]
fn mistakes_are_errors() {
    let good = "service_registration \"kubernetes\" { pod_name = \"b\" }\n";
    for (text, want) in [
        ("service_registration \"kubernetes\" {}", "STRONGROOM_K8S_POD_NAME"),
        ("service_registration \"kubernetes\" { pod_name = [] }", "must be a string"),
        ("service_registration = true", "must be a block"),
        ("service_registration \"nomad\" { address = \"a\" }", "not \"nomad\""),
        (good.repeat(2).as_str(), "a second service_registration stanza"),
        (good.replace('}', "namespaze = 1 }").as_str(), "or write \"namespace\""),
    ] {
        let texts = ["storage \"inmem\" {}", text];
        let error = Config::from_texts("c.hcl", &texts, &|_| None).unwrap_err().to_string();
        assert!(error.contains(want), "{text}: {error}");
    }
}
