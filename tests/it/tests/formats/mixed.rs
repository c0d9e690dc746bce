//! Tests the data format, which keeps older releases away from features that they would misread.
//!
//! The slow tests run the releases `strongroom-COMMIT` in the directory of `STRONGROOM_OLD_BIN`.

use std::{fs::File, path::PathBuf};

use client::{ApiRequest, Transfer};
use serde_json::{Value, json};
use testkit::poll;

use super::{
    content::assert_intact,
    fixture::{Fixture, restore},
    releases::SETTINGS,
};
use crate::{
    cluster::raft::node_id,
    external::probes,
    import::harness::Api,
    replication::{
        link::{DR, PERFORMANCE},
        site::{Site, SiteSettings, Storage},
    },
    support::{TestServer, binary, release},
};

const FORMAT_1: &str = "0404d27e";
const FORMAT_2: &str = "493be298";
const ENFORCEMENT: &str = "identity/mfa/login-enforcement/all";
const SNAPSHOT: &str = "sys/storage/raft/snapshot";
const ROLE: &str = "ssh/roles/backup";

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

fn role() -> Value {
    json!({
        "key_type": "ca",
        "allow_user_certificates": true,
        "default_critical_options": {"force-command": "backup"},
        "enforce_default_critical_options": true,
    })
}

async fn assert_blocked(site: &Site, path: &str, body: Value, peer: &str) {
    let reply = api(site).await.call(&format!("POST {path}"), body).await;
    assert_eq!(reply.status, 400, "{}", reply.text);
    assert!(reply.text.contains(&format!("newer release on {peer}; upgrade")), "{}", reply.text);
}

async fn replace(site: &mut Site, number: usize, program: PathBuf) {
    site.end("TERM", &[number]);
    site[number].server.program = program;
    site.restart(number).await;
}

/// Checks that a release does not unseal the data of a single server.
async fn assert_refuses(site: &mut Site, commit: &str) {
    site.end("TERM", &[0]);
    site[0].server.program = release(commit);
    site[0].server.start_again().await;
    let error = site[0].root.unseal(&site.keys.keys[0]).await.err().unwrap();
    let is_explained = async || format!("{error}{}", site.log()).contains("a newer");
    poll::until_or(|| format!("{error}\n{}", site.log()), is_explained).await;
    assert!(site[0].root.seal_status().await.unwrap().sealed);
}

