//! Guards of entities, MFA, OIDC issuers and the settings of auth methods.

use serde_json::{Value, json};

use crate::{
    cluster::nodes::Cluster,
    import::harness::Api,
    mfa::{LOGIN, dev, password, staff, text},
};

/// Sends a request that must get status 204, and returns its warnings.
async fn notice(api: &Api, line: &str, body: Value) -> String {
    let reply = api.call(line, body).await;
    assert_eq!(reply.status, 204, "{line}: {}", reply.text);
    reply.headers.get("x-strongroom-warning").map_or("", |it| it.to_str().unwrap()).to_owned()
}

#[track_caller]
fn has(text: &str, fragment: &str) {
    assert!(text.contains(fragment), "{fragment:?} is not in {text:?}");
}

async fn entity(root: &Api, body: Value) -> String {
    text(&root.write("identity/entity", body).await["id"])
}

/// Defines the policy of the user `ada`, and logs her in.
async fn administrator(root: &Api) -> Api {
    let policy = r#"path "identity/*" { capabilities = ["create", "update"] }"#;
    root.write("sys/policy/own", json!({"policy": policy})).await;
    root.with_token(&root.token("auth/staff/login/ada", password()).await)
}

#[tokio::test]
async fn a_merge_keeps_a_user_disabled_and_drops_no_restricting_policy() {
    const MERGE: &str = "POST identity/entity/merge";
    let (_server, root) = dev().await;
    let (mut id, _) = staff(&root).await;
    let ada = administrator(&root).await;
    let to = entity(&root, json!({"policies": "kept"})).await;
    let merge = |from: String| json!({"from_entity_ids": from, "to_entity_id": to});
    let from = entity(&root, json!({"policies": "Kept"})).await;
    assert_eq!(notice(&root, MERGE, merge(from)).await, "");
    let from = entity(&root, json!({"policies": "kept,hidden"})).await;
    let deny = r#"path "secret/*" { capabilities = ["deny"] }"#;
    root.write("sys/policy/hidden", json!({"policy": deny})).await;
    let refused = ada.call(MERGE, merge(from)).await;
    assert_eq!(refused.status, 400);
    has(&refused.text, "restricting policies (1)");

    // The second merge takes several commits.
    for others in [0, 40] {
        root.write("identity/entity", json!({"id": id, "disabled": true})).await;
        let mut from = vec![id];
        for _ in 0..others {
            from.push(entity(&root, json!({})).await);
        }
        id = entity(&root, json!({})).await;
        let said = notice(&root, MERGE, json!({"from_entity_ids": from, "to_entity_id": id})).await;
        assert_eq!(ada.status("GET auth/token/lookup-self", Value::Null).await, 403);
        assert_eq!(root.status(LOGIN, password()).await, 403);
        has(&said, &format!("{id} disabled=false"));
    }
}

#[tokio::test]
async fn a_disabled_entity_loses_an_alias_only_with_a_warning() {
    let (_server, root) = dev().await;
    let (_, accessor) = staff(&root).await;
    for disabled in [false, true] {
        let id = entity(&root, json!({"disabled": disabled})).await;
        let alias = json!({"name": id, "canonical_id": id, "mount_accessor": accessor});
        let alias = text(&root.write("identity/entity-alias", alias).await["id"]);
        let path = format!("identity/entity-alias/id/{alias}");
        for (change, warns) in [
            (json!({"name": alias}), disabled),
            (json!({"canonical_id": entity(&root, json!({})).await}), disabled),
            (json!({"canonical_id": id}), false),
        ] {
            let reply = root.ok(&format!("POST {path}"), change).await;
            assert_eq!(reply["warnings"].to_string().contains("lost an alias"), warns, "{reply}");
        }
        let said = notice(&root, &format!("DELETE {path}"), Value::Null).await;
        assert_eq!(said.contains("lost an alias"), disabled, "{said}");
        let line = format!("DELETE identity/entity/id/{id}");
        has(&notice(&root, &line, Value::Null).await, "is not disabled");
    }
}

#[tokio::test]
async fn an_enforcement_counts_the_users_that_it_locks_out() {
    const TOTP: &str = "identity/mfa/method/totp";
    let (_server, root) = dev().await;
    let (id, accessor) = staff(&root).await;
    let ada = administrator(&root).await;
    entity(&root, json!({"name": "not-covered"})).await;
    let group = root.write("identity/group", json!({"member_entity_ids": id})).await;
    let method = text(&root.write(TOTP, json!({"issuer": "a"})).await["method_id"]);
    let enforce = async |api: &Api, field: &str, value: &str| {
        let line = format!("POST identity/mfa/login-enforcement/{field}");
        notice(api, &line, json!({"mfa_method_ids": method, field: value})).await
    };
    has(&enforce(&root, "auth_method_types", "ldap").await, "covers no entity");
    let targets = [
        ("auth_method_types", "userpass"),
        ("auth_method_accessors", accessor.as_str()),
        ("identity_entity_ids", id.as_str()),
        ("identity_group_ids", group["id"].as_str().unwrap()),
    ];
    for (field, value) in targets {
        has(&enforce(&root, field, value).await, "MFA key: 1. Run");
        has(&enforce(&ada, field, value).await, &format!("your own entity {id}"));
    }

    let line = format!("POST {TOTP}/{method}");
    assert_eq!(
        notice(&root, &line, json!({"issuer": "a", "enable_self_enrollment": true})).await,
        ""
    );
    assert_eq!(enforce(&ada, "auth_method_types", "userpass").await, "");
    has(&notice(&root, &line, json!({"issuer": "a"})).await, "MFA key: 1.");

    root.write(&format!("{TOTP}/admin-generate"), json!({"method_id": method, "entity_id": id}))
        .await;
    for (field, value) in targets {
        assert_eq!(enforce(&ada, field, value).await, "");
    }
}

#[tokio::test]
async fn an_issuer_that_a_failover_would_change_causes_a_warning() {
    let ((_server, single), cluster) = tokio::join!(dev(), Cluster::start_raft(3));
    let root = Api::of(cluster.nodes()[cluster.active().await].root.clone());
    let has_standby = async || !root.read("sys/ha-status").await["nodes"][1].is_null();
    testkit::poll::until("a standby is listed", has_standby).await;
    for api in [&single, &root] {
        api.write("identity/oidc/key/k", json!({"algorithm": "ES256"})).await;
    }
    for (object, setting) in [("role/a", "config"), ("client/a", "provider/default")] {
        let (line, setting) =
            (format!("POST identity/oidc/{object}"), format!("identity/oidc/{setting}"));
        assert_eq!(notice(&single, &line, json!({"key": "k"})).await, "");
        has(&notice(&root, &line, json!({"key": "k"})).await, &format!("{setting} issuer="));
        root.write(&setting, json!({"issuer": "https://cluster.invalid"})).await;
        assert_eq!(notice(&root, &line, json!({"key": "k"})).await, "");
        has(&notice(&root, &format!("POST {setting}"), json!({"issuer": ""})).await, "failover");
    }
}
