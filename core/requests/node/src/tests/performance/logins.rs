//! Tests of logins on a performance secondary that need the primary.

use futures_util::future::join_all;
use logical::Code;
use replication::Kind::Performance;
use serde_json::json;

use super::{OWN_TOKEN, assert_refused, pair, take_away};
use crate::tests::LIST;

#[tokio::test]
async fn both_clusters_count_the_same_uses_of_a_secret_id() {
    let (west, south) = pair().await;
    south.write("sys/auth/approle", json!({"type": "approle"})).await;
    south.write("auth/approle/role/r", json!({"role_id": "r", "secret_id_num_uses": 3})).await;
    let secret = south.create("auth/approle/role/r/secret-id", json!({})).await;
    let credentials = json!({"role_id": "r", "secret_id": secret["secret_id"]});
    let sites = [&south, &west, &south, &west, &south];
    let logins = sites.map(|site| site.log_in("auth/approle/login", credentials.clone()));
    let mut entities = Vec::new();
    for (site, auth) in sites.into_iter().zip(join_all(logins).await) {
        let Ok(auth) = auth else { continue };
        for other in [&west, &south] {
            let is_valid = other.may_read(auth.client_token.expose(), OWN_TOKEN).await;
            assert_eq!(is_valid, other.name == site.name);
        }
        entities.push(auth.entity_id);
    }
    assert_eq!(entities, [entities[0].as_str(); 3]);
}

#[tokio::test]
async fn a_secondary_revokes_the_tokens_of_a_deleted_role_also_after_an_outage() {
    let (west, mut south) = pair().await;
    south.write("sys/auth/approle", json!({"type": "approle"})).await;
    south.add_app("near").await;
    south.add_app("far").await;
    let (near, far) = (south.app_token("near").await, south.app_token("far").await);

    south.delete("auth/approle/role/near").await;
    assert!(!south.accepts(&near).await && south.accepts(&far).await);
    south.until_app_tokens(1).await;

    // The secondary never sees a state in which the role is missing.
    south.kill().await;
    west.delete("auth/approle/role/far").await;
    west.add_app("far").await;
    south.restart().await;
    south.catch_up(Performance, &west).await;
    let new = south.app_token("far").await;
    assert!(!south.accepts(&far).await);
    south.until_app_tokens(1).await;
    assert!(south.accepts(&new).await);
}

#[tokio::test]
async fn a_login_never_keeps_groups_that_the_user_has_left() {
    let (west, south) = pair().await;
    south.write("sys/auth/dir", json!({"type": "directory", "local": true})).await;
    let accessor = &south.read("sys/auth/dir").await["accessor"];
    let group = json!({"type": "external", "policies": ["staff"]});
    let group = &south.create("identity/group", group).await["id"];
    let alias = json!({"name": "staff", "mount_accessor": accessor, "canonical_id": group});
    let refused = west.call("identity/group-alias", "", alias.clone()).await;
    assert_refused(refused, Code::InvalidRequest, "invalid mount accessor");
    south.write("identity/group-alias", alias).await;
    south.write("auth/dir/users/ann", json!({"groups": ["staff"]})).await;
    let auth = south.log_in("auth/dir/login", json!({"user": "ann"})).await.unwrap();
    assert_eq!(*auth.identity_policies, ["staff"]);
    let entities = west.ask("", LIST, "identity/entity/id/", json!({})).await.unwrap();
    assert_eq!(entities["keys"], json!([auth.entity_id]));
    south.catch_up(Performance, &west).await;
    take_away(&west, &south).await;
    south.write("auth/dir/users/ann", json!({"groups": []})).await;
    let refused = south.log_in("auth/dir/login", json!({"user": "ann"})).await;
    assert_refused(refused, Code::Unavailable, "its groups or metadata have changed");
}

#[tokio::test]
async fn the_policies_of_an_entity_in_a_namespace_allow_a_forwarded_write() {
    let (west, south) = pair().await;
    south.write("sys/namespaces/team", json!({})).await;
    south.write("team/sys/mounts/kv", json!({"type": "kv"})).await;
    south.write("team/sys/auth/dir", json!({"type": "directory"})).await;
    let policy = r#"path "kv/{{identity.entity.id}}" { capabilities = ["create"] }"#;
    south.write("team/sys/policies/acl/own", json!({"policy": policy})).await;
    let auth = south.log_in("team/auth/dir/login", json!({"user": "ann"})).await.unwrap();
    let (token, id) = (auth.client_token.expose(), &auth.entity_id);
    south.write(&format!("team/identity/entity/id/{id}"), json!({"policies": ["own"]})).await;
    let path = format!("team/kv/{id}");
    south.call(&path, token, json!({"k": "first"})).await.unwrap();
    assert_refused(south.call(&path, token, json!({"k": 2})).await, Code::PermissionDenied, "");
    assert_eq!(west.read(&path).await["k"], "first");
}
