//! Tests that a copy of a cluster and a former primary leave the database and the links alone.

use std::{sync::Arc, time::Duration};

use activation::background::maintain_mounts_once;
use logical::{Code, Operation, Request};
use replication::Kind;
use serde_json::json;
use supervision::health;
use tokio::time::{Instant, timeout};

use super::{Database, create_user, open_sessions};
use crate::{
    HealthState,
    lifecycle::hold::{self, ASKING_MAX},
    tests::{
        server::TestRequest,
        site::{Site, until},
        snapshots::CompleteUpload,
    },
};

const SNAPSHOT: &str = "sys/storage/raft/snapshot";

/// Restores a snapshot of `origin`. `ending` selects the endpoint.
async fn restore(site: &Site, origin: &Site, ending: &str) {
    let saved = origin.send(TestRequest::new(Operation::Read, SNAPSHOT)).await.unwrap();
    let path = format!("{SNAPSHOT}{ending}");
    let choice = json!({"as_original": ending == "-force"});
    let request = site.request(&TestRequest::new(Operation::Update, &path).with(choice));
    let upload = Arc::new(CompleteUpload(saved.archive.unwrap()));
    site.node.handle(Request { upload: Some(upload), ..request }).await.unwrap();
}

/// Returns a new cluster with a snapshot of `origin`.
async fn copy_of(origin: &Site, ending: &str) -> Site {
    let mut lab = Site::start("lab").await;
    restore(&lab, origin, ending).await;
    (lab.server.key, lab.server.root) = (origin.key.clone(), origin.root.clone());
    assert_ne!(lab.node.health_state(), HealthState::Active);
    lab.unseal().await.unwrap();
    lab.until_active().await;
    lab
}

fn reasons(site: &Site) -> String {
    site.active().hold().reasons().describe()
}

/// Restarts a cluster after all its leases have expired.
async fn restart_later(site: &mut Site) {
    site.kill().await;
    site.clock.advance(Duration::from_secs(1000 * 3600));
    site.restart().await;
}

#[tokio::test]
async fn a_test_copy_changes_no_database_until_its_release() {
    let west = Site::start("west").await;
    let database = Database::mount(&west).await;
    west.send(create_user()).await.unwrap();
    let token = west.token(json!({"ttl": "1h"})).await;
    let sessions = open_sessions(&west, &token, 1).await;
    // This task stays open in the snapshot.
    west.stop_workers();
    let lease = west.send(create_user()).await.unwrap().lease_id;
    west.write("sys/leases/revoke", json!({"lease_id": lease})).await;
    let mut lab = copy_of(&west, "-copy").await;
    // A further restore keeps the hold, whatever its choice.
    restore(&lab, &west, "-force").await;
    west.kill().await;
    let calls = database.calls();

    lab.check(create_user(), Err(Code::InvalidRequest)).await;
    for path in ["sys/leases/renew", "sys/leases/revoke"] {
        let refused = lab.call(path, "", json!({"lease_id": sessions[0]})).await.unwrap_err();
        assert!(refused.public.contains("is a test copy"), "{path}: {refused}");
    }
    restart_later(&mut lab).await;
    maintain_mounts_once(&lab.active()).await;
    until("the task is held", async || lab.active().has_held_intents()).await;
    assert_eq!(lab.get("sys/hold", "").await.unwrap()["held"], true);
    assert!(health::conditions(&lab.node.facts).iter().any(|it| it.is(sys::Fault::HOLD)));
    assert_eq!(
        lab.get("auth/token/lookup-self", &token).await.unwrap_err().code,
        Code::PermissionDenied
    );
    assert_eq!(database.calls(), calls);
    assert_eq!(lab.get("sys/verify", "").await.unwrap()["damaged"], json!([]));

    lab.write("sys/hold/release", json!({})).await;
    database.wait_for_users(0).await;
    lab.restart().await;
    assert_eq!(lab.get("sys/hold", "").await.unwrap(), json!({"held": false, "reasons": []}));
    lab.send(create_user()).await.unwrap();
}

#[tokio::test]
async fn the_copy_of_a_secondary_keeps_its_link_closed() {
    let (west, mut south) = (Site::start("west").await, Site::start("south").await);
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    south.join(Kind::Performance, &west).await;
    let lab = copy_of(&south, "-force").await;
    let is_shown = async || lab.status(Kind::Performance).await.to_string().contains("are closed");
    until("the status names the cause", is_shown).await;
    lab.call("kv/a", "", json!({"k": "v"})).await.unwrap_err();
    assert_eq!(west.get("kv/a", "").await.unwrap_or_default(), json!(null));

    // The own snapshot of a secondary, and that of a primary, hold nothing.
    restore(&south, &south, "-force").await;
    assert_eq!(reasons(&south), "");
    let second = copy_of(&west, "-force").await;
    assert_eq!(second.node.archives.restored().await.unwrap(), None);
    until("the primary has asked its secondary", async || reasons(&second).is_empty()).await;

    south.kill().await;
    lab.write("sys/hold/release", json!({})).await;
    until("the link is open", async || lab.call("kv/a", "", json!({"k": "v"})).await.is_ok()).await;
    assert_eq!(west.get("kv/a", "").await.unwrap()["k"], "v");
}

