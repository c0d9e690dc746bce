//! Tests of leases.

use std::time::Duration;

use logical::{Clock, Data, LeaseTerms, Result, View};
use serde_json::json;

use crate::{
    LeaseState, RegisteredLease, Registration, RevokeMode,
    tests::{
        recorded::lines,
        server::{HOUR, LIMITS, TestServer, commit},
    },
};

const CORPUS: &str = include_str!("../../tests/corpus/leases.jsonl");

pub(super) async fn register(
    server: &TestServer,
    token: &str,
    path: &str,
    ttl: Duration,
) -> Result<String> {
    let view = server.store.begin();
    let identity = server.identity(&view, token).await?;
    let terms =
        LeaseTerms { ttl, renewable: true, internal: Some(Data::new()), ..LeaseTerms::default() };
    let (identity, limits, now) = (&*identity, LIMITS, server.now());
    let registration = Registration { identity, path, mount: "", limits, terms, now };
    let registered = server.access.leases.register(&view, registration).await?;
    commit(view)?;
    Ok(registered.lease_id)
}

async fn revoke_prefix(server: &TestServer, prefix: &str, mode: RevokeMode) -> Result<()> {
    let view = server.store.begin();
    server.access.leases.revoke_prefix(&view, prefix, mode, server.now()).await?;
    let writes = view.commit().unwrap_or_default();
    assert!(writes < 128, "{writes} writes in one transaction");
    Ok(())
}

fn revoked_count(server: &TestServer) -> usize {
    server.mounts.revoked.lock().len()
}

/// Checks that a result has the error text of the recorded OpenBao response with this `note`.
fn check<T>(note: &str, got: Result<T>) {
    let line = lines(CORPUS).into_iter().find(|line| line.note == note);
    let errors = line.and_then(|line| line.response.get("errors").cloned());
    let want = errors.and_then(|errors| errors.get(0)?.as_str().map(str::to_owned));
    assert_eq!(got.err().map(|error| error.public.into_owned()), want, "{note}");
}

#[tokio::test]
async fn leases_are_listed_and_unknown_ones_rejected() -> Result<()> {
    let server = TestServer::new().await?;
    server.create(&server.root, json!({"policies": ["default"], "ttl": "1h"})).await?;
    let view = server.store.begin();
    let (leases, now) = (&server.access.leases, server.now());
    let names = leases.list(&view, "auth/token/create").await?;
    assert!(names.len() == 1 && names.iter().all(|name| name.starts_with('h')));
    assert_eq!(leases.list(&view, "").await?, ["auth/"]);
    assert!(leases.list(&view, "nosuch").await?.is_empty());
    let id = format!("auth/token/create/{}", names.concat());
    check("lookup unknown", leases.lookup(&view, "nosuch/x", now).await);
    check("lookup unknown", leases.lookup(&view, "a//b", now).await);
    check("renew unknown", leases.renew(&view, "nosuch/x", HOUR, now).await);
    check("renew of a token lease", leases.renew(&view, &id, HOUR, now).await);
    check("revoke unknown: 204", leases.revoke(&view, "nosuch/x", RevokeMode::Inline, now).await);
    let shown = leases.lookup(&view, &id, server.now()).await?;
    assert!(id.starts_with(&shown.path) && shown.expires > now && shown.renewed.is_none());
    Ok(())
}

#[tokio::test]
async fn renewed_lease_expires() -> Result<()> {
    let server = TestServer::new().await?;
    let id = register(&server, &server.root, "db/creds/a", HOUR).await?;
    assert!(id.starts_with("db/creds/a/") && id.len() == "db/creds/a/".len() + 24);
    server.clock.advance(HOUR / 2);
    let view = server.store.begin();
    let renewed = server.access.leases.renew(&view, &id, 2 * HOUR, server.now()).await?;
    commit(view)?;
    assert_eq!((renewed.ttl, renewed.renewable), (2 * HOUR, true));
    server.clock.advance(HOUR);
    server.work().await?;
    assert_eq!(revoked_count(&server), 0);
    server.clock.advance(HOUR);
    server.work().await?;
    assert_eq!(revoked_count(&server), 1);
    assert!(server.store.keys("sys/expire/id/").is_empty());
    Ok(())
}

