//! Tests that the revocation of many leases is complete when it succeeds, or names what is left.

use std::sync::atomic::Ordering::SeqCst;

use logical::{Code, Operation};
use serde_json::json;

use super::{Database, open_sessions};
use crate::tests::server::{Server, TestRequest};

/// More leases than the commit of a request revokes.
const MANY: usize = 60;

#[tokio::test]
async fn a_prefix_is_revoked_completely_or_the_error_names_the_rest() {
    let server = Server::start().await;
    let first = Database::mount_at(&server, "all/a").await;
    let last = Database::mount_at(&server, "all/z").await;
    let open =
        async |path: &str| server.send(TestRequest::new(Operation::Read, path)).await.unwrap();
    let send = |operation| server.send(TestRequest::new(operation, "sys/leases/revoke-prefix/all"));
    for _ in 0..MANY {
        open("all/a/session").await;
    }
    let id = open("all/z/session").await.lease_id;
    last.is_away.store(true, SeqCst);
    // The second request reaches the lease before its commit.
    for _ in 0..2 {
        let error = send(Operation::Update).await.unwrap_err();
        assert!(error.public.contains(&id) && error.public.contains("does not answer"), "{error}");
        assert_eq!((error.code, first.count("revoke")), (Code::Unconfirmed, MANY));
    }
    let progress = send(Operation::Read).await.unwrap();
    let progress = json!(progress.members().unwrap().unwrap());
    assert_eq!([&progress["pending"], &progress["failed"]], [0, 1]);
    assert_eq!(progress["leases"][0]["lease_id"], id);
    last.is_away.store(false, SeqCst);
    for _ in 0..MANY {
        open("all/a/session").await;
    }
    assert_eq!(send(Operation::Update).await.unwrap().warnings.header(), None);
    assert!(server.names("sys/expire/id/all/").await.is_empty());
}

#[tokio::test]
async fn a_failure_of_the_first_lease_does_not_spare_the_others() {
    let server = Server::start().await;
    let failing = Database::mount_at(&server, "all/a").await;
    let healthy = Database::mount_at(&server, "all/z").await;
    let send = |operation, path: &'static str| server.send(TestRequest::new(operation, path));
    let id = send(Operation::Read, "all/a/session").await.unwrap().lease_id;
    for _ in 0..MANY {
        send(Operation::Read, "all/z/session").await.unwrap();
    }
    failing.is_away.store(true, SeqCst);
    let error = send(Operation::Update, "sys/leases/revoke-prefix/all").await.unwrap_err();
    assert!(error.public.contains(&format!("(0 pending, 1 failed): {id}")), "{error}");
    assert_eq!((error.code, healthy.count("revoke")), (Code::Unconfirmed, MANY));
    // The operator needs the mount to repair its connection, so it cannot be disabled.
    let error = send(Operation::Delete, "sys/mounts/all/a").await.unwrap_err();
    assert!(error.code == Code::Upstream && error.public.contains(&id), "{error}");
    let forced = send(Operation::Update, "sys/leases/revoke-force/all").await.unwrap();
    assert!(forced.warnings.header().unwrap().contains(&id), "{forced:?}");
}

#[tokio::test]
async fn other_revocations_warn_of_their_background_work() {
    for (operation, path, text) in [
        (Operation::Update, "sys/leases/revoke-force/db", "continues in the background"),
        (Operation::Delete, "sys/mounts/db", "continues in the background"),
        (Operation::Update, "auth/token/revoke-self", "secrets in the background"),
        (Operation::Update, "sys/leases/revoke-prefix/auth/token", "secrets in the background"),
    ] {
        let server = Server::start().await;
        Database::mount(&server).await;
        let token = &server.token(json!({"policies": ["root"], "ttl": "1h"})).await;
        open_sessions(&server, token, MANY).await;
        server.stop_workers();
        let request = TestRequest { token, ..TestRequest::new(operation, path) };
        let response = server.send(request).await.unwrap();
        assert!(
            response.is_empty() && response.warnings.header().unwrap().contains(text),
            "{response:?}"
        );
    }
}
