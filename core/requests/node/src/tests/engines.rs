//! Tests of each engine through an active node, a standby and a performance secondary.

use logical::{Code, Operation};
use serde_json::json;

use crate::tests::{
    LIST, READ, WRITE,
    database::{Database, create_user},
    server::{Server, TestRequest},
    site::until,
    topology::everywhere,
};

mod acme;
mod authors;
mod database;
mod large_secrets;
mod pki;
mod rsa;
mod ssh;
mod totp;
mod transit;

/// Creates the secret `kv/a`, and the policy `reader`, which allows to read it.
async fn add_secret(server: &Server) {
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    server.write("kv/a", json!({"k": "v"})).await;
    let policy = r#"path "kv/a" { capabilities = ["read"] }"#;
    server.write("sys/policies/acl/reader", json!({"policy": policy})).await;
}

#[tokio::test]
async fn kv() {
    everywhere(async |server| {
        add_secret(server).await;
        assert_eq!(server.read("kv/a").await, json!({"k": "v"}));
        server.write("sys/mounts/kv/tune", json!({"options": {"version": "2"}})).await;
        let is_upgraded = async || server.ask("", READ, "kv/data/a", json!({})).await.is_ok();
        until("the mount is upgraded", is_upgraded).await;
        let second = json!({"data": {"n": 1.50}, "options": {"cas": 1}});
        assert_eq!(server.create("kv/data/a", second.clone()).await["version"], 2);
        let refused = server.ask("", WRITE, "kv/data/a", second).await.unwrap_err();
        assert!(refused.code == Code::InvalidRequest && refused.public.contains("check-and-set"));
        server.ask("", Operation::Patch, "kv/data/a", json!({"data": {"m": 2}})).await.unwrap();
        assert_eq!(server.read("kv/data/a").await["data"], json!({"n": 1.50, "m": 2}));
        server.delete("kv/data/a").await;
        assert_eq!(server.read("kv/data/a").await["data"], json!(null));
        server.write("sys/kv/move", json!({"source": "kv/a", "destination": "kv/b"})).await;
        let listed = server.ask("", LIST, "kv/metadata/", json!({})).await.unwrap();
        assert_eq!(listed["keys"], json!(["b"]));
        server.write("cubbyhole/a", json!({"k": "mine"})).await;
        assert_eq!(server.read("cubbyhole/a").await["k"], "mine");
    })
    .await;
}

#[tokio::test]
async fn userpass() {
    everywhere(async |server| {
        add_secret(server).await;
        server.write("sys/auth/userpass", json!({"type": "userpass"})).await;
        let lockout = json!({"user_lockout_config": {"lockout_threshold": 1}});
        server.write("sys/auth/userpass/tune", lockout).await;
        let user = json!({"password": "right", "token_policies": ["reader"]});
        server.write("auth/userpass/users/ann", user).await;
        let log_in = async |password: &str| {
            server.log_in("auth/userpass/login/ann", json!({"password": password})).await
        };
        let auth = log_in("right").await.unwrap();
        let token = auth.client_token.expose();
        assert!(server.may_read(token, "kv/a").await);
        let entity = server.read(&format!("identity/entity/id/{}", auth.entity_id)).await;
        assert_eq!(entity["aliases"][0]["name"], "ann");
        server.ask(token, WRITE, "auth/token/renew-self", json!({})).await.unwrap();
        assert_eq!(log_in("wrong").await.unwrap_err().code, Code::InvalidRequest);
        assert_eq!(log_in("right").await.unwrap_err().code, Code::PermissionDenied);
        server.delete("sys/auth/userpass").await;
        assert!(!server.may_read(token, "kv/a").await);
    })
    .await;
}

#[tokio::test]
async fn approle() {
    everywhere(async |server| {
        add_secret(server).await;
        server.write("sys/auth/approle", json!({"type": "approle"})).await;
        for (name, is_local, uses) in [("a", false, 0), ("b", false, 2), ("c", true, 2)] {
            let role = format!("auth/approle/role/{name}");
            let settings = json!({
                "role_id": name,
                "token_policies": ["reader"],
                "local_secret_ids": is_local,
                "secret_id_num_uses": uses,
            });
            server.write(&role, settings).await;
            let secret = server.create(&format!("{role}/secret-id"), json!({})).await;
            let credentials = json!({"role_id": name, "secret_id": secret["secret_id"]});
            let log_in = async || server.log_in("auth/approle/login", credentials.clone()).await;
            for _ in 0..2 {
                let auth = log_in().await.unwrap();
                assert!(server.may_read(auth.client_token.expose(), "kv/a").await);
                assert_ne!(auth.entity_id, "");
            }
            assert_eq!(log_in().await.is_ok(), uses == 0, "{name}");
            server
                .write(
                    &format!("{role}/secret-id/destroy"),
                    json!({"secret_id": secret["secret_id"]}),
                )
                .await;
            assert_eq!(log_in().await.unwrap_err().code, Code::InvalidRequest);
        }
        server.write("auth/approle/tidy/secret-id", json!({})).await;
        server.delete("auth/approle/role/c").await;
    })
    .await;
}

#[tokio::test]
async fn identity() {
    everywhere(async |server| {
        add_secret(server).await;
        server.write("sys/auth/dir", json!({"type": "directory"})).await;
        let accessor = &server.read("sys/auth/dir").await["accessor"];
        let group = json!({"type": "external", "policies": ["reader"]});
        let group = &server.create("identity/group", group).await["id"];
        let alias = json!({"name": "staff", "mount_accessor": accessor, "canonical_id": group});
        server.write("identity/group-alias", alias).await;
        let auth = server.log_in("auth/dir/login", json!({"user": "ann"})).await.unwrap();
        let (token, entity) = (auth.client_token.expose(), &auth.entity_id);
        assert!(!server.may_read(token, "kv/a").await);
        server.write("auth/dir/users/ann", json!({"groups": ["staff"]})).await;
        server.ask(token, WRITE, "auth/token/renew-self", json!({})).await.unwrap();
        assert!(server.may_read(token, "kv/a").await);
        let path = format!("identity/entity/id/{entity}");
        for is_disabled in [true, false] {
            server.write(&path, json!({"disabled": is_disabled})).await;
            assert_eq!(server.may_read(token, "kv/a").await, !is_disabled);
        }
        server.write("auth/dir/users/ann", json!({"groups": []})).await;
        let again = server.log_in("auth/dir/login", json!({"user": "ann"})).await.unwrap();
        assert_eq!(&again.entity_id, entity);
        assert!(!server.may_read(token, "kv/a").await);
        server.write("identity/entity/batch-delete", json!({"entity_ids": [entity]})).await;
        assert_eq!(server.read(&path).await, json!(null));
    })
    .await;
}

#[tokio::test]
async fn database() {
    everywhere(async |server| {
        let database = Database::mount(server).await;
        assert_eq!(server.read("sys/mounts/db").await["type"], "simulated-database");
        let token = server.token(json!({})).await;
        let first = server.send(create_user()).await.unwrap();
        server.send(TestRequest { token: &token, ..create_user() }).await.unwrap();
        server.send(create_user()).await.unwrap();
        assert_eq!(database.users.lock().len(), 3);
        server.write("sys/leases/revoke", json!({"lease_id": first.lease_id})).await;
        server.write("auth/token/revoke", json!({"token": token})).await;
        database.wait_for_users(1).await;
        // A shared task runs before the response.
        server.write("db/admin", json!({})).await;
        assert!(database.users.lock().remove("admin"));
        server.delete("sys/mounts/db").await;
        database.wait_for_users(0).await;
    })
    .await;
}
