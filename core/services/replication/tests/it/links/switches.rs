//! Tests of links across promotions and demotions.

use std::time::Duration;

use cluster::link::LinkReply;
use crypto::Secret;
use replication::{
    Kind::{self, Dr, Performance},
    link::CallError,
};
use serde_json::{Value, json};

use super::site::{Site, assert_refused};

/// Moves the role of the primary to the secondary with this ID.
async fn switch(kind: Kind, from: &mut Site, to: &mut Site, id: &str) {
    let is_known = |it: &replication::link::SecondaryStatus| it.id == id && it.is_connected;
    from.wait(kind, |it| it.secondaries.iter().any(is_known)).await;
    from.demote(kind, Some(id)).await;
    to.links.wait_for_handover(kind).await;
    if kind == Dr {
        from.replicate_to(to).await;
    }
    to.promote(kind).await;
    from.wait(kind, |it| !it.is_demoted).await;
}

#[tokio::test]
async fn all_secondaries_follow_a_planned_switch_and_its_failback() {
    let mut a = Site::primary("a", Dr).await;
    a.enable(Performance).await;
    let (mut b, c, p) = (a.add("b", Dr).await, a.add("c", Dr).await, a.add("p", Performance).await);
    let unknown = a.change(async |links, view| links.demote(view, Dr, Some("p")).await);
    assert_refused(unknown.await, "successor: this primary has no secondary");
    switch(Dr, &mut a, &mut b, "b").await;
    for (kind, secondary) in [(Dr, &a), (Dr, &c), (Performance, &p)] {
        secondary.wait(kind, |it| it.epoch == 2).await;
        b.write(1, kind, &[secondary]).await;
    }
    assert_eq!(b.links.secondary_ids(Dr).await.unwrap(), ["a", "c"]);
    switch(Dr, &mut b, &mut a, "a").await;
    for (kind, secondary) in [(Dr, &b), (Dr, &c), (Performance, &p)] {
        secondary.wait(kind, |it| it.epoch == 3).await;
        a.write(2, kind, &[secondary]).await;
    }
    assert_eq!(p.links.call("write".into()).await.unwrap(), "p write");
}

#[tokio::test]
async fn two_performance_clusters_switch_without_a_token() {
    let mut a = Site::primary("a", Performance).await;
    let (mut b, c) = (a.add("b", Performance).await, a.add("c", Performance).await);
    switch(Performance, &mut a, &mut b, "b").await;
    b.write(1, Performance, &[&a]).await;
    c.wait_for_problem(Performance, "does not know the performance secondary c").await;
    switch(Performance, &mut b, &mut a, "a").await;
    a.write(2, Performance, &[&b, &c]).await;
}

#[tokio::test]
async fn a_demoted_primary_sends_its_data_but_takes_no_calls() {
    let mut a = Site::primary("a", Dr).await;
    a.enable(Performance).await;
    let (b, p) = (a.add("b", Dr).await, a.add("p", Performance).await);
    a.demote(Dr, None).await;
    a.write(1, Dr, &[&b]).await;
    a.write(1, Performance, &[&p]).await;
    let primary = b.status(Dr).await.primary.unwrap();
    assert!(primary.is_demoted && !primary.is_successor);
    let refused = p.links.call("write".into()).await;
    assert!(matches!(refused, Err(CallError::NotSent(text)) if text.contains("was demoted")));
    a.wait_for_problem(Dr, "has found no new primary").await;
}

#[tokio::test]
async fn a_drill_attracts_no_secondary_and_both_primaries_warn() {
    let mut a = Site::primary("a", Dr).await;
    let (mut b, c) = (a.add("b", Dr).await, a.add("c", Dr).await);
    a.replicate_to(&mut b).await;
    b.promote(Dr).await;
    b.data.number.send_replace(99);
    let warning = a.wait(Dr, |it| it.warning.is_some()).await.warning.unwrap();
    assert!(warning.contains("the cluster b knows the epoch 2"), "{warning}");
    b.wait(Dr, |it| it.warning.as_ref().is_some_and(|it| it.contains("is a primary too"))).await;
    a.stop().await;
    c.wait_for_problem(Dr, "is sealed").await;
    a.restart().await;
    a.write(1, Dr, &[&c]).await;
    assert_eq!(c.status(Dr).await.epoch, 1);
    // The drill ends. The cluster finds its former primary, whose epoch an operator must accept.
    b.demote(Dr, None).await;
    b.wait_for_problem(Dr, "accept it with update-primary").await;
    b.point_to(Dr, &[]).await;
    a.write(2, Dr, &[&b]).await;
    a.wait(Dr, |it| it.warning.is_none()).await;
}

