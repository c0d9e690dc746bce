//! Tests that the entity, the namespace and the cluster of a token limit its access.

use std::sync::Arc;

use barrier::Barrier;
use crypto::RootKey;
use logical::{Alias, Login, Namespace, Result, TokenType, View};
use serde_json::json;
use testkit::flaky::{FlakyStorage, Kind};

use crate::{
    Access, BatchCipher, BatchKeys, LoginContext, NamespaceCipher, PolicyWrite,
    tests::server::{HOUR, LIMITS, NoEncryption, TestServer, commit},
};

#[tokio::test]
async fn a_remote_caller_keeps_its_type_and_ends_with_its_entity() -> Result<()> {
    let server = TestServer::new().await?;
    let body = json!({"type": "batch", "policies": ["default"], "ttl": "1h"});
    let ((token, _), view) = (server.create(&server.root, body).await?, server.store.begin());
    let mut caller = server.identity(&view, &token).await?.caller.clone();
    for (entity, want) in [("", "read"), ("deleted", "deny")] {
        caller.entity_id = entity.to_owned();
        let remote = server.access.tokens.identify_remote(&view, &(&caller).into()).await?;
        assert_eq!((remote.caller.token_type, remote.caller.ttl), (TokenType::Batch, HOUR));
        let acl = server.access.policies.acl(&view, &remote, server.now()).await?;
        assert_eq!(acl.capabilities("auth/token/lookup-self"), [want]);
    }
    Ok(())
}

#[tokio::test]
async fn a_token_has_the_policies_of_its_own_namespace() -> Result<()> {
    let server = TestServer::new().await?;
    server.set_policy("p", r#"path "team/a" { capabilities = ["read"] }"#).await?;
    let (token, _) = server.create(&server.root, json!({"policies": ["p"]})).await?;
    let team = Namespace { id: "abcdef".into(), path: "team/".into(), uuid: "u".into() };
    let (root, now) = (server.store.begin(), server.now());
    let identity = server.identity(&root, &token).await?;
    let view = root.in_namespace(&team.storage_prefix())?;
    let (mounts, cipher) = (Arc::clone(&server.mounts), Arc::new(NoEncryption));
    let lower = Access::open(&team, Some(&server.access), &*view, mounts, cipher, now).await?;
    let text = r#"path "a" { capabilities = ["update"] }"#;
    lower.policies.set(&*view, "p", PolicyWrite { text, ..Default::default() }, now).await?;
    let acl = lower.policies.acl_of_request(&*view, &identity, now).await?;
    assert_eq!(acl.capabilities("a"), ["read"]);
    Ok(())
}

/// A renewal that asks the node to create an entity would fail on the test server.
#[tokio::test]
async fn a_renewal_does_not_restore_a_deleted_alias() -> Result<()> {
    let server = TestServer::new().await?;
    *server.mounts.accessor.lock() = Some("first".to_owned());
    server.mounts.login_terms.lock().groups = Some(Vec::new());
    let view = server.store.begin();
    let at = LoginContext { path: "auth/a/login", limits: LIMITS, now: server.now() };
    let alias = Some(Alias { name: "alice".to_owned(), metadata: [].into() });
    let login = Login { ttl: HOUR, renewable: true, alias, ..Login::default() };
    let (auth, _) = server.access.tokens.login(&view, &login, at).await?;
    commit(view)?;
    let renewed =
        server.write(auth.client_token.expose(), "auth/token/renew-self", json!({})).await?;
    assert_eq!(renewed.auth.unwrap().entity_id, "");
    Ok(())
}

#[tokio::test]
async fn a_cluster_that_joins_another_rejects_its_older_batch_tokens() -> Result<()> {
    let server = TestServer::new().await?;
    let storage = FlakyStorage::with_values(Kind::Plain, 4096);
    let barrier = Barrier::initialize(storage, &RootKey::generate(), server.now()).await.unwrap();
    let keys = Arc::new(BatchKeys::new("secondary"));
    let cipher = NamespaceCipher::new(barrier, Arc::clone(&keys), &Namespace::root());
    let (older, view) = (cipher.encrypt(b"token")?, server.store.begin());
    assert!(cipher.decrypt(&older)?.is_some());
    Arc::new(BatchKeys::new("primary")).rotate(&view).await?;
    keys.load(&view).await?;
    assert!(cipher.decrypt(&older)?.is_none());
    Ok(())
}
