//! Tests of the warning about the child tokens that end with a root token.

use std::sync::Arc;

use logical::{Namespace, Result, View};
use serde_json::json;

use crate::{
    Access, TokenEntry,
    tests::server::{HOUR, NoEncryption, TestServer, commit},
};

/// Creates a root token that is not the last one, so that a warning can only be about its children.
async fn create_second_root(server: &TestServer) -> Result<String> {
    let (token, _) = server.create(&server.root, json!({"policies": ["root"]})).await?;
    Ok(token)
}

async fn create_child(server: &TestServer, parent: &str) -> Result<()> {
    server.create(parent, json!({"policies": ["default"], "ttl": "1h"})).await.map(drop)
}

async fn create_child_in_lower_namespace(server: &TestServer, parent: &str) -> Result<()> {
    let now = server.now();
    let root = server.store.begin();
    let identity = server.identity(&root, parent).await?;

    let team = Namespace { id: "abcdef".into(), path: "team/".into(), uuid: "u".into() };
    let view = root.in_namespace(&team.storage_prefix())?;
    let mounts = Arc::clone(&server.mounts);
    let cipher = Arc::new(NoEncryption);
    let lower = Access::open(&team, Some(&server.access), &*view, mounts, cipher, now).await?;

    let mut entry = TokenEntry::new("auth/token/create", vec!["default".to_owned()], now);
    entry.parent = lower.tokens.reference(&identity.caller, &identity.caller.token_id);
    lower.tokens.issue(&*view, entry, None).await?;

    drop(view);
    commit(root)
}

/// Revokes a token, and returns the warnings of the response.
async fn revoke(server: &TestServer, token: &str) -> Result<String> {
    let response = server.write(&server.root, "auth/token/revoke", json!({"token": token})).await?;
    Ok(response.warnings.header().unwrap_or_default())
}

#[tokio::test]
async fn a_root_token_without_valid_children_causes_no_warning_about_them() -> Result<()> {
    let server = TestServer::new().await?;
    let childless = create_second_root(&server).await?;
    let with_expired_child = create_second_root(&server).await?;
    create_child(&server, &with_expired_child).await?;
    server.clock.advance(HOUR);

    for token in [childless, with_expired_child] {
        let warnings = revoke(&server, &token).await?;
        assert!(warnings.contains("Revoked") && !warnings.contains("root token"), "{warnings}");
    }
    Ok(())
}

/// The search does not enter lower namespaces, so it cannot tell that a token has no children there.
#[tokio::test]
async fn an_incomplete_search_that_finds_no_children_causes_a_warning() -> Result<()> {
    let server = TestServer::new().await?;
    let token = create_second_root(&server).await?;
    create_child_in_lower_namespace(&server, &token).await?;

    let warnings = revoke(&server, &token).await?;
    assert!(warnings.contains("could not check which tokens remain"), "{warnings}");
    Ok(())
}

#[tokio::test]
async fn the_number_of_children_is_exact_only_after_a_complete_search() -> Result<()> {
    let server = TestServer::new().await?;
    let local = create_second_root(&server).await?;
    create_child(&server, &local).await?;

    let warnings = revoke(&server, &local).await?;
    assert!(warnings.contains("this root token: 1 (0 periodic)"), "{warnings}");

    let in_both = create_second_root(&server).await?;
    create_child(&server, &in_both).await?;
    create_child_in_lower_namespace(&server, &in_both).await?;

    let warnings = revoke(&server, &in_both).await?;
    assert!(warnings.contains("this root token: at least 1 (0 periodic)"), "{warnings}");
    Ok(())
}
