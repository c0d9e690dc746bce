//! Tests of single conditions that end a token or a lease.

use std::{sync::Arc, time::Duration};

use logical::{Login, Namespace, Result, TokenType, View};
use serde_json::json;

use crate::{
    Access, LoginContext, RevokeMode, TokenEntry,
    intent::PrefixIntent,
    is_prefix_revocation,
    lease::revoked::{RevokedPrefixes, predates},
    tests::{
        leases::register,
        server::{HOUR, LIMITS, NoEncryption, TestServer, commit},
    },
};

const SECOND: Duration = Duration::from_secs(1);

async fn login(server: &TestServer, kind: TokenType) -> Result<String> {
    let view = server.store.begin();
    let at = LoginContext { path: "auth/a/login", limits: LIMITS, now: server.now() };
    let login = Login { ttl: HOUR, token_type: Some(kind), ..Login::default() };
    let (auth, _) = server.access.tokens.login(&view, &login, at).await?;
    commit(view).map(|()| auth.client_token.expose().clone())
}

/// Checks that all three ways to look up a token agree on its validity.
async fn check(server: &TestServer, token: &str, is_valid: bool) -> Result<()> {
    let (tokens, view, now) = (&server.access.tokens, server.store.begin(), server.now());
    assert_eq!(server.is_live(token).await?, is_valid);
    assert_eq!(tokens.identify_from_storage(&view, token, now).await?.is_some(), is_valid);
    assert_eq!(tokens.lookup(&view, token, now).await?.is_some(), is_valid);
    Ok(())
}

