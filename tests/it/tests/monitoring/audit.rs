//! Tests that auditing is never off without a line in the log, and that the manual's queries work.

use std::fs;

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{has_line, reconfigure, strongroom};
use crate::{
    cluster::{
        nodes::Cluster,
        raft::{RaftSettings, node_id},
    },
    page::Page,
    support::{FILE, TestServer, create_token},
};

const STANZA: &str = r#"audit "file" "main" { options { file_path = "{folder}/audit.log" } }"#;
/// Comment that a test replaces by a stanza.
const NO_STANZA: &str = "# no audit stanza";

/// Sends a request, and reports whether a file of the server records the request and its response.
async fn is_audited(server: &TestServer, root: &Client, file: &str) -> bool {
    let path = format!("cubbyhole/{}", crypto::random::uuid());
    assert!(root.read(&path).await.unwrap().is_none());
    let entries = fs::read_to_string(server.folder().join(file)).unwrap_or_default();
    entries.lines().filter(|line| line.contains(&path)).count() == 2
}

#[tokio::test]
async fn a_reload_applies_new_changed_and_removed_stanzas() {
    let (server, root, keys) = TestServer::unsealed(&format!("{FILE}{NO_STANZA}\n")).await;
    reconfigure(&server, NO_STANZA, STANZA).await;
    assert!(is_audited(&server, &root, "audit.log").await);
    let hash = async || {
        let reply = root.write("sys/audit-hash/main", &json!({"input": "a"})).await.unwrap();
        reply.member("hash").cloned().unwrap()
    };
    let first_hash = hash().await;

    reconfigure(&server, "audit.log", "server.hcl/impossible").await;
    assert!(has_line(&server, &["ERROR", "keeping the previous ones", "server.hcl/impossible"]));
    assert!(is_audited(&server, &root, "audit.log").await);

    reconfigure(&server, "server.hcl/impossible", "moved.log").await;
    assert!(is_audited(&server, &root, "moved.log").await);
    assert!(!is_audited(&server, &root, "audit.log").await);

    // A sealed server takes the change for its next activation.
    root.write("sys/seal", &json!({})).await.unwrap();
    reconfigure(&server, "moved.log", "audit.log").await;
    server.unseal(&keys).await;
    assert!(is_audited(&server, &root, "audit.log").await);
    assert_eq!(hash().await, first_hash);

    reconfigure(&server, STANZA, "audid \"file\" \"main\" {}").await;
    assert!(has_line(&server, &["ERROR", "audid"]));
    assert!(is_audited(&server, &root, "audit.log").await);

    reconfigure(&server, "audid \"file\" \"main\" {}", "").await;
    assert!(has_line(&server, &["WARN", "requests are no longer audited", "main/"]));
    assert!(!is_audited(&server, &root, "audit.log").await);
}

#[tokio::test]
async fn a_deleted_file_is_created_again() {
    let (server, root, _keys) = TestServer::unsealed(&format!("{FILE}{STANZA}\n")).await;
    fs::remove_file(server.folder().join("audit.log")).unwrap();
    assert!(is_audited(&server, &root, "audit.log").await);
    assert!(has_line(&server, &["WARN", "the audit file was deleted", "audit.log"]));
}

#[tokio::test]
async fn a_refused_device_names_the_setting() {
    const SETTING: &str = "unsafe_allow_api_audit_creation";
    let (server, root, _keys) = TestServer::unsealed(&format!("{FILE}{NO_STANZA}\n")).await;
    let device = json!({"type": "file", "options": {"file_path": "stdout"}});
    let reply = root.send(&ApiRequest::put("sys/audit/a", device)).await.unwrap();
    assert!(reply.status == 400 && reply.text.contains(SETTING), "{}", reply.text);
    reconfigure(&server, NO_STANZA, &format!("{SETTING} = true")).await;
    assert!(has_line(&server, &["WARN", SETTING, "restart the server"]));
}

