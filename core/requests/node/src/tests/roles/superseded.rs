//! Tests of a primary whose secondary is promoted, while it runs or while it is away.

use logical::Code;
use replication::Kind::{self, Dr, Performance};
use serde_json::json;

use super::{assert_refused, pair, secret, until_reported};
use crate::tests::{
    WRITE,
    server::TestRequest,
    site::{Site, until},
};

const OPERATOR: &str = r#"
path "sys/replication/*" { capabilities = ["update"] }
path "sys/hold/*" { capabilities = ["update", "sudo"] }"#;

/// Starts the primary `west` with a secret and an operator's account, and its secondary `east`.
async fn pair_of(kind: Kind) -> (Site, Site) {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    west.write("kv/a", json!({"k": "first"})).await;

    west.write("sys/policies/acl/operator", json!({"policy": OPERATOR})).await;
    west.write("sys/auth/userpass", json!({"type": "userpass"})).await;
    let user = json!({"password": "right", "token_policies": ["operator"]});
    west.write("auth/userpass/users/ann", user).await;

    east.join(kind, &west).await;
    (west, east)
}

async fn promote(kind: Kind, site: &Site) {
    match kind {
        Dr => drop(site.operate("promote", json!({})).await.unwrap()),
        Performance => site.write("sys/replication/performance/secondary/promote", json!({})).await,
    }
}

/// Promotes `east` while `west` is down, and waits until `west` has returned and knows that.
async fn supersede(kind: Kind, west: &mut Site, east: &Site) {
    west.kill().await;
    promote(kind, east).await;
    west.restart().await;
    west.until_superseded().await;
}

/// Logs the operator in, and returns the token.
async fn log_in(site: &Site) -> String {
    let login =
        TestRequest::new(WRITE, "auth/userpass/login/ann").with(json!({"password": "right"}));
    let response = site.send(TestRequest { token: "none", ..login }).await.unwrap();
    response.auth.unwrap().client_token.expose().clone()
}

/// Restarts a primary, and waits until it has asked the promoted cluster. It must still serve.
async fn assert_serves_after_restart(site: &mut Site) {
    site.restart().await;
    let reasons = || site.active().hold().reasons().describe();
    until("the primary has asked", async || reasons().contains("east was promoted")).await;

    assert_eq!(site.node.outages(), []);
    assert_eq!(secret(site, "kv/a").await, "first");
}

#[tokio::test]
async fn a_primary_that_was_away_rejects_clients_until_its_release() {
    for kind in Kind::ALL {
        let (mut west, mut east) = pair_of(kind).await;
        supersede(kind, &mut west, &east).await;

        // The verdict is stored, so it needs no second answer.
        east.kill().await;
        west.restart().await;
        assert_eq!(west.node.outages(), [sys::Fault::SUPERSEDED]);

        let demote = format!("operator replication demote -kind={kind}");
        for path in ["kv/a", "auth/token/lookup-self", "auth/userpass/users/ann", "sys/mounts"] {
            assert_refused(west.get(path, "").await, Code::Unavailable, &demote);
        }
        let write = west.call("kv/a", "", json!({"k": "late"})).await;
        assert_refused(write, Code::Unavailable, "operator hold release");

        // These commands would let the outdated data be served again.
        for (command, data) in [("disable", json!({})), ("demote", json!({"successor": "east"}))] {
            let path = format!("sys/replication/{kind}/primary/{command}");
            assert_refused(west.call(&path, "", data).await, Code::Unavailable, &demote);
        }

        west.call("sys/hold/release", &log_in(&west).await, json!({})).await.unwrap();
        assert_eq!(secret(&west, "kv/a").await, "first");
        east.restart().await;
        assert_serves_after_restart(&mut west).await;
    }
}

#[tokio::test]
async fn a_demotion_ends_the_outage_and_permits_a_failback() {
    for kind in Kind::ALL {
        let (mut west, mut east) = pair_of(kind).await;
        let token = log_in(&west).await;
        east.catch_up(kind, &west).await;
        supersede(kind, &mut west, &east).await;

        // The work of the new primary does not wait for a cluster that serves nobody.
        east.restart().await;
        until("east holds nothing", async || !east.active().hold().reasons().holds_work()).await;
        east.write("kv/a", json!({"k": "second"})).await;

        let demote = format!("sys/replication/{kind}/primary/demote");
        west.call(&demote, &token, json!({})).await.unwrap();
        if kind == Performance {
            // The demotion of a performance primary is a commit that the new primary lacks.
            let update = "sys/replication/performance/secondary/update-primary";
            west.call(update, &token, json!({})).await.unwrap();
        }
        west.catch_up(kind, &east).await;
        assert_eq!(west.node.outages(), []);

        east.write(&demote, json!({"successor": "west"})).await;
        east.catch_up(kind, &west).await;
        assert_eq!(secret(&west, "kv/a").await, "second");
    }
}

#[tokio::test]
async fn a_primary_that_has_answered_keeps_serving_through_restarts() {
    for kind in Kind::ALL {
        let (mut west, mut east) = pair_of(kind).await;
        promote(kind, &east).await;
        until_reported(&west, kind, "problems", "higher-epoch").await;

        east.restart().await;
        assert_serves_after_restart(&mut west).await;
    }
}

#[tokio::test]
async fn a_drill_does_not_excuse_a_later_promotion_with_the_same_epoch() {
    let (mut west, east) = pair().await;
    promote(Dr, &east).await;
    until_reported(&west, Dr, "problems", "higher-epoch").await;
    east.write("sys/replication/dr/primary/demote", json!({})).await;
    east.operate("update-primary", json!({})).await.unwrap();
    east.catch_up(Dr, &west).await;

    supersede(Dr, &mut west, &east).await;
    assert_eq!(east.status(Dr).await["epoch"], 2);
}

/// Promotes `east` while it cannot reach the running `west`, and waits until `west` has learned of
/// that later. Returns whether `west` still serves.
async fn serves_after_partition(has_hold_flag: bool) -> bool {
    let (west, east) = pair().await;
    if has_hold_flag {
        east.node.hold_work();
    }

    west.set_reachable(false);
    promote(Dr, &east).await;
    let links = east.node.replication.links(&east.active());
    let has_given_up = async || {
        east.active().hold().reasons().succession.is_none()
            && !links.possible_successors().await.unwrap().is_empty()
    };
    until("east counts west as away", has_given_up).await;

    west.set_reachable(true);
    until_reported(&west, Dr, "problems", "higher-epoch").await;
    west.get("kv/a", "").await.is_ok()
}

#[tokio::test]
async fn a_partition_counts_as_away_unless_the_promoted_cluster_is_on_hold() {
    let served = tokio::join!(serves_after_partition(false), serves_after_partition(true));
    assert_eq!(served, (false, true));
}

#[tokio::test]
async fn a_superseded_primary_takes_no_writes_of_its_performance_secondaries() {
    let (mut west, east) = pair().await;
    let mut south = Site::start("south").await;
    south.join(Performance, &west).await;
    east.catch_up(Dr, &west).await;
    supersede(Dr, &mut west, &east).await;

    south.catch_up(Performance, &west).await;
    let write = async || south.call("kv/a", "", json!({"k": "late"})).await.unwrap_err();
    until("west rejects the write", async || write().await.public.contains("was promoted")).await;
}
