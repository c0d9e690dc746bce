//! Items that restrict the logins of a whole mount.

use serde_json::json;
use testkit::authority::Authority;

use super::enable;
use crate::{
    import::harness::{Destination, OldVault},
    support::{FILE, free_address},
};

#[tokio::test]
async fn a_mount_does_not_move_without_its_restrictions() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let (destination, api) = (Destination::new(&vault, FILE), &vault.api.clone());
    enable(api, "cert", "cert").await;
    let crl = Authority::default().crl("root", true);
    api.write("auth/logins-cert/crls/list", json!({ "crl": crl })).await;
    let url = format!("http://{}", free_address());
    for (name, header) in [("bound", "vault.test"), ("open", "")] {
        enable(api, name, "aws").await;
        let client = json!({
            "access_key": "a", "secret_key": "b", "endpoint": url, "iam_endpoint": url,
            "sts_endpoint": url, "sts_region": "us-east-1", "iam_server_id_header_value": header,
        });
        api.write(&format!("auth/logins-{name}/config/client"), client).await;
    }
    vault.stop().await;

    let open = "-skip=auth/logins-open/config/client";
    let items = [open, "-skip=auth/logins-cert/crls/list", "-skip=auth/logins-bound/config/client"];
    let refused = destination.import(&vault, &vault.config(), &items).await;
    let words = refused.text.split_whitespace().collect::<Vec<_>>().join(" ");
    let reasons = ["a CRL does not move", "config/client does not move"];
    assert!(!refused.succeeded && reasons.iter().all(|it| words.contains(it)), "{}", refused.text);
    let mounts = [open, "-skip=auth/logins-cert/", "-skip=auth/logins-bound/"];
    let outcome = destination.import(&vault, &vault.config(), &mounts).await;
    assert!(outcome.succeeded, "{}", outcome.text);
}