#[tokio::test]
async fn timers_survive_a_restart() -> Result<()> {
    let server = TestServer::new().await?;
    for number in 0..10 {
        register(&server, &server.root, &format!("db/creds/{number}"), HOUR).await?;
    }
    let (token, _) = server.create(&server.root, json!({"ttl": "1h"})).await?;
    let server = server.restarted().await?;
    assert_eq!(server.access.leases.count(), 11);
    assert!(server.is_live(&token).await?);
    server.clock.advance(HOUR);
    server.work().await?;
    assert_eq!(revoked_count(&server), 10);
    assert_eq!(server.access.leases.count(), 0);
    assert_eq!(server.store.keys("sys/token/id/").len(), 1);
    Ok(())
}

#[tokio::test]
async fn leases_end_with_their_token() -> Result<()> {
    let server = TestServer::new().await?;
    let (token, _) =
        server.create(&server.root, json!({"policies": ["root"], "ttl": "1h"})).await?;
    for number in 0..70 {
        register(&server, &token, &format!("db/creds/{number}"), 9 * HOUR).await?;
    }
    server.write(&server.root, "auth/token/revoke", json!({"token": token})).await?;
    server.work().await?;
    server.work().await?;
    assert_eq!(revoked_count(&server), 70);
    assert!(server.store.keys("sys/expire/").is_empty());
    assert!(server.store.keys("sys/revoke/").is_empty());
    Ok(())
}

#[tokio::test]
async fn leases_of_batch_tokens_end_with_the_token() -> Result<()> {
    let server = TestServer::new().await?;
    let body = json!({"type": "batch", "policies": ["default"], "ttl": "1h"});
    let (token, _) = server.create(&server.root, body).await?;
    let id = register(&server, &token, "db/creds/a", 9 * HOUR).await?;
    let view = server.store.begin();
    let lease = server.access.leases.lookup(&view, &id, server.now()).await?;
    assert!(lease.ttl <= HOUR);
    server.clock.advance(HOUR / 2);
    let view = server.store.begin();
    let renewed = server.access.leases.renew(&view, &id, 9 * HOUR, server.now()).await?;
    assert!(renewed.ttl <= HOUR / 2, "{:?}", renewed.ttl);
    Ok(())
}

#[tokio::test]
async fn all_leases_below_a_prefix_are_revoked() -> Result<()> {
    for mode in [RevokeMode::Queued, RevokeMode::Inline, RevokeMode::Forced] {
        let server = TestServer::new().await?;
        for number in 0..150 {
            register(&server, &server.root, &format!("db/creds/{}", number % 7), HOUR).await?;
        }
        register(&server, &server.root, "db2/creds", HOUR).await?;
        revoke_prefix(&server, "db/creds/3", mode).await?;
        server.work().await?;
        assert!(server.store.keys("sys/expire/id/db/creds/3/").is_empty(), "{mode:?}");
        assert!(!server.store.keys("sys/expire/id/db/creds/4/").is_empty());
        revoke_prefix(&server, "db", mode).await?;
        server.work().await?;
        server.work().await?;
        assert_eq!(revoked_count(&server), 150, "{mode:?}");
        assert_eq!(server.store.keys("sys/expire/id/").len(), 1);
        assert!(server.store.keys("sys/revoke/").is_empty());
        for prefix in ["", "/", "nosuch", "a//b", "../x"] {
            revoke_prefix(&server, prefix, mode).await?;
        }
        assert_eq!(server.store.keys("sys/expire/id/").len(), 1);
    }
    Ok(())
}

/// Checks that the revocation of a lease prefix does not affect leases that are created later.
#[tokio::test]
async fn later_leases_survive_the_revocation_of_a_prefix() -> Result<()> {
    let server = TestServer::new().await?;
    for _ in 0..150 {
        register(&server, &server.root, "db/a", HOUR).await?;
    }
    revoke_prefix(&server, "db", RevokeMode::Queued).await?;
    server.clock.advance(Duration::from_secs(1));
    let late = register(&server, &server.root, "db/z", HOUR).await?;
    server.work().await?;
    server.work().await?;
    assert_eq!(revoked_count(&server), 150);
    let left = server.store.keys("sys/expire/id/db/");
    assert!(left.len() == 1 && left[0].ends_with(&late), "{left:?}");
    assert!(server.store.keys("sys/revoke/").is_empty());
    Ok(())
}

#[tokio::test]
async fn tokens_below_a_prefix_are_revoked() -> Result<()> {
    let server = TestServer::new().await?;
    let (token, _) = server.create(&server.root, json!({"ttl": "1h"})).await?;
    revoke_prefix(&server, "auth/token/create", RevokeMode::Queued).await?;
    assert!(!server.is_live(&token).await?);
    Ok(())
}

