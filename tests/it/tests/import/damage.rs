//! Damaged entries whose loss would lift a restriction.

use serde_json::{Value, json};
use testkit::authority::Authority;

use super::harness::{Api, Destination, OldVault};
use crate::support::{FILE, free_address};

/// Returns the storage key of the first entry in a folder of a mount.
async fn first_key(api: &Api, mount: &str, folder: &str) -> String {
    let (table, class) = match mount.strip_prefix("auth/") {
        Some(_) => ("sys", "auth"),
        None => ("sys/mounts", "logical"),
    };
    let uuid = api.read(&format!("{table}/{mount}")).await["uuid"].clone();
    let folder = format!("{class}/{}/{folder}", uuid.as_str().unwrap());
    let listed = api.ok(&format!("LIST sys/raw/{folder}"), Value::Null).await;
    format!("{folder}{}", listed["data"]["keys"][0].as_str().unwrap())
}

/// Writes one restriction of each kind, and returns their storage keys.
async fn restrict(api: &Api) -> [String; 5] {
    for kind in ["cert", "aws"] {
        api.write(&format!("sys/auth/{kind}"), json!({ "type": kind })).await;
    }
    api.write("auth/cert/crls/list", json!({"crl": Authority::default().crl("root", true)})).await;
    let url = format!("http://{}", free_address());
    let client = json!({
        "access_key": "a", "secret_key": "b", "endpoint": url, "iam_endpoint": url,
        "sts_endpoint": url, "sts_region": "us-east-1", "iam_server_id_header_value": "vault.test",
    });
    api.write("auth/aws/config/client", client).await;
    api.write("identity/entity", json!({"disabled": true})).await;
    api.mount("pki", "pki").await;
    api.write("pki/root/generate/internal", json!({"common_name": "ca", "key_type": "ec"})).await;
    let role = json!({"allow_any_name": true, "key_type": "ec", "allowed_domains_template": true});
    api.write("pki/roles/any", role).await;
    let leaf = api.write("pki/issue/any", json!({"common_name": "leaf", "ttl": "1h"})).await;
    api.write("pki/revoke", json!({"serial_number": leaf["serial_number"]})).await;
    [
        first_key(api, "auth/cert", "crls/").await,
        first_key(api, "auth/aws", "config/").await,
        first_key(api, "identity", "packer/buckets/").await,
        first_key(api, "pki", "revoked/").await,
        "sys/policy/default".to_owned(),
    ]
}

#[tokio::test]
async fn skipping_a_damaged_entry_lifts_no_restriction_silently() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let api = &vault.api.clone();
    let keys = restrict(api).await;
    let token = api.token("auth/token/create", json!({"policies": ["default"]})).await;
    vault.stop().await;

    let destination = Destination::new(&vault, FILE);
    let wide = destination.import(&vault, &vault.config(), &["-skip=pki/certs"]).await;
    assert!(wide.says("revocations: 1") && wide.says("pki/certs names nothing"), "{}", wide.text);

    let flags = keys.map(|key| vault.damage(&key));
    let mut flags = flags.each_ref().map(String::as_str).to_vec();
    let refused = destination.import(&vault, &vault.config(), &flags).await;
    assert_eq!(refused.skips(), ["-skip=auth/aws/", "-skip=auth/cert/"], "{}", refused.text);
    for note in ["disabled users may log in again", "stays behind is valid again", "values with *"]
    {
        assert!(refused.says(note), "{}", refused.text);
    }
    flags.splice(..2, refused.skips());
    let outcome = destination.import(&vault, &vault.config(), &flags).await;
    assert!(outcome.succeeded, "{}", outcome.text);
    let _server = destination.start(&vault).await;
    assert_eq!(api.with_token(&token).status("POST cubbyhole/a", json!({"a": 1})).await, 403);
}