#[tokio::test]
async fn tokens_and_leases_end_exactly_at_their_expiry() -> Result<()> {
    let server = TestServer::new().await?;
    for kind in [TokenType::Service, TokenType::Batch] {
        let (token, view) = (login(&server, kind).await?, server.store.begin());
        let end = server.identity(&view, &token).await?.entry.expires.unwrap();
        server.clock.advance(crate::time::until(server.now(), end - SECOND));
        let lease = register(&server, &server.root, "db/creds/a", SECOND).await?;
        for is_valid in [true, false, false] {
            check(&server, &token, is_valid).await?;
            let view = server.store.begin();
            let renewed = server.access.leases.renew(&view, &lease, HOUR, server.now()).await;
            assert_eq!(renewed.is_ok(), is_valid);
            server.clock.advance(SECOND);
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_batch_token_ends_with_its_auth_method() -> Result<()> {
    let server = TestServer::new().await?;
    *server.mounts.accessor.lock() = Some("first".to_owned());
    let token = login(&server, TokenType::Batch).await?;
    check(&server, &token, true).await?;
    for accessor in [None, Some("second".to_owned())] {
        *server.mounts.accessor.lock() = accessor;
        check(&server, &token, false).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_cached_identity_belongs_to_one_token() -> Result<()> {
    let server = TestServer::new().await?;
    let identity = server.identity(&server.store.begin(), &server.root).await?;
    assert!(identity.has_token(&server.root) && !identity.has_token("s.other"));
    assert!(!identity.has_entity("other"));
    Ok(())
}

#[tokio::test]
async fn another_node_learns_of_a_revoked_prefix() -> Result<()> {
    let (server, mut tokens) = (TestServer::new().await?, Vec::new());
    let standby = server.access.tokens.clone();
    for _ in 0..40 {
        tokens.push(login(&server, TokenType::Service).await?);
        check(&server, tokens.last().unwrap(), true).await?;
    }
    let server = server.restarted().await?;
    let (view, now) = (server.store.begin(), server.now());
    server.access.leases.revoke_prefix(&view, "auth/a", RevokeMode::Queued, now).await?;
    commit(view)?;
    assert!(server.store.keys("sys/revoke/").iter().any(|key| is_prefix_revocation(key)));
    standby.refresh_revoked_prefixes(&server.store.begin()).await?;
    for token in &tokens {
        assert!(standby.identify(&server.store.begin(), token, now).await?.is_none());
    }
    Ok(())
}

#[test]
fn revocations_of_prefixes_do_not_replace_each_other() {
    let (revoked, early) = (RevokedPrefixes::default(), jiff::Timestamp::UNIX_EPOCH);
    let late = early + HOUR;
    let intent = |prefix: &str, before| PrefixIntent {
        prefix: prefix.to_owned(),
        after: String::new(),
        forced: false,
        before: Some(before),
    };
    for (prefix, before) in [("a/", early), ("b/", early), ("a/", late)] {
        assert!(revoked.add(&intent(prefix, before)));
    }
    assert!(!revoked.add(&intent("a/", early)));
    revoked.remove(&intent("a/", early));
    assert!(revoked.covers("a", late, late) && revoked.covers("b/c", early, late));
    assert!(!revoked.covers("ab", early, late) && !revoked.covers("b/c", late, late));
    revoked.remove(&intent("a/", late));
    assert!(!revoked.covers("a", early, late));
    assert!(predates(late, early, early), "a clock that was ahead has issued the lease");
}

#[tokio::test]
async fn all_leases_of_a_namespace_are_revoked_in_steps() -> Result<()> {
    let server = TestServer::new().await?;
    let (token, leases) = (login(&server, TokenType::Service).await?, &server.access.leases);
    for _ in 0..80 {
        register(&server, &server.root, "db/creds/a", HOUR).await?;
    }
    assert!(leases.has_any_of(&server.store.begin(), "", "db/").await?);
    assert!(!leases.has_any_of(&server.store.begin(), "other", "db/").await?);
    let mut next = Some(String::new());
    while let Some(after) = next {
        let view = server.store.begin();
        next = leases.revoke_all(&view, &after, RevokeMode::Queued, server.now()).await?;
        assert_ne!(next, Some(after));
        commit(view)?;
    }
    server.work().await?;
    assert_eq!(server.mounts.revoked.lock().len(), 80);
    check(&server, &token, false).await
}

#[tokio::test]
async fn leases_end_with_a_token_whose_intent_was_not_stored() -> Result<()> {
    let server = TestServer::new().await?;
    let token = login(&server, TokenType::Service).await?;
    for owner in [&token, &server.root] {
        register(&server, owner, "db/creds/a", HOUR).await?;
    }
    let (tokens, view) = (&server.access.tokens, server.store.begin());
    let key = format!("sys/revoke/{}", tokens.id(&token));
    tokens.revoke(&view, &tokens.id(&token), server.now()).await?;
    view.delete(&key)?;
    commit(view)?;
    let view = server.store.begin();
    assert_eq!(tokens.unfinished_cleanups(&view).await?, [key.as_str()]);
    server.access.leases.resume(&view, &key, server.now()).await?;
    commit(view)?;
    server.work().await?;
    assert_eq!(server.mounts.revoked.lock().len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_child_in_a_lower_namespace_ends_with_its_parent() -> Result<()> {
    let server = TestServer::new().await?;
    let own = json!({"id": "chosen", "policies": ["default"], "ttl": "1h"});
    let (parent, _) = server.create(&server.root, own.clone()).await?;
    let team = Namespace { id: "abcdef".into(), path: "team/".into(), uuid: "u".into() };
    let (root, prefix, now) = (server.store.begin(), team.storage_prefix(), server.now());
    let caller = server.identity(&root, &parent).await?.caller.clone();
    let view = root.in_namespace(&prefix)?;
    let (mounts, cipher) = (Arc::clone(&server.mounts), Arc::new(NoEncryption));
    let lower = Access::open(&team, Some(&server.access), &*view, mounts, cipher, now).await?;
    let mut entry = TokenEntry::new("auth/token/create", vec!["default".to_owned()], now);
    entry.parent = lower.tokens.reference(&caller, &caller.token_id);
    let child = lower.tokens.issue(&*view, entry, None).await?.token;
    drop(view);
    commit(root)?;
    assert_eq!(crate::namespace_of_token(child.expose()).as_deref(), Some("abcdef"));
    let is_live = async || {
        let root = server.store.begin();
        let view = root.in_namespace(&prefix).unwrap();
        lower.tokens.identify(&*view, child.expose(), server.now()).await.unwrap().is_some()
    };
    assert!(is_live().await);
    server.write(&server.root, "auth/token/revoke", json!({"token": parent})).await?;
    assert!(!is_live().await);
    let root = server.store.begin();
    assert!(lower.tokens.attach_cubbyhole(&*root.in_namespace(&prefix)?, &caller).await.is_err());
    server.work().await?;
    assert_eq!(server.store.keys(&format!("{prefix}sys/revoke/")).len(), 1);
    server.clock.advance(SECOND);
    server.create(&server.root, own).await?;
    assert!(!is_live().await, "a new token with the same ID is not its parent");
    Ok(())
}

#[tokio::test]
async fn a_plain_renewal_repeats_the_last_ttl() -> Result<()> {
    let server = TestServer::new().await?;
    let (token, _) = server.create(&server.root, json!({"ttl": "10m"})).await?;
    for (increment, minutes) in [("0", 10), ("24h", 1440), ("0", 1440), ("1m", 1), ("0", 1)] {
        server.clock.advance(30 * SECOND);
        server.write(&token, "auth/token/renew-self", json!({"increment": increment})).await?;
        let end = server.identity(&server.store.begin(), &token).await?.entry.expires;
        assert_eq!(end, Some(server.now() + Duration::from_mins(minutes)), "{increment}");
    }
    Ok(())
}

#[tokio::test]
async fn revoked_leases_are_unfinished_until_they_are_gone() -> Result<()> {
    let server = TestServer::new().await?;
    let leases = &server.access.leases;
    let left = async || {
        let left = leases.unfinished(&server.store.begin(), "db/creds", server.now()).await;
        left.map(|it| (it.pending, it.failed, it.named.len()))
    };
    for _ in 0..120 {
        register(&server, &server.root, "db/creds/a", HOUR).await?;
    }
    assert_eq!(left().await?, (0, 0, 0));
    for (prefix, matches) in [("db/", true), ("db/cred", false), ("db\n", false)] {
        assert_eq!(leases.matches(&server.store.begin(), prefix).await?, matches);
    }
    for (refuses, after) in [(true, (0, 120, 10)), (false, (0, 0, 0))] {
        *server.mounts.refuses.lock() = refuses;
        let view = server.store.begin();
        leases.revoke_prefix(&view, "db", RevokeMode::Queued, server.now()).await?;
        commit(view)?;
        assert_eq!(left().await?, (120, 0, 10));
        server.work().await?;
        server.work().await?;
        assert_eq!(left().await?, after);
    }
    Ok(())
}