#[tokio::test]
async fn failed_revocations_are_repeated() -> Result<()> {
    let server = TestServer::new().await?;
    let id = register(&server, &server.root, "db/creds/a", HOUR).await?;
    *server.mounts.refuses.lock() = true;
    server.clock.advance(HOUR);
    for round in 1..=6u32 {
        server.work().await?;
        let view = server.store.begin();
        let state = server.access.leases.lookup(&view, &id, server.now()).await?.state;
        match round {
            6 => assert!(matches!(state, LeaseState::Irrevocable { .. })),
            _ => assert!(matches!(state, LeaseState::Failing { tries, .. } if tries == round)),
        }
        server.clock.advance(HOUR);
    }
    let server = server.restarted().await?;
    let view = server.store.begin();
    let irrevocable = server.access.leases.irrevocable(&view).await?;
    assert_eq!(irrevocable.len(), 1);
    assert!(
        irrevocable
            .iter()
            .all(|(_, lease)| matches!(lease.state, crate::LeaseState::Irrevocable { .. }))
    );
    assert_eq!(server.access.leases.count(), 0);
    let refused = server.access.leases.revoke(&view, &id, RevokeMode::Inline, server.now()).await;
    assert!(refused.is_err());
    let view = server.store.begin();
    server.access.leases.revoke(&view, &id, RevokeMode::Forced, server.now()).await?;
    commit(view)?;
    server.work().await?;
    assert!(server.store.keys("sys/expire/id/").is_empty());
    assert!(server.access.leases.irrevocable(&server.store.begin()).await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn an_irrevocable_lease_is_revoked_when_its_backend_works_again() -> Result<()> {
    for restarts in [false, true] {
        let mut server = TestServer::new().await?;
        let id = register(&server, &server.root, "db/creds/a", HOUR).await?.into();
        *server.mounts.refuses.lock() = true;
        for _ in 0..30 {
            server.clock.advance(HOUR);
            server.work().await?;
        }
        assert_eq!(server.access.leases.irrevocable(&server.store.begin()).await?.len(), 1);
        let queue = server.access.leases.revocation_queue(&server.store.begin(), &id).await?;
        assert!(queue.ends_with(" irrevocable"), "{queue}");
        *server.mounts.refuses.lock() = false;
        server.work().await?;
        assert_eq!(revoked_count(&server), 0, "the retry has no pause");
        match restarts {
            true => server = server.restarted().await?,
            false => server.clock.advance(HOUR),
        }
        server.work().await?;
        assert_eq!(revoked_count(&server), 1);
        assert!(server.store.keys("sys/expire/id/db/").is_empty());
        assert!(server.access.leases.irrevocable(&server.store.begin()).await?.is_empty());
    }
    Ok(())
}

#[tokio::test]
async fn a_revocation_does_not_wait_for_the_time_of_a_clock_that_was_ahead() -> Result<()> {
    for (failures, restarts) in [(0, false), (0, true), (1, false), (1, true), (6, false)] {
        let mut server = TestServer::new().await?;
        let right = server.now();
        server.clock.advance(240 * HOUR);
        let id = register(&server, &server.root, "db/creds/a", HOUR).await?;
        let kept = register(&server, &server.root, "db/creds/b", 7 * HOUR).await?;
        revoke_prefix(&server, &id, RevokeMode::Queued).await?;
        *server.mounts.refuses.lock() = true;
        for _ in 0..failures {
            server.clock.advance(HOUR);
            server.work().await?;
        }
        *server.mounts.refuses.lock() = false;
        server.clock = Clock::manual(right);
        if restarts {
            server = server.restarted().await?;
        }
        let (leases, view) = (&server.access.leases, server.store.begin());
        assert_eq!(leases.lookup(&view, &id, right).await?.expires, right);
        assert!(leases.renew(&view, &id, HOUR, right).await.is_err());
        server.work().await?;
        assert_eq!(server.store.keys("sys/expire/id/db/"), [format!("sys/expire/id/{kept}")]);
        assert_eq!((revoked_count(&server), leases.count()), (1, 1));
    }
    Ok(())
}

/// Checks that a storage failure during a lease's revocation does not count as a failure of the
/// backend.
#[tokio::test]
async fn store_failures_do_not_count_as_failed_revocations() -> Result<()> {
    let server = TestServer::new().await?;
    let id = register(&server, &server.root, "db/creds/a", HOUR).await?;
    server.clock.advance(HOUR);
    let leases = &server.access.leases;
    for _ in 0..20 {
        let due = leases.due(server.now(), 10);
        assert_eq!(due.len(), 1);
        for id in &due {
            let view = server.store.begin();
            let error = logical::Error::unavailable("the storage does not answer", "test");
            leases.record_failure(&view, id, &error, server.now()).await?;
            commit(view)?;
        }
        server.clock.advance(HOUR);
    }
    let lease = leases.lookup(&server.store.begin(), &id, server.now()).await?;
    assert_eq!(lease.state, LeaseState::Live);
    Ok(())
}

#[tokio::test]
async fn secrets_without_revocation_data_get_no_lease() -> Result<()> {
    let server = TestServer::new().await?;
    let view = server.store.begin();
    let identity = server.identity(&view, &server.root).await?;
    for (ttl, want) in [(Duration::ZERO, LIMITS.default), (HOUR, HOUR)] {
        let terms = LeaseTerms { ttl, ..LeaseTerms::default() };
        let (identity, limits, now) = (&*identity, LIMITS, server.now());
        let registration = Registration { identity, path: "kv/a", mount: "", limits, terms, now };
        let registered = server.access.leases.register(&view, registration).await?;
        assert!(registered.lease_id.is_empty());
        assert_eq!(registered.terms.ttl, want);
    }
    assert_eq!(view.commit(), Ok(0));
    Ok(())
}

/// Registers a secret of the mount `db` with a TTL of 9 hours, a maximum of 1 hour and `bytes` of data.
async fn register_capped(server: &TestServer, bytes: usize) -> Result<RegisteredLease> {
    let view = server.store.begin();
    let identity = server.identity(&view, &server.root).await?;
    let mut terms =
        LeaseTerms { ttl: 9 * HOUR, max_ttl: HOUR, renewable: true, ..LeaseTerms::default() };
    terms.internal = Some(super::object(json!({"a": "x".repeat(bytes)})));
    let (identity, limits, now) = (&*identity, LIMITS, server.now());
    let registration = Registration { identity, path: "db/a", mount: "db", limits, terms, now };
    let registered = server.access.leases.register(&view, registration).await?;
    commit(view).map(|()| registered)
}

#[tokio::test]
async fn a_lease_ends_at_the_maximum_of_its_backend() -> Result<()> {
    let server = TestServer::new().await?;
    let (lease, view) = (register_capped(&server, 0).await?, server.store.begin());
    assert_eq!(lease.terms.ttl, HOUR);
    server.access.leases.renew(&view, &lease.lease_id, 9 * HOUR, server.now()).await?;
    commit(view)?;
    server.clock.advance(HOUR);
    server.work().await?;
    assert_eq!(revoked_count(&server), 1);
    Ok(())
}

#[tokio::test]
async fn an_undelivered_secret_is_revoked_early() -> Result<()> {
    for is_delivered in [false, true] {
        let server = TestServer::new().await?;
        let (lease, view) = (register_capped(&server, 0).await?, server.store.begin());
        let held = server.access.leases.hold(&view, &lease.lease_id, "db", HOUR / 2).await?;
        if is_delivered {
            server.access.leases.deliver(&view, &held.unwrap()).await?;
        }
        commit(view)?;
        server.clock.advance(HOUR / 2);
        server.work().await?;
        assert_eq!(revoked_count(&server), usize::from(!is_delivered));
    }
    Ok(())
}

#[tokio::test]
async fn large_leases_are_revoked_in_transactions_that_fit() -> Result<()> {
    let server = TestServer::new().await?;
    let view = server.store.begin();
    for _ in 0..2 {
        register_capped(&server, view.value_room() / 2).await?;
    }
    server.access.leases.revoke_prefix(&view, "db", RevokeMode::Queued, server.now()).await?;
    assert!(view.value_room() > 0);
    commit(view)?;
    server.work().await?;
    server.work().await?;
    assert_eq!(revoked_count(&server), 2);
    Ok(())
}

#[tokio::test]
async fn a_new_revocation_retries_an_irrevocable_lease_at_once() -> Result<()> {
    let server = TestServer::new().await?;
    let id = register(&server, &server.root, "db/creds/a", HOUR).await?;
    *server.mounts.refuses.lock() = true;
    for _ in 0..8 {
        server.clock.advance(HOUR);
        server.work().await?;
    }
    *server.mounts.refuses.lock() = false;
    revoke_prefix(&server, &id, RevokeMode::Queued).await?;
    assert!(server.access.leases.irrevocable(&server.store.begin()).await?.is_empty());
    server.work().await?;
    assert_eq!(revoked_count(&server), 1);
    Ok(())
}
