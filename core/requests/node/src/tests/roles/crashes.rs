//! Tests of changes of role that a failure interrupts, or that find incomplete data.

use logical::Code;
use replication::Kind::Dr;
use serde_json::json;

use super::{add_stray, assert_refused, has_stray, pair, secret};
use crate::tests::site::{Site, until};

#[tokio::test]
async fn a_secondary_cannot_be_promoted_or_disabled_during_its_first_copy() {
    let (west, east) = (Site::start("west").await, Site::start("east").await);
    west.write("sys/policies/acl/last", json!({"policy": "path \"a\" {}"})).await;
    let token = west.activation_token(Dr, "east").await;
    west.storage.block_at("sys/policy/last");
    east.write("sys/replication/dr/secondary/enable", json!({"token": token})).await;
    west.storage.call_blocked().await;
    assert_eq!(east.status(Dr).await["has_data"], false);
    for (endpoint, data) in [("promote", json!({"force": true})), ("disable", json!({}))] {
        let refused = east.operate(endpoint, data).await;
        assert_refused(refused, Code::InvalidRequest, "its first copy has not ended");
    }
    let demote = west.call("sys/replication/dr/primary/demote", "", json!({"successor": "east"}));
    assert_refused(demote.await, Code::InvalidRequest, "successor: the secondary east");
    west.storage.unblock();
    east.catch_up(Dr, &west).await;
    assert_eq!(east.status(Dr).await["has_data"], true);
}

#[tokio::test]
async fn a_promotion_finishes_a_marked_stage() {
    let (west, mut east) = pair().await;
    let token = east.operation_token().await;
    // The secondary needs several commits for the next commit of the primary.
    east.storage.limit_batches(16);
    east.restart().await;
    east.catch_up(Dr, &west).await;
    east.storage.block_at("/key-30");
    let (active, prefix) = (west.active(), west.namespace().mounts.at("kv").unwrap());
    let transaction = active.begin();
    for number in 10..70 {
        transaction.put(&format!("{}key-{number}", prefix.data_prefix()), "{}");
    }
    active.commit(transaction).await.unwrap();
    let entries = west.replicated_entries().await;
    east.storage.call_blocked().await;
    west.kill().await;
    assert!(replication::has_marked_stage(&east.active().barrier, Dr).await.unwrap());

    let promote = east.call("sys/replication/dr/secondary/promote", &token, json!({}));
    let release = async {
        let is_stored = async || east.active().gate.invalidation().is_some();
        until("the role is stored", is_stored).await;
        east.storage.unblock();
    };
    tokio::join!(promote, release).0.unwrap();
    let promoted = east.replicated_entries().await;
    let mut secrets = entries.iter().filter(|(key, _)| key.starts_with(prefix.data_prefix()));
    assert!(secrets.all(|(key, value)| promoted.get(key) == Some(value)));
}

/// Stops the secondary at each batch of its promotion. After a restart, it is a secondary or a
/// primary, and the former primary can follow it without a copy.
#[tokio::test]
async fn a_promotion_survives_a_crash_at_each_commit() {
    for batch in 1.. {
        let (mut west, mut east) = pair().await;
        let token = east.operation_token().await;
        west.kill().await;
        east.storage.reject_batch(batch);
        east.storage.disconnect_after_fault();
        let promoted = east.call("sys/replication/dr/secondary/promote", &token, json!({})).await;
        if east.storage.will_reject_batch() {
            promoted.unwrap();
            assert!(batch > 3, "a promotion has several commits");
            return;
        }
        east.restart().await;
        if east.status(Dr).await["mode"] == "secondary" {
            assert!(promoted.is_err());
            east.operate("promote", json!({})).await.unwrap();
        }
        assert_eq!(east.status(Dr).await["epoch"], 2, "{batch}");
        assert_eq!(secret(&east, "kv/a").await, "first");
        assert!(east.names(replication::DR_SECONDARY_FOLDER).await.is_empty());
        west.restart().await;
        add_stray(&west).await;
        west.write("sys/replication/dr/primary/demote", json!({})).await;
        west.catch_up(Dr, &east).await;
        assert!(has_stray(&west).await, "{batch}");
    }
}

#[tokio::test]
async fn a_planned_switch_continues_after_a_crash_of_the_demoted_primary() {
    let (mut west, east) = pair().await;
    west.write("kv/a", json!({"k": "last"})).await;
    // The storage takes the demotion, but the node never learns this.
    west.storage.block_return_at("core/replication/dr/role");
    let demote = west.call("sys/replication/dr/primary/demote", "", json!({"successor": "east"}));
    tokio::select! {
        () = west.storage.call_blocked() => {}
        result = demote => panic!("{result:?}"),
    }
    west.restart().await;
    west.catch_up(Dr, &east).await;
    assert_eq!(secret(&east, "kv/a").await, "last");
}

#[tokio::test]
async fn a_secondary_that_starts_with_a_full_disk_continues_when_it_has_space() {
    let (west, mut east) = pair().await;
    east.storage.set_full(true);
    east.restart().await;
    west.write("kv/a", json!({"k": "second"})).await;
    let is_reported = async || east.status(Dr).await["problems"].to_string().contains("is full");
    until("the status names the problem", is_reported).await;
    east.storage.set_full(false);
    east.node.replication.links(&east.active()).reconnect(Dr);
    east.catch_up(Dr, &west).await;
}
