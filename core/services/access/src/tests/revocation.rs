//! Tests that all descendants of a revoked token are invalid from the commit on.

use std::time::Duration;

use logical::{Data, Login, Operation, Result, View};
use serde_json::json;

use crate::{
    LoginContext, RevokeMode, TokenEntry,
    tests::{
        leases::register,
        server::{HOUR, LIMITS, TestServer, commit},
    },
};

/// A tree of test tokens that is too large to delete in one transaction.
struct TokenTree {
    head: String,
    accessor: String,
    /// Service tokens that descend from the top token of the test tree. Some are children of
    /// others.
    descendants: Vec<String>,
    batch: String,
    /// Leases in the test's token tree: those of a descendant token and of the batch token.
    leases: Vec<String>,
}

impl TokenTree {
    async fn new(server: &TestServer) -> Result<Self> {
        let root = json!({"policies": ["root"], "ttl": "9h"});
        let body = json!({"policies": ["root"], "ttl": "1h"});
        let (head, accessor) = server.create(&server.root, body).await?;
        let mut descendants = Vec::new();
        for _ in 0..40 {
            let child = server.create(&head, root.clone()).await?.0;
            descendants.push(server.create(&child, root.clone()).await?.0);
            descendants.push(child);
        }
        let last = descendants.last().cloned().unwrap_or_default();
        let body = json!({"type": "batch", "policies": ["default"], "ttl": "9h"});
        let batch = server.create(&last, body).await?.0;
        let mut leases = Vec::new();
        for token in [&last, &batch] {
            leases.push(register(server, token, "db/creds/a", 9 * HOUR).await?);
        }
        Ok(Self { head, accessor, descendants, batch, leases })
    }

    async fn count_live(&self, server: &TestServer) -> Result<usize> {
        let mut live = 0;
        for token in self.descendants.iter().chain([&self.head, &self.batch]) {
            live += usize::from(server.is_live(token).await?);
        }
        Ok(live)
    }

    /// Checks that no endpoint accepts a descendant of the revoked token.
    async fn check_ended(&self, server: &TestServer, way: &str) -> Result<()> {
        assert_eq!(self.count_live(server).await?, 0, "{way}");
        for token in self.descendants.iter().chain([&self.batch]) {
            let body = json!({ "token": token });
            for path in ["auth/token/lookup", "auth/token/renew"] {
                assert!(
                    server.write(&server.root, path, body.clone()).await.is_err(),
                    "{way} {path}"
                );
            }
            assert!(server.create(token, json!({})).await.is_err(), "{way}");
        }
        let (list, path) = (Operation::List, "auth/token/accessors");
        let accessors = server.request(&server.root, list, path, Data::new()).await?;
        let shown = accessors.data.unwrap_or_default();
        assert_eq!(shown.get("keys"), Some(&json!([server.root_accessor])), "{way}");
        for id in &self.leases {
            let (view, now) = (server.store.begin(), server.now());
            assert_eq!(server.access.leases.lookup(&view, id, now).await?.expires, now, "{way}");
            assert!(server.access.leases.renew(&view, id, HOUR, now).await.is_err(), "{way}");
        }
        Ok(())
    }
}

async fn revoke_prefix(server: &TestServer, prefix: &str, mode: RevokeMode) -> Result<()> {
    let view = server.store.begin();
    server.access.leases.revoke_prefix(&view, prefix, mode, server.now()).await?;
    commit(view)
}

/// Revokes the top token of a token tree or lets it expire, depending on `way`. Does not run the
/// later deletion of records.
async fn end(server: &TestServer, tree: &TokenTree, way: &str) -> Result<()> {
    let (root, path) = (&server.root, format!("auth/token/{way}"));
    match way {
        "revoke" => drop(server.write(root, &path, json!({"token": tree.head})).await?),
        "revoke-accessor" => {
            drop(server.write(root, &path, json!({"accessor": tree.accessor})).await?);
        }
        "revoke-self" => drop(server.write(&tree.head, &path, json!({})).await?),
        "lease" => {
            let id = server.access.tokens.id(&tree.head);
            let (view, id) = (server.store.begin(), format!("auth/token/create/{id}"));
            server.access.leases.revoke(&view, &id, RevokeMode::Inline, server.now()).await?;
            commit(view)?;
        }
        "prefix" => revoke_prefix(server, "auth/token/create", RevokeMode::Inline).await?,
        "force" => revoke_prefix(server, "auth/", RevokeMode::Forced).await?,
        _ => server.clock.advance(HOUR),
    }
    Ok(())
}

