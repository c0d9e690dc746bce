//! Tests that a standby applies each kind of change at once, and also after it has heard of it.

use serde_json::{Value, json};

use super::{Answer, Pair, READER, data, read, read_as, value};
use crate::{
    Forward,
    tests::{READ, WRITE, server::TestRequest},
};

const DENIED: &str = r#"path "kv/*" { capabilities = ["deny"] }"#;

impl Pair {
    /// Checks that the standby answers requests before a change, and never after it.
    async fn check_ended(&self, change: impl Future<Output = ()>, requests: &[TestRequest<'_>]) {
        let state = self.state();
        for answer in self.answers_after(change, requests).await {
            assert!(matches!(answer, Err(Forward::Refused | Forward::Conflict)), "{answer:?}");
        }
        for request in requests {
            assert_eq!(self.answer(request).await, Err(Forward::Refused), "{}", request.path);
            assert!(self.active.send(request.clone()).await.is_err(), "{}", request.path);
        }
        assert!(state.position().is_some(), "the standby has loaded everything again");
    }

    async fn check_revoked(&self, token: &str, path: &str, parameters: Value) {
        self.check_ended(self.active.write(path, parameters), &[read_as(token)]).await;
    }

    async fn child(&self, parent: &str, parameters: Value) -> String {
        let create = TestRequest::new(WRITE, "auth/token/create").with(parameters);
        let created = self.active.send(TestRequest { token: parent, ..create }).await.unwrap();
        created.auth.unwrap().client_token.expose().clone()
    }

    /// Enables `auth/userpass` with a user who gets no policy of their own. Returns a token of the
    /// user, and the ID of the entity.
    async fn user(&self, token_type: &str) -> (String, String) {
        let password = json!({"password": "secret"});
        self.active.write("sys/auth/userpass", json!({"type": "userpass"})).await;
        let user = json!({"password": "secret", "token_type": token_type});
        self.active.write("auth/userpass/users/u", user).await;
        let login = TestRequest::new(WRITE, "auth/userpass/login/u").with(password);
        let auth = self.active.send(login).await.unwrap().auth.unwrap();
        (auth.client_token.expose().clone(), auth.entity_id.clone())
    }
}

#[tokio::test]
async fn a_token_ends_by_its_name_its_accessor_or_an_ancestor() {
    let pair = Pair::start().await;
    let token = pair.reader_token().await;
    pair.check_revoked(&token, "auth/token/revoke", json!({ "token": token })).await;

    let token = pair.reader_token().await;
    let lookup = TestRequest::new(WRITE, "auth/token/lookup").with(json!({ "token": token }));
    let accessor = pair.answer(&lookup).await.unwrap()["accessor"].clone();
    pair.check_revoked(&token, "auth/token/revoke-accessor", json!({ "accessor": accessor })).await;

    for kind in ["service", "batch"] {
        let ancestor = pair.active.token(json!({"ttl": "1h"})).await;
        let parent = pair.child(&ancestor, json!({"ttl": "1h"})).await;
        let token = pair.child(&parent, json!({"policies": ["reader"], "type": kind})).await;
        // No worker runs, so the records of the descendants stay.
        pair.check_revoked(&token, "auth/token/revoke", json!({ "token": ancestor })).await;
    }
}

#[tokio::test]
async fn tokens_end_with_their_prefix_before_their_records_are_deleted() {
    let pair = Pair::start().await;
    let mut tokens = Vec::new();
    for _ in 0..40 {
        tokens.push(pair.reader_token().await);
    }
    let requests: Vec<_> = tokens.iter().map(|token| read_as(token)).collect();
    let revoke = pair.active.write("sys/leases/revoke-prefix/auth/token/create", json!({}));
    pair.check_ended(revoke, &requests).await;
    assert!(pair.active.names("sys/token/id/").await.len() > 10);
}

#[tokio::test]
async fn tokens_end_with_their_auth_method() {
    for kind in ["service", "batch"] {
        let pair = Pair::start().await;
        let (token, id) = pair.user(kind).await;
        let path = format!("identity/entity/id/{id}");
        pair.active.write(&path, json!({"policies": ["reader"]})).await;
        pair.check_ended(pair.delete("sys/auth/userpass"), &[read_as(&token)]).await;
    }
}

#[tokio::test]
async fn tokens_end_with_their_user() {
    let pair = Pair::start().await;
    let (token, id) = pair.user("service").await;
    pair.active.write(&format!("identity/entity/id/{id}"), json!({"policies": ["reader"]})).await;
    pair.check_ended(pair.delete("auth/userpass/users/u"), &[read_as(&token)]).await;
}

#[tokio::test]
async fn policies_entities_and_groups_apply_at_once() {
    let pair = Pair::start().await;
    let (token, id) = pair.user("service").await;
    let (entity, group) = (format!("identity/entity/id/{id}"), "identity/group/name/g");
    let (policy, members) = ("sys/policies/acl/reader", json!({"member_entity_ids": [id]}));
    pair.active.write(group, json!({"policies": ["reader"], "member_entity_ids": [id]})).await;
    for (path, denying, allowing) in [
        (policy, json!({ "policy": DENIED }), json!({ "policy": READER })),
        (&entity, json!({"disabled": true}), json!({"disabled": false})),
        (group, json!({"policies": ["other"]}), json!({"policies": ["reader"]})),
        (group, json!({"member_entity_ids": []}), members),
    ] {
        pair.check_revoked(&token, path, denying).await;
        pair.active.write(path, allowing).await;
    }
    pair.check_ended(pair.delete(group), &[read_as(&token)]).await;
}

#[tokio::test]
async fn the_entity_of_an_orphans_creator_applies_at_once() {
    let pair = Pair::start().await;
    let maker = r#"path "auth/token/create-orphan" { capabilities = ["update"] }"#;
    pair.active
        .write("sys/policies/acl/default", json!({"policy": format!("{READER} {maker}")}))
        .await;
    let (token, id) = pair.user("service").await;

    let create =
        TestRequest { token: &token, ..TestRequest::new(WRITE, "auth/token/create-orphan") };
    let orphan = pair.active.send(create).await.unwrap().auth.unwrap().client_token;
    let entity = format!("identity/entity/id/{id}");
    pair.check_revoked(orphan.expose(), &entity, json!({"disabled": true})).await;
}

#[tokio::test]
async fn mounts_come_move_and_go() {
    let pair = Pair::start().await;
    let tune = TestRequest::new(READ, "sys/mounts/kv/tune");
    let change = pair.active.write(tune.path, json!({"max_lease_ttl": 77}));
    let answers = pair.answers_after(change, std::slice::from_ref(&tune)).await;
    assert_eq!(answers, [Err(Forward::Conflict)]);
    assert_eq!(pair.answer(&tune).await.unwrap()["max_lease_ttl"], 77);
    let remount = pair.active.write("sys/remount", json!({"from": "kv", "to": "moved"}));
    pair.check_ended(remount, &[read()]).await;
    let moved = TestRequest::new(READ, "moved/a");
    assert_eq!(pair.answer(&moved).await, value("old"));
    pair.check_ended(pair.delete("sys/mounts/moved"), &[moved]).await;
    pair.active.write("sys/mounts/kv", json!({"type": "kv"})).await;
    assert_eq!(pair.answer(&read()).await, Ok(Value::Null));
}

#[tokio::test]
async fn a_namespace_is_loaded_locked_and_deleted() {
    let pair = Pair::start().await;
    pair.active.write("sys/namespaces/team", json!({})).await;
    pair.active.write("team/sys/mounts/kv", json!({"type": "kv"})).await;
    pair.active.write("team/kv/a", json!({"k": "team"})).await;
    let policy = "team/sys/policies/acl/reader";
    pair.active.write(policy, json!({ "policy": READER })).await;
    let create = TestRequest::new(WRITE, "team/auth/token/create");
    let created = pair.active.send(create.with(json!({"policies": ["reader"]}))).await.unwrap();
    let token = created.auth.unwrap().client_token.expose().clone();
    let as_root = TestRequest::new(READ, "team/kv/a");
    let as_member = TestRequest { token: &token, ..as_root.clone() };
    assert_eq!(pair.answer(&as_member).await, value("team"));
    pair.check_ended(pair.active.write(policy, json!({ "policy": DENIED })), &[as_member]).await;
    let lock = pair.active.write("sys/namespaces/api-lock/lock/team", json!({}));
    pair.check_ended(lock, std::slice::from_ref(&as_root)).await;
    pair.active.write("sys/namespaces/api-lock/unlock/team", json!({})).await;
    pair.check_ended(pair.delete("sys/namespaces/team"), &[as_root]).await;
}

#[tokio::test]
async fn only_the_active_node_counts_requests() {
    let pair = Pair::start().await;
    let quota = "sys/quotas/rate-limit/q";
    let limit = pair.active.write(quota, json!({"rate": 1, "path": "kv/"}));
    assert_eq!(pair.answers_after(limit, &[read()]).await, [Err(Forward::Conflict)]);
    assert_eq!(pair.answer(&read()).await, Err(Forward::RateLimit));
    assert!(pair.answer(&TestRequest::new(READ, "sys/mounts")).await.is_ok());
    pair.delete(quota).await;
    assert_eq!(pair.answer(&read()).await, value("old"));
}

#[tokio::test]
async fn a_standby_reads_what_a_new_key_has_encrypted() {
    let pair = Pair::start().await;
    let state = pair.state();
    let rotate = async {
        pair.active.write("sys/rotate", json!({})).await;
        pair.active.write("kv/a", json!({"k": "new"})).await;
    };
    assert_eq!(pair.answers_after(rotate, &[read()]).await, [value("new")]);
    let batch = pair.active.token(json!({"policies": ["reader"], "type": "batch"})).await;
    assert_eq!(pair.answer(&read_as(&batch)).await, value("new"));
    pair.active.write("sys/rotate/root", json!({})).await;
    pair.active.write("sys/rotate", json!({})).await;
    pair.active.write("kv/a", json!({"k": "newer"})).await;
    let wanted: Answer = Ok(data(pair.active.send(read()).await.unwrap()));
    assert_eq!(pair.answer(&read()).await, wanted);
    assert!(state.position().is_some());
}
