//! Tests of the connection between a secondary and its primary.

use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use cluster::link::{LinkReply, connect};
use crypto::Secret;
use replication::{
    Kind::{Dr, Performance},
    Mode,
    link::{CallError, ConnectionState},
};
use tracing::level_filters::LevelFilter;

use super::site::{Answer, Port, Site, assert_refused};

#[tokio::test]
async fn a_revocation_closes_only_its_link() {
    let a = Site::primary("a", Dr).await;
    let (mut b, c) = (a.add("b", Dr).await, a.add("c", Dr).await);
    a.write(1, Dr, &[&b, &c]).await;
    a.change(async |links, view| links.revoke(view, Dr, "b").await).await.unwrap();
    a.write(2, Dr, &[&c]).await;
    let status = b.wait_for_problem(Dr, "it was revoked").await;
    assert_eq!((status.connection, b.number()), (ConnectionState::TransientFailure, 1));
    b.join(Dr, &a.token(Dr, "b").await).await.unwrap();
    a.write(3, Dr, &[&b]).await;
}

#[tokio::test]
async fn the_remaining_members_keep_the_fields_of_a_newer_release() {
    const KEY: &str = "core/replication/local/dr/members";
    let a = Site::primary("a", Dr).await;
    for id in ["b", "c"] {
        a.token(Dr, id).await;
    }
    let read = async || {
        let value = a.change(async |_, view| view.get(KEY).await).await.unwrap().unwrap();
        serde_json::from_slice::<serde_json::Value>(&value).unwrap()
    };
    let mut record = read().await;
    for id in ["b", "c"] {
        record["content"][id]["later"] = id.into();
    }
    a.change(async |_, view| view.put(KEY, record.to_string().into())).await.unwrap();
    a.change(async |links, view| links.revoke(view, Dr, "b").await).await.unwrap();
    let record = read().await;
    assert!(record["content"].get("b").is_none());
    assert_eq!(record["content"]["c"]["later"], "c");
}

#[tokio::test]
async fn a_new_token_replaces_the_previous_link_of_its_cluster() {
    let a = Site::primary("a", Dr).await;
    let (mut b, _c) = (a.add("b", Dr).await, a.add("c", Dr).await);
    b.join(Dr, &a.token(Dr, "renamed").await).await.unwrap();
    assert_eq!(a.links.secondary_ids(Dr).await.unwrap(), ["c", "renamed"]);
}

#[tokio::test]
async fn a_secondary_learns_addresses_and_follows_a_failover() {
    let mut a = Site::primary("a", Dr).await;
    let mut b = a.add("b", Dr).await;
    let (second, third) = (Port::open().await, Port::open().await);
    a.data.addresses.lock().push(second.address.clone());
    b.wait(Dr, |it| it.primary_addresses.contains(&second.address)).await;
    b.restart().await;
    a.stop().await;
    b.wait_for_problem(Dr, "is sealed; unseal the primary").await;
    // The secondary has never heard of the new active node, but a standby names it.
    second.answer(Answer::Standby(a.data.barrier.clone(), third.address.clone()));
    *a.data.addresses.lock() = vec![third.address.clone()];
    let _first = std::mem::replace(&mut a.port, third);
    a.restart().await;
    a.write(1, Dr, &[&b]).await;
    let status = b.status(Dr).await;
    assert_eq!((status.primary_addresses, status.problem), (vec![a.port.address.clone()], None));
}

#[tokio::test]
async fn an_address_that_never_answers_delays_no_other() {
    let a = Site::primary("a", Dr).await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.data.addresses.lock().push(silent.local_addr().unwrap().to_string());
    let b = a.add("b", Dr).await;
    a.write(1, Dr, &[&b]).await;
    assert_eq!(b.status(Dr).await.primary_addresses.len(), 2);
}