#[tokio::test]
async fn a_node_without_the_stanza_is_reported_before_and_after_a_failover() {
    const DIFFERENCE: &str = "audit \"main\" is missing on the standby";
    let settings = RaftSettings { stanzas: STANZA, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let number = cluster.active().await;
    let (first, second) = (&cluster[number], &cluster[1 - number]);
    let token = create_token(&second.root, json!({})).await;
    let equal = strongroom(&first.server, &token, "operator connectivity").await;
    assert!(equal.code == 0, "{equal:?}");

    reconfigure(&second.server, STANZA, NO_STANZA).await;
    first.server.logged(DIFFERENCE).await;
    let different = strongroom(&first.server, &token, "operator connectivity").await;
    assert!(
        different.says(&[&format!("{}: * {DIFFERENCE}", node_id(1 - number))]),
        "{different:?}"
    );
    assert_eq!(different.code, 2);

    cluster.step_down().await;
    assert!(has_line(&first.server, &["steps down, because a client has requested it"]));
    assert!(has_line(&second.server, &["WARN", "requests are no longer audited", "main/"]));
    reconfigure(&second.server, NO_STANZA, STANZA).await;
    assert!(is_audited(&second.server, &second.root, "audit.log").await);
}

/// Reports whether an entry has all fields of a sample, at every depth.
fn has_fields(entry: &Value, sample: &Value) -> bool {
    let mut fields = sample.as_object().into_iter().flatten();
    fields.all(|(name, inner)| entry.get(name).is_some_and(|found| has_fields(found, inner)))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_has_the_fields_of_the_sample_in_the_manual() {
    let (server, root, _) = TestServer::unsealed(&format!("{FILE}{STANZA}\n")).await;
    let policy = r#"path "secret/data/shop/*" { capabilities = ["read"] }"#;
    for (path, body) in [
        ("sys/mounts/secret", json!({"type": "kv", "options": {"version": "2"}})),
        ("secret/data/shop/db", json!({"data": {"password": "hunter2"}})),
        ("sys/policies/acl/shop", json!({"policy": policy})),
        ("sys/auth/userpass", json!({"type": "userpass"})),
        ("auth/userpass/users/ana", json!({"password": "pw", "token_policies": "shop"})),
    ] {
        root.write(path, &body).await.unwrap();
    }
    let login = root.write("auth/userpass/login/ana", &json!({"password": "pw"})).await.unwrap();
    let token = login.member("auth").unwrap()["client_token"].as_str().unwrap();
    assert!(server.client(Some(token)).read("secret/data/shop/db").await.unwrap().is_some());

    let page = Page::read("docs/operate/audit.md");
    let section = page.lines("Understand an audit entry").join("\n");
    let sample = section.split("```").find_map(|block| block.strip_prefix("json")).unwrap();
    let log = fs::read_to_string(server.folder().join("audit.log")).unwrap();
    let [entry, sample] = [log.lines().next_back().unwrap(), sample]
        .map(|text| serde_json::from_str::<Value>(text).unwrap());
    assert!(has_fields(&entry, &sample), "{entry}");
}

/// Returns the names of the tokens that the manual's query finds for a path.
fn readers(server: &TestServer, path: &str) -> Vec<String> {
    let page = Page::read("docs/operate/audit.md")
        .replace("/var/log/strongroom", server.folder().to_str().unwrap())
        .replace("secret/data/shop/db", path)
        .replace("  # prints: userpass-ana", &format!(" > {}/found", server.folder().display()));
    page.follow("Find out who read a secret", server);

    let found = fs::read_to_string(server.folder().join("found")).unwrap();
    found.lines().map(|line| line.split('\t').nth(1).unwrap().replace("token-", "")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_query_of_the_manual_finds_copies_moves_and_recoveries() {
    let config = format!("{FILE}{STANZA}\nraw_storage_endpoint = true\n");
    let (server, root, _) = TestServer::unsealed(&config).await;
    for (path, body) in [
        ("sys/namespaces/team", json!({})),
        ("team/sys/mounts/kv", json!({"type": "kv-v2"})),
        ("team/sys/mounts/old", json!({"type": "kv"})),
        ("team/kv/data/shop/db", json!({"data": {"password": "hunter2"}})),
        ("team/kv/data/other", json!({"data": {"password": "hunter2"}})),
    ] {
        root.write(path, &body).await.unwrap();
    }

    let uuid = async |path: &str| {
        let reply = root.read(path).await.unwrap().unwrap();
        reply.data().unwrap()["uuid"].as_str().unwrap().to_owned()
    };
    let namespace = uuid("sys/namespaces/team").await;
    let mount = uuid("team/sys/mounts/kv").await;
    let file = server.folder().join("a.snap").display().to_string();
    let recover = "operator snapshot recover -namespace=team -overwrite";
    for (name, code, line) in [
        ("dry", 0, "kv copy -namespace=team -dry-run kv/shop/db kv/a"),
        ("failed", 2, "kv copy -namespace=team kv/shop/db kv/other"),
        ("save", 0, &format!("operator snapshot save {file}")),
        ("raw", 0, &format!("read sys/raw/namespaces/{namespace}/logical/{mount}/keys/shop/db")),
        ("copy", 0, "kv copy -namespace=team kv/shop/db old/db"),
        ("move", 0, "kv move -namespace=team kv/shop/ kv/moved/"),
        ("dry", 0, &format!("{recover} -dry-run -kv=kv/shop/ {file}")),
        ("folder", 0, &format!("{recover} -kv=kv/shop/ {file}")),
        ("mount", 0, &format!("{recover} -mount=kv {file}")),
        ("remount", 0, "write team/sys/remount from=kv to=new"),
    ] {
        let token = create_token(&root, json!({"display_name": name})).await;
        let finished = strongroom(&server, &token, line).await;
        assert_eq!(finished.code, code, "{line}: {finished:?}");
    }

    let expected = ["raw", "copy", "move", "folder", "mount", "remount"];
    assert_eq!(readers(&server, "kv/data/shop/db"), expected);
    assert_eq!(readers(&server, "kv/data/other"), ["mount", "remount"]);

    let log = fs::read_to_string(server.folder().join("audit.log")).unwrap();
    assert!(!log.contains("hunter2"));
    for line in log.lines().filter(|line| line.contains("parent_id")) {
        assert!(line.contains(r#""path":"team/""#), "{line}");
    }
}
