//! Tests the data format, which keeps older releases away from features that they would misread.

use serde_json::{Value, json};

use super::{content::assert_intact, fixture::Fixture, releases::SETTINGS};
use crate::{
    import::harness::Api,
    replication::{
        link::{DR, PERFORMANCE},
        site::{Site, SiteSettings, Storage},
    },
    support::{RELEASE_0_2_0, TestServer, binary, release},
};

const ENFORCEMENT: &str = "identity/mfa/login-enforcement/all";

async fn api(site: &Site) -> Api {
    Api::of(site.client().await)
}

/// Creates an auth method and an MFA method in a namespace, and returns the body of an enforcement.
async fn enforcement(site: &Site, namespace: &str) -> Value {
    site.write(&format!("{namespace}sys/auth/userpass"), json!({"type": "userpass"})).await;
    let path = format!("{namespace}identity/mfa/method/totp");
    let method = api(site).await.write(&path, json!({"issuer": "a"})).await;
    json!({"mfa_method_ids": [method["method_id"]], "auth_method_types": ["userpass"]})
}

fn secret() -> Value {
    json!({"data": {"a": "b"}})
}

/// Mounts KV version 2, and returns a new secret with the longest possible path. Its next version
/// needs data format 3.
async fn longest_secret(api: &Api, namespace: &str) -> String {
    api.write(&format!("{namespace}sys/mounts/long"), json!({"type": "kv-v2"})).await;
    for length in (1800..2048).rev() {
        let path = format!("{namespace}long/data/{}", "a".repeat(length));
        if api.call(&format!("POST {path}"), secret()).await.status == 200 {
            return path;
        }
    }
    panic!("the storage accepts no long path");
}

#[tokio::test]
async fn a_forwarded_write_in_a_namespace_raises_the_format_of_all_clusters() {
    let start = |name| Site::start(name, Storage::File);
    let (west, mut east, mut south) = tokio::join!(start("west"), start("east"), start("south"));
    west.write("sys/namespaces/team", json!({})).await;
    let long = longest_secret(&api(&west).await, "team/").await;
    let body = enforcement(&west, "team/").await;
    south.join(PERFORMANCE, &west).await;
    east.join(DR, &west).await;
    // The second role has interrupted the link that forwards the writes.
    south.catch_up(PERFORMANCE, &west).await;
    assert!(!west.log().contains("data format"), "{}", west.log());
    for (path, body, format) in [(format!("team/{ENFORCEMENT}"), body, 2), (long, secret(), 3)] {
        south.write(&path, body).await;
        for site in [&west, &east, &south] {
            site.logged(&format!("the data format is now {format}")).await;
        }
    }
    assert_intact(&west.client().await).await;
}

#[tokio::test]
async fn features_from_before_the_upgrade_raise_the_format() {
    for (name, feature) in [("c139d89b/mfa", "an MFA"), ("db8ce4cc/plugins", "a mount")] {
        let fixture = Fixture::new(&format!("{name}.tar.gz"));
        let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
        fixture.unseal(&server).await;
        server.logged(&format!("the data format is now 2, because {feature}")).await;
    }
}

/// Starts a server on a store that an earlier release has written.
async fn upgraded(fixture: &Fixture) -> (TestServer, Api) {
    let config = format!("raw_storage_endpoint = true\n{}", fixture.file_stanza());
    let server = TestServer::with_config(&config).await;
    fixture.unseal(&server).await;
    let root = Api::of(server.client(Some(fixture.token("root"))));
    (server, root)
}

async fn has_format_3(root: &Api) -> bool {
    root.read("sys/raw/core/cluster/local/info").await.to_string().contains("a newer release")
}

#[tokio::test]
async fn only_a_recovery_that_finds_data_raises_the_format() {
    let fixture = Fixture::new("c139d89b/mfa.tar.gz");
    let (server, root) = upgraded(&fixture).await;
    let (token, file) = (fixture.token("root"), fixture.path("b.snap"));
    root.mount("app", "kv").await;
    root.write("app/a", json!({"b": "c"})).await;
    crate::snapshots::run(&server, token, &["save"], &file);
    for (flags, expected, raises) in [
        (["-kv=app/a", "-overwrite=false"], "exists, so nothing was changed", false),
        (["-kv=app/b", "-overwrite"], "has no secret", false),
        (["-kv=app/a", "-overwrite"], "Overwriting discards", true),
    ] {
        let arguments = ["recover", flags[0], flags[1]];
        let output = crate::snapshots::command(&server, token, &arguments, &file).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(text.contains(expected), "{text}");
        assert_eq!(has_format_3(&root).await, raises, "{text}");
        assert_eq!(text.contains("raised the data format"), raises, "{text}");
    }
}

#[tokio::test]
async fn an_upgrade_does_not_lock_out_the_build_that_has_recovered_a_mount() {
    let fixture = Fixture::new("0c5e29fc/recovery.tar.gz");
    let (_server, root) = upgraded(&fixture).await;
    assert!(root.read("sys/hold").await.to_string().contains("db/ was recovered"));
    assert!(!has_format_3(&root).await);
}

#[tokio::test]
async fn only_the_first_use_in_an_upgraded_cluster_warns() {
    let fixture = Fixture::new("c139d89b/mfa.tar.gz");
    let (_server, old) = upgraded(&fixture).await;
    let (_other, new, _) = TestServer::unsealed(crate::support::FILE).await;
    for (root, is_upgraded) in [(old, true), (Api::of(new), false)] {
        let path = longest_secret(&root, "").await;
        for warns in [is_upgraded, false] {
            let reply = root.call(&format!("POST {path}"), secret()).await;
            assert_eq!(reply.status, 200, "{}", reply.text);
            assert_eq!(reply.text.contains("data format to 3"), warns, "{}", reply.text);
        }
    }
}

#[tokio::test]
async fn a_store_of_format_3_opens() {
    let fixture = Fixture::new("31098c43/versions.tar.gz");
    let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
    fixture.unseal(&server).await;
    let root = Api::of(server.client(Some(fixture.token("root"))));
    let health = root.ok("GET sys/health", Value::Null).await;
    assert_eq!(health["cluster_id"], fixture.facts["cluster_id"]);
    let history = root.ok("LIST sys/version-history", Value::Null).await;
    for (version, details) in fixture.facts["history"].as_object().unwrap() {
        assert_eq!(&history["data"]["key_info"][version], details);
    }
    let role = root.read("ssh/roles/backup").await;
    assert_eq!(role["default_critical_options"], json!({"force-command": "backup"}));

    let moto = crate::aws_engine::Moto::ideal();
    root.write("aws/config/root", moto.config()).await;
    let reply = root.call("DELETE aws/static-roles/reports", Value::Null).await;
    let warnings = reply.header_warning().unwrap_or_default();
    let expected = format!("previous key {} is being deleted", fixture.token("previous_key"));
    assert!(warnings.contains(&expected), "{warnings} {}", reply.text);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn an_earlier_use_in_a_namespace_is_found() {
    let settings = SiteSettings::new("west", Storage::File);
    let mut site = SiteSettings { program: release(RELEASE_0_2_0), ..settings }.start().await;
    site.write("sys/namespaces/team", json!({})).await;
    site.write(&format!("team/{ENFORCEMENT}"), enforcement(&site, "team/").await).await;

    site.end("TERM", &[0]);
    site[0].server.program = binary();
    site.restart(0).await;
    site.logged("the data format is now 2").await;
}