#[tokio::test]
async fn a_secondary_of_an_older_release_is_refused_and_logged_once() {
    testkit::log::record(LevelFilter::INFO);
    let mut a = Site::primary("a", Dr).await;
    let (b, mut c) = (a.add("outdated", Dr).await, Site::new("c").await);
    a.data.data_format.fetch_add(6, SeqCst);
    a.restart().await;
    b.wait_for_problem(Dr, "upgrade this secondary").await;
    let refusal = "the secondary outdated: its release 1.0.0 cannot read this data; upgrade it";
    assert!(a.status(Dr).await.secondaries[0].problem.as_ref().unwrap().ends_with(refusal));
    assert_eq!(testkit::log::recorded().matches("runs release 7.0.0").count(), 1);
    for _ in 0..3 {
        b.links.reconnect(Dr);
        b.wait_for_problem(Dr, "upgrade this secondary").await;
    }
    assert_eq!(testkit::log::recorded().matches(refusal).count(), 1);
    let token = a.token(Dr, "c").await;
    assert_refused(c.join(Dr, &token).await, "upgrade this secondary");
    // A secondary may be newer than its primary.
    b.data.data_format.fetch_add(7, SeqCst);
    b.links.reconnect(Dr);
    a.write(1, Dr, &[&b]).await;
}

#[tokio::test]
async fn a_greeting_without_a_secret_learns_nothing() {
    let a = Site::primary("a", Dr).await;
    let _b = a.add("b", Dr).await;
    let greeting = |id| {
        let fields = r#""data_format":1,"release":"","kind":"dr","cluster_id":"","epoch":9"#;
        format!(r#"{{"protocol":1,"id":"{id}",{fields}}}"#)
    };
    for (greeting, expected) in [
        (greeting("b"), r#""unknown-link""#),
        (greeting("nobody"), r#""unknown-link""#),
        (r#"{"protocol":2}"#.to_owned(), r#"{"other-protocol":1}"#),
        ("\0".to_owned(), r#"{"other-protocol":1}"#),
    ] {
        let (address, secret) = (&a.port.address["https://".len()..], Secret::new([0; 32]));
        let time = std::time::Duration::from_secs(60);
        let reply = connect(address, &secret, greeting.as_bytes(), time).await.unwrap();
        assert!(matches!(reply, LinkReply::Unproven(text) if text == expected.as_bytes()));
    }
    assert_eq!(a.status(Dr).await.warning, None);
}

#[tokio::test]
async fn calls_run_concurrently_and_at_most_once() {
    let mut a = Site::primary("a", Performance).await;
    let b = a.add("b", Performance).await;
    let call = |text: &'static str| {
        let links = b.links.clone();
        tokio::spawn(async move { links.call(Bytes::from(text)).await })
    };
    let (first, second) = (call("wait"), call("wait"));
    a.wait(Performance, |_| a.data.calls.load(SeqCst) == 2).await;
    assert_eq!(call("quick").await.unwrap().unwrap(), "b quick");
    a.stop().await;
    for lost in [first, second] {
        assert!(matches!(lost.await.unwrap(), Err(CallError::UnknownOutcome(_))));
    }
    b.wait_for_problem(Performance, "is sealed").await;
    assert!(matches!(call("quick").await.unwrap(), Err(CallError::NotSent(_))));
    // The calls that have lost their connection run to their end.
    a.data.permits.add_permits(2);
    a.restart().await;
    a.write(1, Performance, &[&b]).await;
    assert_eq!((a.data.calls.load(SeqCst), a.data.permits.available_permits()), (3, 0));
}

#[tokio::test]
async fn a_promoted_copy_of_a_secondary_waits_until_the_original_has_left() {
    let a = Site::primary("a", Performance).await;
    let mut b = a.add("b", Performance).await;
    b.enable(Dr).await;
    let mut copy = b.add("copy", Dr).await;
    a.write(1, Performance, &[&b]).await;
    a.wait(Performance, |it| it.secondaries[0].is_connected).await;
    b.replicate_to(&mut copy).await;
    copy.promote(Dr).await;
    copy.wait_for_problem(Performance, "already serves another cluster").await;
    b.take_role(Performance, Mode::Disabled).await;
    a.write(2, Performance, &[&copy]).await;
}