#[tokio::test]
async fn revocation_invalidates_all_descendants() -> Result<()> {
    for way in ["revoke", "revoke-accessor", "revoke-self", "lease", "prefix", "force", "expiry"] {
        let server = TestServer::new().await?;
        let tree = TokenTree::new(&server).await?;
        assert_eq!(tree.count_live(&server).await?, 82, "{way}");
        end(&server, &tree, way).await?;
        tree.check_ended(&server, way).await?;
        let server = server.restarted().await?;
        tree.check_ended(&server, way).await?;
        server.work().await?;
        server.work().await?;
        assert_eq!(server.store.keys("sys/token/id/").len(), 1, "{way}");
        for prefix in ["sys/revoke/", "sys/expire/"] {
            assert_eq!(server.store.keys(prefix), Vec::<String>::new(), "{way}");
        }
        assert_eq!(server.mounts.revoked.lock().len(), 2, "{way}");
    }
    Ok(())
}

/// Checks that a token is never valid if it is created while an ancestor is being revoked.
#[tokio::test]
async fn new_children_of_revoked_tokens_are_invalid() -> Result<()> {
    let server = TestServer::new().await?;
    let tree = TokenTree::new(&server).await?;
    let mut late = Vec::new();
    for parent in &tree.descendants {
        let view = server.store.begin();
        let mut entry = TokenEntry::new("auth/token/create", vec!["root".to_owned()], server.now());
        entry.parent = server.access.tokens.id(parent);
        let issued = server.access.tokens.issue(&view, entry, None).await?;
        late.push((view, issued.token));
    }
    end(&server, &tree, "revoke").await?;
    let mut created = 0;
    for (view, token) in late {
        // If the record of the parent is deleted already, the commit fails.
        created += usize::from(view.commit().is_ok());
        assert!(!server.is_live(token.expose()).await?);
    }
    assert!(created > 0);
    server.work().await?;
    assert_eq!(server.store.keys("sys/token/id/").len(), 1);
    Ok(())
}

#[tokio::test]
async fn orphans_outlive_their_parent() -> Result<()> {
    let server = TestServer::new().await?;
    let tree = TokenTree::new(&server).await?;
    assert_eq!(tree.count_live(&server).await?, 82);
    server.write(&server.root, "auth/token/revoke-orphan", json!({"token": tree.head})).await?;
    assert!(!server.store.keys("sys/revoke/").is_empty());
    assert_eq!(tree.count_live(&server).await?, 81);
    let server = server.restarted().await?;
    assert_eq!(tree.count_live(&server).await?, 81);
    server.clock.advance(2 * HOUR);
    server.work().await?;
    assert_eq!(tree.count_live(&server).await?, 81);
    Ok(())
}

/// Checks that a token stays valid if it becomes an orphan between the reads of its own record and
/// its parent's record.
#[tokio::test]
async fn a_token_is_read_while_it_becomes_an_orphan() -> Result<()> {
    let server = TestServer::new().await?;
    let (tokens, now) = (&server.access.tokens, server.now());
    let body = json!({"policies": ["root"], "ttl": "1h"});
    for generation in [0, 1] {
        let (head, _) = server.create(&server.root, body.clone()).await?;
        let mut reader = server.create(&head, body.clone()).await?.0;
        for _ in 0..generation {
            reader = server.create(&reader, body.clone()).await?.0;
        }
        let id = tokens.id(&head);
        let end = server.store.begin();
        tokens.revoke_orphan(&end, &id, now).await?;
        let view = server.store.begin().before(&format!("sys/token/id/{id}"), end);
        assert!(tokens.identify(&view, &reader, now).await?.is_some(), "generation {generation}");
        assert!(!server.is_live(&head).await?);
    }
    Ok(())
}

/// Checks that revoking an auth method's prefix invalidates all tokens from its logins. These
/// tokens are orphans, and there are too many to delete in one transaction.
#[tokio::test]
async fn revocation_by_prefix_invalidates_all_logins_of_a_mount() -> Result<()> {
    let server = TestServer::new().await?;
    let login = async |path: &str| {
        let view = server.store.begin();
        let at = LoginContext { path, limits: LIMITS, now: server.now() };
        let login = Login { ttl: HOUR, renewable: true, ..Login::default() };
        let (auth, _) = server.access.tokens.login(&view, &login, at).await?;
        commit(view)?;
        let token = auth.client_token.expose().clone();
        assert!(server.is_live(&token).await?);
        Ok::<_, logical::Error>(token)
    };
    let mut tokens = Vec::new();
    for _ in 0..60 {
        tokens.push(login("auth/userpass/login/u").await?);
    }
    let other = login("auth/userpass2/login/u").await?;
    revoke_prefix(&server, "auth/userpass/", RevokeMode::Inline).await?;
    server.clock.advance(Duration::from_secs(1));
    let later = login("auth/userpass/login/u").await?;
    for token in &tokens {
        assert!(!server.is_live(token).await?);
    }
    assert!(server.is_live(&other).await?);
    let server = server.restarted().await?;
    for token in &tokens {
        assert!(!server.is_live(token).await?);
    }
    server.work().await?;
    assert!(server.is_live(&later).await? && server.is_live(&other).await?);
    assert_eq!(server.store.keys("sys/token/id/").len(), 3);
    Ok(())
}

