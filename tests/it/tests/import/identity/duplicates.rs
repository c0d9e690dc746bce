//! Tests of names that occur twice. Vault tolerates them in its storage, but its API creates none.

use serde_json::{Value, json};

use super::{create, enable};
use crate::{
    import::harness::{Api, Destination, OldVault},
    support::FILE,
};

/// Creates an entity and a group with this name, and aliases with this name for two others. Returns
/// the paths of these four objects, and then those of the owners of the aliases.
async fn create_all(api: &Api, name: &str, accessor: &str) -> (Vec<String>, Vec<String>) {
    let (mut named, mut owners) = (Vec::new(), Vec::new());
    for (kind, fields) in [("entity", json!({})), ("group", json!({"type": "external"}))] {
        named.push(format!("{kind}/id/{}", create(api, kind, json!({ "name": name })).await));
        let owner = create(api, kind, fields).await;
        let alias = json!({"name": name, "mount_accessor": accessor, "canonical_id": owner});
        let id = create(api, &format!("{kind}-alias"), alias).await;
        named.push(format!("{kind}-alias/id/{id}"));
        owners.push(format!("{kind}/id/{owner}"));
    }
    (named, owners)
}

/// Copies each bucket to a key that Vault does not use, and that comes after all others.
async fn copy_buckets(api: &Api) {
    let mount = api.read("sys/mounts/identity").await;
    for folder in ["packer/buckets", "packer/group/buckets"] {
        let folder = format!("sys/raw/logical/{}/{folder}/", mount["uuid"].as_str().unwrap());
        let listed = api.ok(&format!("LIST {folder}"), Value::Null).await;
        for name in listed["data"]["keys"].as_array().unwrap() {
            let name = name.as_str().unwrap();
            let bucket = api.read(&format!("{folder}{name}?encoding=base64")).await;
            let copy = json!({"value": bucket["value"], "encoding": "base64"});
            api.write(&format!("{folder}999{name}"), copy).await;
        }
    }
}

#[tokio::test]
async fn a_name_that_differs_only_in_case_stops_the_import() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let api = &vault.api.clone();
    let accessor = enable(api, "userpass", json!({"type": "userpass"})).await;
    let (copied, owners) = create_all(api, "ada", &accessor).await;
    copy_buckets(api).await;
    for path in copied.iter().chain(&owners) {
        api.ok(&format!("DELETE identity/{path}"), Value::Null).await;
    }
    let (kept, _) = create_all(api, "ADA", &accessor).await;
    vault.stop().await;

    let destination = Destination::new(&vault, FILE);
    let refused = destination.import(&vault, &vault.config(), &[]).await;
    let words = refused.text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!refused.succeeded, "{words}");
    for (copied, kept) in copied.iter().zip(&kept) {
        let reason = format!("{} has the same name", kept.rsplit('/').next().unwrap());
        assert!(words.contains(copied) && words.contains(&reason), "{copied}: {words}");
    }
    let skips: Vec<String> = copied.iter().map(|path| format!("-skip=identity/{path}")).collect();
    let skips: Vec<&str> = skips.iter().map(String::as_str).collect();
    let skipped = destination.import(&vault, &vault.config(), &skips).await;
    assert!(skipped.succeeded, "{}", skipped.text);
    let _server = destination.start(&vault).await;
    for (copied, kept) in copied.iter().zip(&kept) {
        assert_eq!(api.read(&format!("identity/{kept}")).await["name"], "ADA");
        assert_eq!(api.status(&format!("GET identity/{copied}"), Value::Null).await, 404);
    }
}