#[tokio::test]
async fn a_former_primary_drops_no_user_while_its_secondary_is_promoted() {
    let (mut west, mut east) = (Site::start("west").await, Site::start("east").await);
    let database = Database::mount(&west).await;
    west.send(create_user()).await.unwrap();
    east.join(Kind::Dr, &west).await;
    west.kill().await;
    east.operate("promote", json!({})).await.unwrap();
    east.until_active().await;
    assert_eq!(reasons(&east), "");
    restart_later(&mut west).await;
    west.until_superseded().await;
    assert!(reasons(&west).contains("east was promoted"));
    west.check(create_user(), Err(Code::Unavailable)).await;
    maintain_mounts_once(&west.active()).await;
    assert_eq!(database.users.lock().len(), 1);

    west.write("sys/hold/release", json!({})).await;
    database.wait_for_users(0).await;
}

#[tokio::test]
async fn a_primary_serves_while_it_asks_and_stops_its_work_when_it_learns() {
    let (mut west, mut east) = (Site::start("west").await, Site::start("east").await);
    let database = Database::mount(&west).await;
    east.join(Kind::Dr, &west).await;
    west.kill().await;
    east.operate("promote", json!({})).await.unwrap();
    east.kill().await;

    west.restart().await;
    west.send(create_user()).await.unwrap();
    west.active().hold().work_released().await;

    east.restart().await;
    west.until_superseded().await;
    west.clock.advance(Duration::from_secs(1000 * 3600));

    // The worker does not notice the jump of the clock, but it notices a new timer.
    let (active, now) = (west.active(), west.clock.now());
    let leases = &active.namespaces.root().access.leases;
    leases.due(now, 16).iter().for_each(|id| leases.retry_at(id, now));
    timeout(Duration::from_millis(500), database.wait_for_users(0)).await.unwrap_err();

    west.write("sys/hold/release", json!({})).await;
    database.wait_for_users(0).await;
}

#[tokio::test]
async fn a_silent_secondary_delays_the_work_for_a_while() {
    let (mut west, mut east) = (Site::start("west").await, Site::start("east").await);
    let database = Database::mount(&west).await;
    west.send(create_user()).await.unwrap();
    east.join(Kind::Dr, &west).await;
    east.kill().await;
    let began = Instant::now();
    restart_later(&mut west).await;
    database.wait_for_users(0).await;
    assert!(began.elapsed() >= ASKING_MAX);
}

#[tokio::test]
async fn the_flag_holds_until_a_release_or_a_demotion() {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    Database::mount(&west).await;
    east.join(Kind::Dr, &west).await;
    east.node.hold_work();
    east.operate("promote", json!({})).await.unwrap();
    east.until_active().await;
    east.check(create_user(), Err(Code::InvalidRequest)).await;
    east.write("sys/replication/dr/primary/demote", json!({})).await;
    east.until_active().await;
    assert_eq!(reasons(&east), "");

    // Another node with the flag must honour a release.
    let flag = |site: &Site| site.node.facts.hold_flag.lock().take();
    west.node.hold_work();
    let before = flag(&west);
    west.write("sys/hold/release", json!({})).await;
    *west.node.facts.hold_flag.lock() = before;
    hold::begin(&west.node, &west.active()).await.unwrap();
    west.send(create_user()).await.unwrap();
    west.clock.advance(Duration::from_secs(1));
    west.node.hold_work();
    hold::begin(&west.node, &west.active()).await.unwrap();
    west.check(create_user(), Err(Code::InvalidRequest)).await;
}

#[tokio::test]
async fn a_recovered_mount_serves_leases_and_holds_its_rotations_until_the_release() {
    let mut west = Site::start("west").await;
    let original = Database::mount(&west).await;
    // This shared task stays open in the snapshot.
    original.is_away.store(true, std::sync::atomic::Ordering::SeqCst);
    west.call("db/admin", "", json!({})).await.unwrap_err();
    let (archive, data) = (west.save_snapshot().await, json!({"mount": "db", "overwrite": true}));
    west.recover(&archive, data.clone()).await.unwrap();
    until("the task is held", async || west.active().has_held_intents()).await;
    // A held mount that is removed drops its task.
    let (first, (prefix, _)) = (Database::of(&west), super::folders(&west));
    west.recover(&archive, data).await.unwrap();
    super::wait_for_empty(&west, &format!("core/intents/{prefix}")).await;
    west.restart().await;
    maintain_mounts_once(&west.active()).await;
    until("the task is held", async || west.active().has_held_intents()).await;
    let database = Database::of(&west);
    assert_eq!((first.calls(), database.calls()), (0, 0));
    assert!(west.read("sys/hold").await["reasons"].to_string().contains("db/ was recovered"));
    assert!(west.call("db/admin", "", json!({})).await.unwrap_err().public.contains("release"));

    let lease = west.send(create_user()).await.unwrap().lease_id;
    west.write("sys/leases/revoke", json!({"lease_id": lease})).await;
    database.wait_for_users(0).await;
    west.write("sys/hold/release", json!({})).await;
    database.wait_for_users(1).await;
    west.restart().await;
    assert_eq!(west.read("sys/hold").await["held"], false);
}
