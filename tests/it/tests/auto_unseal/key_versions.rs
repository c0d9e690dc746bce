//! Tests of the move to another KMS key or key version.

use std::fs;

use client::{ApiRequest, Client};
use serde_json::json;
use testkit::poll::retry_async;

use super::kms::{AZURE_KEY, Kms};
use crate::{
    page::Page,
    replication::site::{Site, SiteSettings, Storage},
    support::{TestServer, create_token},
};

const REWRAP: &str = "sys/seals/root-key/rewrap";

/// Returns the ID of the key that wraps the root key and the recovery key.
async fn key_id(client: &Client, seal: &str) -> String {
    let reply = client.read(&format!("sys/seals/{seal}")).await.unwrap().unwrap();
    let data = reply.data().unwrap();
    assert_eq!(data["key_id"], data["recovery_key_id"]);
    data["key_id"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewrap_and_a_new_root_key_follow_a_rotation_in_key_vault() {
    let kms = Kms::azure().await;
    let settings = SiteSettings::new("east", Storage::File);
    let variables = kms.variables.clone();
    let site = SiteSettings { stanzas: kms.stanza(""), variables, ..settings }.start().await;
    let root = site.client().await;
    let rotate = || {
        let rotated = kms.change("POST", &json!({}));
        rotated["key"]["kid"].as_str().unwrap().rsplit('/').next().unwrap().to_owned()
    };

    let version = rotate();
    site.write(REWRAP, json!({})).await;
    assert_eq!(key_id(&root, "azurekeyvault").await, format!("{AZURE_KEY}:{version}"));

    let version = rotate();
    site.write("sys/rotate/root", json!({})).await;
    until_shown(&site, "sys/seals", &version).await;
}

/// Returns a seal that wraps with one of the keys 1 and 2, and unwraps with both.
fn stanza(current: u8) -> String {
    let previous = 3 - current;
    format!(
        "seal \"static\" {{\n current_key_id = \"key-{current}\"\n current_key = \"{current:064}\"\n \
         previous_key_id = \"key-{previous}\"\n previous_key = \"{previous:064}\"\n}}\n"
    )
}

async fn use_second_key(server: &TestServer) {
    let text = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), text.replace(&stanza(1), &stanza(2))).unwrap();
    server.reload().await;
}

async fn until_shown(site: &Site, path: &str, part: &str) -> String {
    retry_async(async || {
        let reply = site.client().await.send(&ApiRequest::get(path)).await;
        let text = reply.map_err(|it| it.to_string())?.text;
        if text.contains(part) { Ok(text) } else { Err(text) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_with_a_retired_key_is_not_ready_and_does_not_return_to_it() {
    let settings = SiteSettings::new("east", Storage::Raft);
    let site = SiteSettings { nodes: 3, stanzas: stanza(1), ..settings }.start().await;
    let report = "sys/ha-status/connectivity";
    let first = site.active().await;

    let standby = &site[(first + 1) % 3].server;
    let original = fs::read(standby.config()).unwrap();
    use_second_key(standby).await;
    let text = until_shown(&site, report, "would move the root key").await;
    assert!(!text.contains("not-ready"), "{text}");
    fs::write(standby.config(), original).unwrap();
    standby.reload().await;

    use_second_key(&site[first].server).await;
    until_shown(&site, report, "is outdated on the standby").await;
    let text = until_shown(&site, report, "\"not-ready\"").await;
    assert!(!text.contains("Seal static"), "{text}");

    site[first].with_token(&site.token).write("sys/seal", &json!({})).await.unwrap();
    site.logged("cannot update the stored key").await;
    assert_eq!(key_id(&site.client().await, "static").await, "key-2");

    site.write(REWRAP, json!({})).await;
    assert_eq!(key_id(&site.client().await, "static").await, "key-1");
    until_shown(&site, report, "\"state\":\"ready\"").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_policy_of_the_manual_works_on_a_dr_secondary() {
    let site = |name| SiteSettings { stanzas: stanza(1), ..SiteSettings::new(name, Storage::Raft) };
    let (west, mut east) = tokio::join!(site("west").start(), site("east").start());
    let section = Page::read("docs/seals/key-versions.md").lines("Grant access").join("\n");
    let policy = section.split("```").nth(1).unwrap().trim_start_matches("hcl");
    west.write("sys/policies/acl/keys", json!({"policy": policy})).await;
    east.join("dr", &west).await;

    let token = json!({"type": "batch", "no_parent": true, "policies": ["keys"]});
    east.token = create_token(&west.client().await, token).await;
    until_shown(&east, "sys/seals", "key-1").await;
    east.write(REWRAP, json!({})).await;
    east.client().await.read("sys/verify").await.unwrap();
}
