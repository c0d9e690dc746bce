//! Tests of mounts and namespaces that change while two clusters use them.

use logical::{Code, Operation};
use mount::MountClass;
use replication::Kind::Performance;
use serde_json::json;

use super::{OWN_TOKEN, assert_refused, pair, until_empty};
use crate::tests::{
    READ,
    database::Database,
    server::TestRequest,
    site::{Site, until},
    topology::assert_same_shared_data,
};

/// Mounts a database and a directory in a namespace. Each cluster creates `count` users and a token.
async fn use_mounts(
    sites: [&Site; 2],
    namespace: &str,
    count: usize,
) -> (std::sync::Arc<Database>, Vec<String>) {
    let [west, south] = sites;
    let database = Database::mount_in(west, namespace, "db").await;
    south.write(&format!("{namespace}sys/auth/dir"), json!({"type": "directory"})).await;
    south.catch_up(Performance, west).await;
    let mut tokens = Vec::new();
    for site in sites {
        // An unfinished revocation of the same path covers all leases up to its own time.
        site.clock.advance(std::time::Duration::from_secs(1));
        for _ in 0..count {
            site.read(&format!("{namespace}db/creds/app")).await;
        }
        let auth = site.log_in(&format!("{namespace}auth/dir/login"), json!({"user": "ann"})).await;
        tokens.push(auth.unwrap().client_token.expose().clone());
    }
    assert_eq!(database.users.lock().len(), 2 * count);
    south.catch_up(Performance, west).await;
    (database, tokens)
}

#[tokio::test]
async fn removing_a_mount_drops_the_users_and_tokens_of_both_clusters() {
    let (west, south) = pair().await;
    for through in [&west, &south] {
        let (database, tokens) = use_mounts([&west, &south], "", 40).await;
        let prefix = west.namespace().mounts.at("db").unwrap().data_prefix().to_owned();
        through.write("db/slow", json!({})).await;
        through.delete("sys/auth/dir").await;
        through.delete("sys/mounts/db").await;
        south.catch_up(Performance, &west).await;
        database.wait_for_users(0).await;
        for (site, token) in [&west, &south].into_iter().zip(&tokens) {
            assert!(!site.may_read(token, OWN_TOKEN).await);
            for folder in ["core/purge/", "core/removed/", &prefix, &format!("local/{prefix}")] {
                until_empty(site, folder).await;
            }
        }
    }
    assert_same_shared_data(&west, &south).await;
}

#[tokio::test]
async fn a_crash_at_any_commit_of_the_secondary_loses_no_revocation() {
    let (west, mut south) = pair().await;
    for batch in 1..=5 {
        let (database, tokens) = use_mounts([&west, &south], "", 1).await;
        south.storage.reject_batch(batch);
        south.storage.disconnect_after_fault();
        west.delete("sys/auth/dir").await;
        west.delete("sys/mounts/db").await;
        until("the storage has failed", async || !south.storage.will_reject_batch()).await;
        south.restart().await;
        south.catch_up(Performance, &west).await;
        assert!(!south.may_read(&tokens[1], OWN_TOKEN).await, "{batch}");
        database.wait_for_users(0).await;
    }
}

#[tokio::test]
async fn moving_a_mount_ends_the_leases_of_both_clusters_and_keeps_its_data() {
    let (west, south) = pair().await;
    let (database, tokens) = use_mounts([&west, &south], "", 2).await;
    for (from, to) in [("db", "moved"), ("auth/dir", "auth/moved"), ("kv", "secret")] {
        let id =
            &south.create("sys/remount", json!({"from": from, "to": to})).await["migration_id"];
        let status = south.read(&format!("sys/remount/status/{}", id.as_str().unwrap())).await;
        assert_eq!(status["migration_info"]["status"], "success");
    }
    assert!(!south.may_read(&tokens[1], OWN_TOKEN).await);
    database.wait_for_users(0).await;
    south.write("sys/mounts/moved/tune", json!({"default_lease_ttl": 90})).await;
    let lease = south.send(TestRequest::new(READ, "moved/creds/app")).await.unwrap().lease;
    assert_eq!(lease.unwrap().ttl.as_secs(), 90);
    assert_eq!(south.read("secret/a").await["k"], "first");
    assert_eq!(database.count("open"), 2, "each cluster keeps its open backend");
}

#[tokio::test]
async fn deleting_a_namespace_drops_the_users_of_both_clusters() {
    let (west, mut south) = pair().await;
    for is_away in [false, true] {
        south.write("sys/namespaces/team", json!({})).await;
        let (database, tokens) = use_mounts([&west, &south], "team/", 3).await;
        if is_away {
            south.kill().await;
        }
        west.delete("sys/namespaces/team").await;
        if is_away {
            database.wait_for_users(3).await;
            // The new activation has an empty buffer, so the secondary gets only the last state.
            west.unseal_again().await.unwrap();
            south.restart().await;
        }
        until_empty(&west, "namespaces/").await;
        south.catch_up(Performance, &west).await;
        assert!(!south.may_read(&tokens[1], OWN_TOKEN).await);
        database.wait_for_users(0).await;
        for folder in ["namespaces/", "core/namespaces/", "core/namespace-deletions/"] {
            until_empty(&south, folder).await;
        }
    }
}

