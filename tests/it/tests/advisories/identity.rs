//! Advisories about entities, groups and the templates of policies.

use serde_json::{Value, json};

use super::Shared;

impl Shared {
    /// Logs a new user in who has a policy, and returns the token and the path of the entity.
    pub(super) async fn entity_with(&self, name: &str, policy: Value) -> (String, String) {
        let write = async |path: String, body| self.root.write(&path, &body).await.unwrap();
        write(format!("sys/policies/acl/{name}"), policy).await;
        write(format!("sys/auth/{name}"), json!({"type": "userpass"})).await;
        write(format!("auth/{name}/users/u"), json!({"password": "p", "policies": name})).await;
        let login = write(format!("auth/{name}/login/u"), json!({"password": "p"})).await;
        let login = login.json.unwrap();
        let text = |field: &str| login["auth"][field].as_str().unwrap().to_owned();
        (text("client_token"), format!("identity/entity/id/{}", text("entity_id")))
    }
}

/// CVE-2024-9180, CVE-2025-5999, CVE-2025-54996 and CVE-2025-64761: a client that could write entities
/// or groups could give them the policy `root`.
#[tokio::test]
async fn no_write_gives_an_entity_the_root_policy() {
    let shared = Shared::get().await;
    let policy = json!({"policy": r#"path "identity/*" { capabilities = ["update"] }"#});
    let (token, entity) = shared.entity_with("entity-writer", policy).await;
    let id = entity.rsplit('/').next().unwrap();
    for name in ["root", "ROOT", " root", "root ", "Root,default", "\troot", "\u{a0}root"] {
        let entity = json!({"policies": name, "id": id});
        let group = json!({"policies": name, "member_entity_ids": [id]});
        for (path, body) in [("identity/entity", entity), ("identity/group", group)] {
            let reply = shared.send(&token, &format!("PUT /v1/{path}"), &body.to_string()).await;
            assert!(reply.text.contains("policies cannot contain root"), "{name:?}: {reply:?}");
        }
    }
    assert_eq!(shared.send(&token, "GET /v1/sys/mounts", "").await.status, 403);
}

/// CVE-2026-5006 and CVE-2026-71543: a slash or a wildcard in a name or in metadata widened a policy
/// with templates.
#[tokio::test]
async fn a_value_in_a_template_is_no_pattern() {
    let shared = Shared::get().await;
    shared.mount_kv("filled", "1").await;
    let rules = r#"path "filled/{{identity.entity.metadata.team}}/x" { capabilities = ["read"] }
        path "filled/{{identity.entity.metadata.team}}" { capabilities = ["read"] }"#;
    let (token, entity) = shared.entity_with("filled", json!({"policy": rules})).await;
    let status = async |team: &str, path: &str| {
        shared.root.write(&entity, &json!({"metadata": {"team": team}})).await.unwrap();
        shared.send(&token, &format!("GET /v1/filled/{path}"), "").await.status
    };
    assert_eq!(status("own", "own/x").await, 404);
    for team in ["*", "+", "oth*", "other/x", "+/x", "other/*", "", "{{identity.entity.id}}"] {
        assert_eq!(status(team, "other/x").await, 403, "{team}");
    }
    let allowing = json!({"policy": rules, "allow_slashes_in_identity_templates": true});
    shared.root.write("sys/policies/acl/filled", &allowing).await.unwrap();
    assert_eq!([status("other/x", "other/x").await, status("+/x", "other/x").await], [404, 403]);
}
