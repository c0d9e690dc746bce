//! Tests of promotions, demotions and planned switches.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use base64::{Engine, engine::general_purpose::STANDARD};
use logical::Code;
use replication::Kind::{self, Dr, Performance};
use serde_json::json;

use super::{add_stray, assert_refused, batch_token, has_stray, pair, secret};
use crate::tests::{
    database::{Database, create_user},
    site::{Site, until},
};

const READER: &str = r#"path "kv/*" { capabilities = ["read"] }"#;

/// Makes `to` the primary with one request, and waits until `from` follows it.
async fn switch(kind: Kind, from: &Site, to: &Site) {
    let path = format!("sys/replication/{kind}/primary/demote");
    from.write(&path, json!({"successor": to.name})).await;
    from.catch_up(kind, to).await;
}

/// Replaces the unseal key of a cluster with a Shamir seal.
async fn rekey(site: &mut Site, token: &str) {
    let one = json!({"secret_shares": 1, "secret_threshold": 1});
    let begun = site.call("sys/rotate/root/init", token, one).await.unwrap();
    let key = json!({"key": STANDARD.encode(site.key.expose()), "nonce": begun["nonce"]});
    let done = site.call("sys/rotate/root/update", token, key).await.unwrap();
    site.server.key = STANDARD.decode(done["keys_base64"][0].as_str().unwrap()).unwrap().into();
}