#[tokio::test]
async fn local_mounts_stay_local_and_hide_shared_ones() {
    let (west, south) = pair().await;
    let database = Database::mount_local(&south, "app").await;
    south.read("app/creds/app").await;
    south.write("app/admin", json!({})).await;
    south.write("sys/mounts/app/tune", json!({"description": "south"})).await;
    assert!(west.namespace().mounts.at("app").is_none());
    for is_removed in [true, false] {
        west.write("sys/mounts/app", json!({"type": "kv"})).await;
        west.write("app/a", json!({"k": "west"})).await;
        south.catch_up(Performance, &west).await;
        assert_eq!(south.read("sys/mounts/app").await["description"], "south");
        if is_removed {
            west.delete("sys/mounts/app").await;
        }
    }
    let leases =
        south.ask("", Operation::List, "sys/leases/lookup/app/creds/app/", json!({})).await;
    assert_eq!(leases.unwrap()["keys"].as_array().unwrap().len(), 1);
    assert_eq!(database.users.lock().len(), 2);
    let id = &south.create("sys/remount", json!({"from": "app", "to": "db"})).await["migration_id"];
    assert_ne!(
        south.read(&format!("sys/remount/status/{}", id.as_str().unwrap())).await,
        json!(null)
    );
    assert_eq!(south.read("app/a").await["k"], "west");
    // The secondary cannot reach a local mount of the primary.
    west.write("sys/mounts/own", json!({"type": "kv", "local": true})).await;
    let refused = south.ask("", Operation::Delete, "sys/mounts/own", json!({})).await;
    assert_refused(refused, Code::InvalidRequest, "does not replicate this path");
    south.write("sys/mounts/own", json!({"type": "kv", "local": true})).await;
    south.write("sys/kv/copy", json!({"source": "kv/a", "destination": "own/a"})).await;
    assert_eq!(west.read("own/a").await, json!(null));
    assert_same_shared_data(&west, &south).await;
}

#[tokio::test]
async fn a_secondary_that_was_away_revokes_with_the_last_settings_of_a_removed_mount() {
    let (west, mut south) = pair().await;
    let database = Database::mount(&west).await;
    let prefix = west.namespace().mounts.at("db").unwrap().data_prefix().to_owned();
    south.catch_up(Performance, &west).await;
    south.read("db/creds/app").await;
    south.kill().await;
    west.write("db/slow", json!({})).await;
    west.delete("sys/mounts/db").await;
    west.unseal_again().await.unwrap();
    // The secondary keeps the data as long as the revocation fails.
    database.is_away.store(true, std::sync::atomic::Ordering::SeqCst);
    south.restart().await;
    south.catch_up(Performance, &west).await;
    assert_eq!(south.names(&prefix).await, ["counter"]);
    database.is_away.store(false, std::sync::atomic::Ordering::SeqCst);
    database.wait_for_users(0).await;
    for site in [&west, &south] {
        until_empty(site, &prefix).await;
    }
}

#[tokio::test]
async fn a_deleted_namespace_keeps_its_disabled_mount_for_a_secondary_that_is_away() {
    let (west, mut south) = pair().await;
    west.write("sys/namespaces/team", json!({})).await;
    let database = Database::mount_in(&west, "team/", "db").await;
    south.catch_up(Performance, &west).await;
    south.read("team/db/creds/app").await;
    south.kill().await;

    let records = west.names("core/namespaces/").await;
    west.delete("team/sys/mounts/db").await;
    west.delete("sys/namespaces/team").await;

    // The end of a later deletion shows that the worker has had time for the first one.
    west.write("sys/namespaces/empty", json!({})).await;
    west.delete("sys/namespaces/empty").await;
    let has_ended = async || west.names("core/namespace-deletions/").await.len() < 2;
    until("a deletion has ended", has_ended).await;
    assert_eq!(west.names("core/namespaces/").await, records);

    south.restart().await;
    database.wait_for_users(0).await;
    for site in [&west, &south] {
        until_empty(site, "namespaces/").await;
    }
}

#[test]
fn the_aws_and_database_engines_declare_external_leases() {
    let types = catalog::backend_types();
    for name in ["aws", "database"] {
        let engine = types.iter().find(|it| it.class == MountClass::Secret && it.name == name);
        assert!(engine.unwrap().has_external_leases, "{name}");
    }
}