#[tokio::test]
async fn a_child_expires_with_its_parent() -> Result<()> {
    let server = TestServer::new().await?;
    let (head, _) = server.create(&server.root, json!({"policies": ["root"], "ttl": "1h"})).await?;
    let (child, _) = server.create(&head, json!({"ttl": "9h"})).await?;
    let renew = async |increment: &str| {
        let body = json!({"token": head, "increment": increment});
        server.write(&server.root, "auth/token/renew", body).await
    };
    assert!(server.is_live(&child).await?);
    renew("3h").await?;
    server.clock.advance(2 * HOUR);
    assert!(server.is_live(&child).await?);
    // A renewal can also shorten the lifetime of a token.
    renew("1m").await?;
    server.clock.advance(Duration::from_secs(60));
    assert!(!server.is_live(&child).await?);
    Ok(())
}

/// Checks that the children of a revoked token stay invalid when a new token gets the same custom
/// ID.
#[tokio::test]
async fn a_new_token_with_an_old_id_has_no_children() -> Result<()> {
    let server = TestServer::new().await?;
    let own = json!({"id": "chosen", "policies": ["root"], "ttl": "9h"});
    let (head, _) = server.create(&server.root, own.clone()).await?;
    let mut children = Vec::new();
    for _ in 0..60 {
        children.push(server.create(&head, json!({"policies": ["default"]})).await?.0);
    }
    children.push(server.create(&head, json!({"type": "batch", "policies": ["a"]})).await?.0);
    server.write(&server.root, "auth/token/revoke", json!({"token": head})).await?;
    assert!(server.create(&server.root, own.clone()).await.is_err());
    server.work().await?;
    server.clock.advance(Duration::from_secs(1));
    server.create(&server.root, own).await?;
    for child in &children {
        assert!(!server.is_live(child).await?);
    }
    Ok(())
}

#[tokio::test]
async fn the_number_of_ancestors_is_limited() -> Result<()> {
    let server = TestServer::new().await?;
    let body = json!({"policies": ["root"], "ttl": "1h"});
    let mut token = server.root.clone();
    for _ in 0..crate::token::ancestry::ANCESTORS_MAX {
        token = server.create(&token, body.clone()).await?.0;
    }
    let error = server.create(&token, body.clone()).await.err().unwrap();
    assert!(error.public.contains("ancestors"), "{error}");
    server.write(&token, "auth/token/create-orphan", body).await?;
    Ok(())
}

#[tokio::test]
async fn leases_of_a_used_up_token_are_not_renewed() -> Result<()> {
    let server = TestServer::new().await?;
    let body = json!({"policies": ["default"], "num_uses": 1});
    let (token, _) = server.create(&server.root, body).await?;
    let mut leases = Vec::new();
    for _ in 0..60 {
        leases.push(register(&server, &token, "db/creds/a", HOUR).await?);
    }
    server.request(&token, Operation::Read, "auth/token/lookup-self", Data::new()).await?;
    for id in &leases {
        let view = server.store.begin();
        assert!(server.access.leases.renew(&view, id, HOUR, server.now()).await.is_err());
    }
    Ok(())
}

#[tokio::test]
async fn cached_children_end_at_once_and_lose_their_cubbyholes_in_steps() -> Result<()> {
    let server = TestServer::new().await?;
    let (head, _) = server.create(&server.root, json!({"ttl": "1h"})).await?;
    let (max, mut child) = (server.store.begin().writes_max(), String::new());
    for _ in 0..max / 6 {
        child = server.create(&head, json!({"ttl": "1h"})).await?.0;
    }
    let view = server.store.begin();
    let cubbyhole = server.identity(&view, &child).await?.entry.cubbyhole_id.clone();
    for number in 0..2 * max {
        view.put(&format!("logical/cubby/{cubbyhole}/{number}"), "secret".into())?;
    }
    commit(view)?;
    server.write(&server.root, "auth/token/revoke", json!({"token": head})).await?;
    assert!(!server.is_live(&child).await?);
    while let Some(key) = server.store.keys("sys/revoke/").pop() {
        let view = server.store.begin();
        server.access.leases.resume(&view, &key, server.now()).await?;
        // The budget does not include intents and markers.
        let writes = view.commit().unwrap();
        assert!(writes <= max + 3, "{writes} writes in one transaction");
    }
    assert!(server.store.keys("logical/cubby/").is_empty());
    Ok(())
}