#[tokio::test]
async fn tokens_and_leases_survive_a_failback_with_other_seals_and_new_keys() {
    let (mut west, mut east) =
        (Site::start("west").await, Site::start_with("east", true, None).await);
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    west.write("kv/a", json!({"k": "first"})).await;
    let database = Database::mount(&west).await;
    let before_replication = batch_token(&west, "reader", READER).await;
    east.join(Dr, &west).await;
    let mut tokens = vec![batch_token(&west, "reader", READER).await];
    tokens.push(west.token(json!({"policies": ["reader"]})).await);
    let lease = west.send(create_user()).await.unwrap().lease_id;
    west.write("sys/rotate", json!({})).await;
    rekey(&mut west, "").await;
    east.call("sys/rotate", &east.operation_token().await, json!({})).await.unwrap();
    tokens.push(batch_token(&west, "reader", READER).await);
    east.catch_up(Dr, &west).await;

    west.kill().await;
    east.operate("promote", json!({})).await.unwrap();
    east.write("sys/rotate", json!({})).await;
    tokens.push(batch_token(&east, "reader", READER).await);
    tokens.push(east.token(json!({"policies": ["reader"]})).await);
    east.write("kv/a", json!({"k": "second"})).await;
    for token in &tokens {
        assert_eq!(east.get("kv/a", token).await.unwrap()["k"], "second");
    }
    assert_refused(east.get("kv/a", &before_replication).await, Code::PermissionDenied, "");

    // The former primary has no commit that the new one lacks, so it needs no copy and no token.
    west.restart().await;
    add_stray(&west).await;
    west.write("sys/replication/dr/primary/demote", json!({})).await;
    west.catch_up(Dr, &east).await;
    let operation_token = west.operation_token().await;
    rekey(&mut west, &operation_token).await;
    west.restart().await;
    east.restart().await;
    west.catch_up(Dr, &east).await;
    switch(Dr, &east, &west).await;
    assert!(has_stray(&west).await);
    for token in tokens.iter().chain([&before_replication]) {
        assert_eq!(west.get("kv/a", token).await.unwrap()["k"], "second");
    }
    assert_eq!(west.status(Dr).await["epoch"], 3);
    assert_eq!(database.users.lock().len(), 1);
    west.write("sys/leases/revoke", json!({"lease_id": lease})).await;
    database.wait_for_users(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_switch_under_load_loses_nothing_and_needs_no_copy() {
    let (west, east) = pair().await;
    let mut north = Site::start("north").await;
    north.join(Dr, &west).await;
    east.catch_up(Dr, &west).await;
    for (round, (from, to)) in
        [(&west, &east), (&east, &west), (&west, &east)].into_iter().enumerate()
    {
        let count = AtomicUsize::new(0);
        let write = async |writer: usize| {
            let mut acknowledged = Vec::new();
            loop {
                let path = format!("kv/{round}/{writer}/{}", count.fetch_add(1, SeqCst));
                match from.call(&path, "", json!({"k": path})).await {
                    Ok(_) => acknowledged.push(path),
                    Err(_) => return acknowledged,
                }
            }
        };
        let demote = async {
            let applied = async || north.status(Dr).await["last_remote_wal"].as_u64();
            let before = applied().await;
            until("the load runs", async || count.load(SeqCst) > 40 && applied().await > before)
                .await;
            switch(Dr, from, to).await;
        };
        add_stray(from).await;
        let (written, ()) = tokio::join!(futures_util::future::join_all((0..4).map(write)), demote);
        for path in written.concat() {
            assert_eq!(secret(to, &path).await, path);
        }
        assert!(has_stray(from).await);
        from.active().barrier.delete(super::STRAY).await.unwrap();
        north.catch_up(Dr, to).await;
        assert_eq!(from.replicated_entries().await, to.replicated_entries().await);
        assert_eq!(north.replicated_entries().await, to.replicated_entries().await);
    }
}

#[tokio::test]
async fn a_former_primary_keeps_its_further_commits_until_an_operator_discards_them() {
    let (west, east) = pair().await;
    east.operate("promote", json!({})).await.unwrap();
    west.write("kv/lost", json!({"k": "only on west"})).await;
    east.write("kv/a", json!({"k": "second"})).await;
    // The primary learns of the promotion, but a drill must not stop it.
    let has = async |site: &Site, code: &str| {
        let status = site.status(Dr).await;
        status["problems"].as_array().is_some_and(|all| all.iter().any(|it| it["code"] == code))
    };
    until("the primary warns", async || has(&west, "higher-epoch").await).await;
    west.write("kv/lost", json!({"k": "still"})).await;

    west.write("sys/replication/dr/primary/demote", json!({})).await;
    let entries = west.replicated_entries().await;
    until("the former primary stops", async || has(&west, "data").await).await;
    assert_eq!(west.replicated_entries().await, entries);
    let without_token = west.get("sys/replication/dr/status", "none").await.unwrap().to_string();
    let with_token = west.get("sys/replication/dr/status", &west.operation_token().await).await;
    assert!(without_token.contains(r#""code":"data""#) && !without_token.contains("message"));
    assert!(with_token.unwrap().to_string().contains("call update-primary or reindex"));

    west.operate("update-primary", json!({})).await.unwrap();
    west.catch_up(Dr, &east).await;
    assert_eq!(west.replicated_entries().await, east.replicated_entries().await);
    assert!(!has(&west, "data").await);
}

#[tokio::test]
async fn a_demoted_primary_can_be_promoted_again() {
    let (west, east) = pair().await;
    add_stray(&east).await;
    west.write("sys/replication/dr/primary/demote", json!({})).await;
    assert_eq!(west.status(Dr).await["demoted"], true);
    west.operate("promote", json!({})).await.unwrap();
    west.write("kv/a", json!({"k": "second"})).await;
    east.catch_up(Dr, &west).await;
    assert!(has_stray(&east).await);
    assert_eq!(east.status(Dr).await["epoch"], 2);
}

#[tokio::test]
async fn a_dr_secondary_takes_over_the_performance_role_of_its_primary() {
    let (west, east) = pair().await;
    let (mut south, mut spare) = (Site::start("south").await, Site::start("spare").await);
    south.join(Performance, &west).await;
    spare.join(Dr, &south).await;
    let local_token = south.token(json!({})).await;
    south.catch_up(Performance, &west).await;
    east.catch_up(Dr, &west).await;
    assert_eq!(east.status(Performance).await["mode"], "disabled");

    add_stray(&south).await;
    switch(Dr, &west, &east).await;
    east.write("kv/a", json!({"k": "second"})).await;
    south.catch_up(Performance, &east).await;
    assert_eq!(secret(&south, "kv/a").await, "second");
    assert!(has_stray(&south).await);

    spare.catch_up(Dr, &south).await;
    south.kill().await;
    spare.operate("promote", json!({})).await.unwrap();
    east.write("kv/a", json!({"k": "third"})).await;
    let follows = async || spare.get("kv/a", &local_token).await.is_ok_and(|it| it["k"] == "third");
    until("the promoted cluster follows the performance primary", follows).await;
}

/// The secondary would otherwise follow that cluster when it is promoted for a test.
#[tokio::test]
async fn a_performance_secondary_forgets_the_given_address_of_a_former_primary() {
    let (west, east) = pair().await;
    let mut south = Site::start("south").await;
    south.join(Performance, &west).await;
    let knows_east = async || {
        let status = south.status(Performance).await;
        status["known_primary_cluster_addrs"].as_array().unwrap().contains(&json!(east.address))
    };

    switch(Dr, &west, &east).await;
    let update = "sys/replication/performance/secondary/update-primary";
    south.write(update, json!({"update_primary_addrs": [east.address]})).await;
    south.catch_up(Performance, &east).await;
    assert!(knows_east().await);

    switch(Dr, &east, &west).await;
    west.write("kv/a", json!({"k": "second"})).await;
    south.catch_up(Performance, &west).await;
    assert!(!knows_east().await);
}

#[tokio::test]
async fn performance_clusters_switch_and_keep_their_own_tokens() {
    let (west, mut south) = (Site::start("west").await, Site::start("south").await);
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    south.join(Performance, &west).await;
    let batch = batch_token(&west, "reader", READER).await;
    for (value, from, to) in [("first", &west, &south), ("second", &south, &west)] {
        from.write("kv/a", json!({"k": value})).await;
        add_stray(from).await;
        switch(Performance, from, to).await;
        assert_eq!(to.get("kv/a", &batch).await.unwrap()["k"], value);
        from.write("kv/forwarded", json!({"k": value})).await;
        assert_eq!(secret(to, "kv/forwarded").await, value);
        assert!(has_stray(from).await);
        from.catch_up(Performance, to).await;
    }
    assert_refused(south.get("kv/a", &west.root).await, Code::PermissionDenied, "");
}

#[tokio::test]
async fn only_force_promotes_while_a_demoted_primary_sends_its_last_commits() {
    let (west, mut east) = pair().await;
    let token = east.operation_token().await;
    east.kill().await;
    west.write("kv/last", json!({"k": "v"})).await;
    west.write("sys/replication/dr/primary/demote", json!({})).await;
    east.storage.block_at("/last");
    east.restart().await;
    east.storage.call_blocked().await;
    let promote = "sys/replication/dr/secondary/promote";
    let refused = east.call(promote, &token, json!({})).await;
    assert_refused(refused, Code::InvalidRequest, "is still sending its last");

    let active = east.active();
    let release = async {
        until("the role is stored", async || active.gate.invalidation().is_some()).await;
        east.storage.unblock();
    };
    tokio::join!(east.call(promote, &token, json!({"force": true})), release).0.unwrap();
    east.write("kv/a", json!({"k": "second"})).await;
    assert_eq!(secret(&east, "kv/a").await, "second");
    assert_eq!(east.status(Dr).await["epoch"], 2);
}