/// Tells a DR primary of an earlier promotion, with the ID and the present secret of a member.
/// Returns whether the primary is superseded afterwards.
async fn is_superseded_by(primary: &Site, id: &str) -> bool {
    let members = primary.data.barrier.get("core/replication/local/dr/members").await.unwrap();
    let members: Value = serde_json::from_slice(&members.unwrap()).unwrap();
    let mut secret = [0; 32];
    hex::decode_to_slice(members["content"][id]["secret"].as_str().unwrap(), &mut secret).unwrap();
    let secret = Secret::new(secret);

    let greeting = json!({
        "protocol": 1, "data_format": 1, "release": "", "kind": "dr", "id": id, "cluster_id": id,
        "epoch": 2, "promotion": {"id": id, "is_recent": false},
    });
    let greeting = greeting.to_string();
    let address = primary.port.address.trim_start_matches("https://");
    let limit = Duration::from_secs(60);
    let reply = cluster::link::connect(address, &secret, greeting.as_bytes(), limit).await;
    assert!(matches!(reply, Ok(LinkReply::Proven(..))));

    primary.links.superseded().await.unwrap().is_some()
}

#[tokio::test]
async fn an_activation_token_supersedes_no_primary() {
    let mut a = Site::primary("a", Dr).await;
    a.token(Dr, "invited").await;
    assert!(!is_superseded_by(&a, "invited").await);

    a.add("b", Dr).await.stop().await;
    a.restart().await;
    assert!(is_superseded_by(&a, "b").await);
}

#[tokio::test]
async fn a_promoted_clone_of_a_following_secondary_supersedes_no_primary() {
    let mut a = Site::primary("a", Dr).await;
    let mut b = a.add("b", Dr).await;
    // On a slow machine, the heartbeats can be too late for a greeting.
    for _ in 0..20 {
        assert!(!is_superseded_by(&a, "b").await);
        if a.data.barrier.get("core/replication/private/dr/promotions").await.unwrap().is_some() {
            break;
        }
    }

    b.stop().await;
    a.restart().await;
    assert!(!is_superseded_by(&a, "b").await);
}

#[tokio::test]
async fn a_lower_epoch_is_refused_until_an_operator_accepts_it() {
    let mut a = Site::primary("a", Dr).await;
    let (mut b, mut c) = (a.add("b", Dr).await, a.add("c", Dr).await);
    a.replicate_to(&mut b).await;
    a.stop().await;
    b.promote(Dr).await;
    c.point_to(Dr, &[&a.port.address, &b.port.address]).await;
    b.write(1, Dr, &[&c]).await;
    b.stop().await;
    a.data.number.send_replace(99);
    a.restart().await;
    c.restart().await;
    c.wait_for_problem(Dr, "has the epoch 1, but this cluster needs at least 2").await;
    assert!(a.status(Dr).await.warning.is_some());
    assert_eq!(c.number(), 1);
    c.point_to(Dr, &[]).await;
    a.write(100, Dr, &[&c]).await;
    assert_eq!(c.status(Dr).await.epoch, 1);
}

#[tokio::test]
async fn a_primary_that_returns_finds_its_successor_after_the_demotion() {
    let mut a = Site::primary("a", Dr).await;
    let (mut b, c) = (a.add("b", Dr).await, a.add("c", Dr).await);
    a.replicate_to(&mut b).await;
    a.stop().await;
    b.promote(Dr).await;
    a.demote(Dr, None).await;
    b.write(1, Dr, &[&a, &c]).await;
    c.wait(Dr, |it| it.primary_addresses == [b.port.address.clone()]).await;
}

#[tokio::test]
async fn only_a_cluster_that_has_moved_may_relay_requests() {
    let mut a = Site::primary("a", Dr).await;
    let (mut b, c) = (a.add("b", Dr).await, a.add("c", Dr).await);
    a.change(async |links, view| links.permit_relay(view, true).await).await.unwrap();
    switch(Dr, &mut a, &mut b, "b").await;
    c.wait(Dr, |it| it.epoch == 2).await;
    a.links.connect_relay().await.unwrap();
    let refusal = c.links.connect_relay().await.unwrap_err();
    assert!(refusal.contains("does not know that this cluster has moved"), "{refusal}");
}