#[tokio::test]
async fn a_forwarded_write_in_a_namespace_raises_the_format_of_all_clusters() {
    let start = |name| Site::start(name, Storage::File);
    let (west, mut east, mut south) = tokio::join!(start("west"), start("east"), start("south"));
    west.write("sys/namespaces/team", json!({})).await;
    west.write("team/sys/mounts/ssh", json!({"type": "ssh"})).await;
    let body = enforcement(&west, "team/").await;
    south.join(PERFORMANCE, &west).await;
    east.join(DR, &west).await;
    // The second role has interrupted the link that forwards the writes.
    south.catch_up(PERFORMANCE, &west).await;
    assert!(!west.log().contains("data format"), "{}", west.log());
    for (path, body, format) in [(ENFORCEMENT, body, 2), (ROLE, role(), 3)] {
        south.write(&format!("team/{path}"), body).await;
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
    let (_other, new, _) = TestServer::unsealed(crate::support::INMEM).await;
    for (root, is_upgraded) in [(old, true), (Api::of(new), false)] {
        root.mount("ssh", "ssh").await;
        for warns in [is_upgraded, false] {
            let reply = root.call(&format!("POST {ROLE}"), role()).await;
            assert_eq!(reply.status, 204, "{}", reply.text);
            assert_eq!(
                reply.header_warning().is_some_and(|it| it.contains("data format to 3")),
                warns
            );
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
    assert_eq!(root.read(ROLE).await["enforce_default_critical_options"], true);

    let moto = crate::aws_engine::Moto::ideal();
    root.write("aws/config/root", moto.config()).await;
    let reply = root.call("DELETE aws/static-roles/reports", Value::Null).await;
    let warnings = reply.header_warning().unwrap_or_default();
    let expected = format!("previous key {} is being deleted", fixture.token("previous_key"));
    assert!(warnings.contains(&expected), "{warnings} {}", reply.text);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_rollback_works_until_a_newer_feature_is_used() {
    let mut site = Site::start("west", Storage::File).await;
    let body = enforcement(&site, "").await;
    replace(&mut site, 0, release(FORMAT_1)).await;
    site.write("kv/data/a", json!({"data": {}})).await;
    replace(&mut site, 0, binary()).await;
    site.write(ENFORCEMENT, body).await;
    assert_refuses(&mut site, FORMAT_1).await;

    replace(&mut site, 0, release(FORMAT_2)).await;
    api(&site).await.read(ENFORCEMENT).await;
    assert_intact(&site.client().await).await;
    replace(&mut site, 0, binary()).await;
    assert_refuses(&mut site, FORMAT_1).await;

    replace(&mut site, 0, binary()).await;
    api(&site).await.mount("ssh", "ssh").await;
    site.write(ROLE, role()).await;
    assert_refuses(&mut site, FORMAT_1).await;
    assert_refuses(&mut site, FORMAT_2).await;
    replace(&mut site, 0, binary()).await;
    api(&site).await.read(ROLE).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_with_mfa_and_a_plugin_is_upgraded() {
    let (settings, program) = (SiteSettings::new("west", Storage::Raft), release(FORMAT_2));
    let settings = SiteSettings { nodes: 3, program, stanzas: probes(""), ..settings };
    let mut site = settings.start().await;
    site.write(ENFORCEMENT, enforcement(&site, "").await).await;
    api(&site).await.mount("probe", "probe").await;
    let old = site.active().await;
    for offset in [1, 2] {
        replace(&mut site, (old + offset) % 3, binary()).await;
        site.wait_until_serving().await;
    }
    site.step_down().await;
    api(&site).await.mount("ssh", "ssh").await;
    let peer = format!("the standby {}", node_id(old));
    assert_blocked(&site, ROLE, role(), &peer).await;

    // The older node can still take over.
    for _ in 0..2 {
        site.client().await.write("sys/seal", &json!({})).await.unwrap();
        if site.active().await == old {
            break;
        }
    }
    assert_eq!(site.active().await, old);
    for number in 0..3 {
        site.unseal(number).await;
    }
    site.write("probe/keys/a", json!({"value": "1"})).await;
    api(&site).await.read(ENFORCEMENT).await;

    replace(&mut site, old, binary()).await;
    let is_accepted = async || site.client().await.write(ROLE, &role()).await.is_ok();
    poll::until_or(|| site.log(), is_accepted).await;

    // Now the older release only forwards requests.
    replace(&mut site, old, release(FORMAT_2)).await;
    site.logged("its release lacks data format 3").await;
    site.wait_until_serving().await;
    site.step_down().await;
    assert_ne!(site.active().await, old);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn an_older_secondary_blocks_a_feature_and_is_refused_afterwards() {
    for (commit, path) in [(FORMAT_1, ENFORCEMENT), (FORMAT_2, ROLE)] {
        let mut west = Site::start("west", Storage::File).await;
        api(&west).await.mount("ssh", "ssh").await;
        let mut body = enforcement(&west, "").await;
        if commit == FORMAT_2 {
            west.write(ENFORCEMENT, std::mem::replace(&mut body, role())).await;
        }
        let settings = SiteSettings::new("east", Storage::File);
        let mut east = SiteSettings { program: release(commit), ..settings }.start().await;
        east.join(DR, &west).await;
        assert_blocked(&west, path, body.clone(), "the dr secondary east").await;

        east.kill_all();
        replace(&mut west, 0, binary()).await;
        west.write(path, body).await;
        east.restart_all().await;
        east.logged("upgrade this secondary").await;
        replace(&mut east, 0, binary()).await;
        east.catch_up(DR, &west).await;
        assert_refuses(&mut east, commit).await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_restore_sets_the_format_of_its_snapshot() {
    let mut west = Site::start("west", Storage::File).await;
    let [before, after] = ["before", "after"].map(|name| west[0].server.folder().join(name));
    let root = west.client().await;
    let save = async |path: &PathBuf| {
        let (request, file) = (ApiRequest::get(SNAPSHOT), File::create(path).unwrap());
        root.transfer(&request, Transfer::Download(&file)).await.unwrap().check().unwrap();
    };
    save(&before).await;
    west.write(ENFORCEMENT, enforcement(&west, "").await).await;
    save(&after).await;
    restore(&root, SNAPSHOT, &before).await.check().unwrap();

    let settings = SiteSettings::new("east", Storage::File);
    let mut east = SiteSettings { program: release(FORMAT_1), ..settings }.start().await;
    east.join(DR, &west).await;
    let reply = restore(&root, SNAPSHOT, &after).await;
    assert!(reply.text.contains("newer release on the dr secondary east"), "{}", reply.text);
    replace(&mut west, 0, release(FORMAT_1)).await;
    west.write("kv/data/a", json!({"data": {}})).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn an_earlier_use_in_a_namespace_is_found() {
    let settings = SiteSettings::new("west", Storage::File);
    let mut site = SiteSettings { program: release(FORMAT_2), ..settings }.start().await;
    site.write("sys/namespaces/team", json!({})).await;
    site.write(&format!("team/{ENFORCEMENT}"), enforcement(&site, "team/").await).await;
    replace(&mut site, 0, binary()).await;
    site.logged("the data format is now 2").await;
    assert_refuses(&mut site, FORMAT_1).await;
}
