//! Tests of the snapshots, tokens and parameters that a recovery rejects.

use serde_json::{Value, json};

use super::{RECOVER, assert_refused, content, fill, rewritten, until_tidy};
use crate::tests::{
    WRITE,
    server::{Server, TestRequest},
    site::until,
};

#[tokio::test]
async fn foreign_changed_and_truncated_snapshots_change_nothing() {
    let (server, other) = (Server::start().await, Server::start().await);
    fill(&server, 1).await;
    fill(&other, 1).await;
    let (saved, archive) = (content(&server).await, server.save_snapshot().await);
    let short = server.save_snapshot().await;
    short.set_len(short.metadata().unwrap().len() - 30).unwrap();
    server.delete("sys/mounts/kv").await;
    let thinned = rewritten(&archive, |key, it| (!key.ends_with("team/b")).then_some(it), |it| it);
    let corrupt = rewritten(
        &archive,
        |key, it| Some(if key.ends_with("team/b/2") { it.slice(..it.len() - 1) } else { it }),
        |_| Vec::new(),
    );
    let forced = json!({"mount": "kv", "force": true});
    for (archive, text) in [
        (other.save_snapshot().await, "other encryption keys"),
        (short, "invalid snapshot"),
        (thinned, "was changed"),
        (corrupt, "is corrupt"),
    ] {
        assert_refused(server.recover(&archive, forced.clone()).await, text);
    }
    for (data, text) in [
        (json!({}), "exactly one"),
        (json!({"mount": "kv", "dry-run": true}), "unknown parameter"),
        (json!({"mount": "kv", "dry_run": ""}), "a parameter is empty"),
        (json!({"policy": "Default"}), "lower case"),
        (json!({"mount": "kv", "policy": "p"}), "exactly one"),
        (json!({"mount": "other"}), "has no secrets mount"),
        (json!({"mount": "identity", "overwrite": true}), "built-in"),
        (json!({"policy": "root"}), "has no policy"),
    ] {
        assert_refused(server.recover(&archive, data).await, text);
    }
    until_tidy(&server).await;
    let unproven = rewritten(&archive, |_, it| Some(it), |_| Vec::new());
    assert_refused(server.recover(&unproven, json!({"mount": "kv"})).await, "-force");
    server.recover(&unproven, forced).await.unwrap();
    assert_eq!(content(&server).await, saved);
}

#[tokio::test]
async fn sudo_allows_nothing_that_the_token_could_not_do_by_hand() {
    let server = Server::start().await;
    fill(&server, 1).await;
    let (archive, token) =
        (server.save_snapshot().await, server.token(json!({"policies": "p"})).await);
    // The token may do everything, except for one rule.
    let recover = async |kind: &str, name: &str, path: &str, rule: Value| {
        let all = json!({"capabilities": ["create", "update", "delete", "sudo"]});
        let policy = json!({"path": {"*": all, path: rule}}).to_string();
        server.write("sys/policies/acl/p", json!({"policy": policy})).await;
        server.recover(&archive, json!({kind: name, "overwrite": true, "token": token})).await
    };
    let only = |capability| json!({"capabilities": [capability]});
    let no_kv =
        json!({"capabilities": ["update", "delete"], "denied_parameters": {"type": ["kv"]}});
    for (kind, name, path, rule) in [
        ("mount", "kv", RECOVER, only("update")),
        ("mount", "kv", "sys/mounts/kv", only("update")),
        ("mount", "kv", "sys/mounts/kv", no_kv),
        ("mount", "kv", "kv/data/team/b", only("deny")),
        ("mount", "kv", "kv/+/team/*", only("deny")),
        ("mount", "kv", "k*", only("deny")),
        ("kv", "kv/team/", "kv/data/team/b", only("deny")),
        ("kv", "kv/team/", "kv/metadata/*", only("create")),
        ("policy", "default", "sys/policies/acl/*", only("read")),
        ("policy", "default", "sys/policy/default", only("deny")),
    ] {
        assert_refused(recover(kind, name, path, rule).await, "permission denied");
        recover(kind, name, "other/*", only("deny")).await.unwrap();
    }
    server.write("sys/remount", json!({"from": "kv", "to": "other"})).await;
    assert_refused(recover("mount", "kv", "other/*", only("deny")).await, "was moved");
    server.recover(&archive, json!({"mount": "kv"})).await.unwrap();
    let mounts = server.read("sys/mounts").await;
    assert_ne!(mounts["kv/"]["accessor"], mounts["other/"]["accessor"]);
}

#[tokio::test]
async fn only_a_token_of_the_root_namespace_recovers_into_a_recreated_namespace() {
    let server = Server::start().await;
    server.write("sys/namespaces/team", json!({})).await;
    for at in ["", "team/"] {
        server.write(&format!("{at}sys/mounts/kv"), json!({"type": "kv"})).await;
        server.write(&format!("{at}kv/a"), json!({"k": at})).await;
    }
    let policy = json!({"policy": r#"path "*" { capabilities = ["create", "update", "sudo"] }"#});
    server.write("team/sys/policies/acl/admin", policy).await;
    let archive = server.save_snapshot().await;
    server.delete("sys/namespaces/team").await;
    until("the namespace is gone", async || server.names("namespaces/").await.is_empty()).await;
    server.write("sys/namespaces/team", json!({})).await;
    let recover = async |kind: &str, name: &str, token: &str| {
        server.recover(&archive, json!({kind: name, "namespace": "team/", "token": token})).await
    };
    recover("policy", "admin", "").await.unwrap();
    let create =
        TestRequest::new(WRITE, "team/auth/token/create").with(json!({"policies": "admin"}));
    let tenant = server.send(create).await.unwrap().auth.unwrap().client_token;
    assert_refused(recover("mount", "kv", tenant.expose()).await, "root namespace");
    for (kind, name) in [("mount", "kv"), ("kv", "kv/a")] {
        recover(kind, name, "").await.unwrap();
        assert_eq!(server.read("team/kv/a").await["k"], "team/");
        server.delete("team/kv/a").await;
    }
}
