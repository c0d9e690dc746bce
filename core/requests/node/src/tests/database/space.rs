//! Revocations on a full storage, and on one with small commits.

use logical::Code;
use replication::Kind::Dr;
use serde_json::json;

use super::{Database, open_sessions, wait_for_empty};
use crate::tests::{server::FlakyStorage, site::Site};

const LOOKUP: &str = "auth/token/lookup-self";

#[tokio::test]
async fn a_full_primary_revokes_a_token_with_a_child_and_a_lease() {
    for restarts in [false, true] {
        let (mut west, mut east) = (Site::start("west").await, Site::start("east").await);
        let database = Database::mount(&west).await;
        let [parent, child] = ["parent", "child"];
        west.write("auth/token/create", json!({"id": parent})).await;
        west.call("auth/token/create", parent, json!({"id": child})).await.unwrap();
        west.call("cubbyhole/note", parent, json!({"k": "v"})).await.unwrap();
        west.get("db/creds/app", parent).await.unwrap();
        east.join(Dr, &west).await;

        west.storage.set_full(true);
        // Without its intent, this revocation would end the child too.
        west.call("auth/token/revoke-orphan", "", json!({"token": parent})).await.unwrap_err();
        west.get(LOOKUP, child).await.unwrap();
        west.write("auth/token/revoke", json!({"token": parent})).await;
        for token in [parent, child] {
            assert_eq!(west.get(LOOKUP, token).await.unwrap_err().code, Code::PermissionDenied);
        }
        let again = west.call("auth/token/create", "", json!({"id": parent})).await.unwrap_err();
        assert!(again.public.contains("still being deleted"), "{again}");
        east.catch_up(Dr, &west).await;
        let entries = east.replicated_entries().await;
        assert_eq!(entries, west.replicated_entries().await);
        assert!(!entries.keys().any(|key| key.ends_with("/note")));

        if restarts {
            west.kill().await;
        }
        west.storage.set_full(false);
        if restarts {
            west.restart().await;
        }
        database.wait_for_users(0).await;
        wait_for_empty(&east, "sys/expire/id/db/").await;
        wait_for_empty(&east, "sys/expire/token/").await;
    }
}

#[tokio::test]
async fn leases_that_exceed_one_commit_together_are_revoked() {
    let site = Site::start_on("west", FlakyStorage::with_max_batch_bytes(12 << 10)).await;
    Database::mount(&site).await;
    open_sessions(&site, "", 100).await;
    site.write("sys/leases/revoke-force/db", json!({})).await;
    wait_for_empty(&site, "sys/expire/id/db/").await;
}

/// Without a cause, a restarted node would take its old addresses for those of a load balancer.
#[tokio::test]
async fn a_full_storage_explains_why_no_node_is_active() {
    let site = Site::start("west").await;
    assert_eq!(site.node.outage_cause(), None);
    let full = Err(plugin_api::Error::new(plugin_api::ErrorKind::Full, "at etcd-1"));
    for _ in 0..3 {
        site.node.note_storage_health(&full);
    }
    let cause = site.node.outage_cause().unwrap();
    assert!(cause.contains("the storage is full") && !cause.contains("etcd-1"), "{cause}");
}

/// After a restart, nothing would name these cubbyholes.
#[tokio::test]
async fn a_revocation_on_a_full_storage_deletes_all_cubbyholes_before_it_returns() {
    let storage = FlakyStorage::default();
    storage.limit_batches(32);
    let site = Site::start_on("west", storage).await;
    site.write("sys/namespaces/team", json!({})).await;
    site.write("auth/token/create", json!({"id": "owner"})).await;
    for number in 0..30 {
        for namespace in ["", "team/"] {
            let path = format!("{namespace}cubbyhole/{number}/note");
            site.call(&path, "owner", json!({"k": "v"})).await.unwrap();
        }
    }
    let notes = async || {
        let transaction = site.active().begin();
        let view: &dyn logical::View = &mount::TransactionView(&transaction);
        let keys = logical::Walk::new(view, "").take(usize::MAX).await.unwrap();
        keys.iter().filter(|key| key.ends_with("/note")).count()
    };
    assert_eq!(notes().await, 60);
    site.storage.set_full(true);
    site.write("auth/token/revoke", json!({"token": "owner"})).await;
    assert_eq!(notes().await, 0);
}
