//! Tests of lookups with resolvers that hang, fail and change their answers.

use std::sync::Barrier;

use super::*;

const STANDARD: Accept = Accept::LastKnown(Resolver::Standard);
const FOR_PROVIDERS: Accept = Accept::LastKnown(Resolver::ForProviders);

fn loopback(last: u8) -> Vec<SocketAddr> {
    vec![SocketAddr::from(([127, 0, 0, last], 80))]
}

#[tokio::test]
async fn a_hanging_name_has_one_lookup_whose_late_answer_is_kept() {
    static ANSWER: Barrier = Barrier::new(2);
    static LOOKUPS: Lookups = Lookups::new(|host| {
        if host == "hanging" {
            ANSWER.wait();
        }
        Ok(loopback(2))
    });
    let find = async |host| LOOKUPS.find(host, 80, STANDARD).await.unwrap();
    LOOKUPS.remember("hanging", &Ok(loopback(1)));

    let mut first = LOOKUPS.start("hanging").unwrap().result;
    for _ in 0..2 * RUNNING_MAX {
        assert!(LOOKUPS.start("hanging").unwrap().result.same_channel(&first));
    }
    assert_eq!(find("hanging").await, loopback(1));
    assert_eq!(find("healthy").await, loopback(2));

    ANSWER.wait();
    first.changed().await.unwrap();
    assert_eq!(find("hanging").await, loopback(2));
    ANSWER.wait();
}

#[tokio::test]
async fn addresses_survive_an_outage_but_not_the_deletion_of_their_record() {
    static LOOKUPS: Lookups = Lookups::new(|host| match host {
        "deleted" => Err(no_address()),
        _ => Err(io::Error::other("server failure")),
    });

    for (host, expected) in [("outage", Some(loopback(1))), ("deleted", None)] {
        LOOKUPS.remember(host, &Ok(loopback(1)));
        LOOKUPS.find(host, 80, Accept::OnlyFresh).await.unwrap_err();
        assert_eq!(LOOKUPS.find(host, 80, STANDARD).await.ok(), expected);
    }
}

#[tokio::test]
async fn providers_keep_the_addresses_of_a_missing_name_for_a_while() {
    static LOOKUPS: Lookups = Lookups::new(|_| Err(no_address()));
    let find = async |accept| LOOKUPS.find("missing", 80, accept).await.ok();
    let known = || LOOKUPS.known.lock()["missing"].clone();
    assert_eq!(find(FOR_PROVIDERS).await, None);

    LOOKUPS.remember("missing", &Ok(loopback(1)));
    assert_eq!(find(STANDARD).await, None);
    let first_answer = known().missing_since.unwrap();
    assert_eq!(find(FOR_PROVIDERS).await, Some(loopback(1)));

    // Further failures neither extend the time nor bring the addresses back for others.
    LOOKUPS.remember("missing", &Err(io::Error::other("server failure")));
    assert!(!known().is_usable(Resolver::Standard, first_answer));
    assert!(known().is_usable(Resolver::ForProviders, first_answer + Duration::from_mins(14)));
    assert!(!known().is_usable(Resolver::ForProviders, first_answer + Duration::from_mins(15)));

    LOOKUPS.remember("missing", &Ok(loopback(2)));
    assert!(known().is_usable(Resolver::Standard, first_answer + STALE));
}

#[tokio::test]
async fn a_slow_lookup_does_not_use_up_a_timeout() {
    static LOOKUPS: Lookups = Lookups::new(|_| {
        std::thread::sleep(Duration::from_millis(100));
        Ok(loopback(1))
    });

    let finding = LOOKUPS.find("slow", 80, STANDARD);
    crate::timeout(Duration::from_millis(1), finding).await.unwrap().unwrap();
}

#[test]
fn older_addresses_wait_longer_for_an_answer() {
    let start = Instant::now();
    let known =
        LastKnown { addresses: loopback(1), asked: start, answered: start, missing_since: None };
    assert_eq!(known.wait(start), WAIT_IF_RECENT);
    assert_eq!(known.wait(start + RECENT), WAIT_IF_OLD);
    assert_eq!(known.wait(start + STALE), WAIT_IF_STALE);

    let failed = LastKnown { asked: start + STALE, ..known };
    assert_eq!(failed.wait(start + STALE), WAIT_IF_RECENT);
    assert_eq!(failed.wait(start + STALE + RECENT), WAIT_IF_STALE);
}

#[test]
fn the_oldest_name_makes_room() {
    let lookups = Lookups::new(ask_system);
    for number in 0..=KNOWN_MAX {
        lookups.remember(&number.to_string(), &Ok(loopback(1)));
    }

    let known = lookups.known.lock();
    assert!(!known.contains_key("0"));
    assert!(known.contains_key(&KNOWN_MAX.to_string()));
}

#[tokio::test]
async fn the_system_resolves_names_and_literals() {
    assert!(lookup("localhost", 80).await.unwrap().contains(&loopback(1)[0]));
    assert_eq!(lookup("[::1]", 80).await.unwrap(), ["[::1]:80".parse().unwrap()]);
    lookup("a\0b", 80).await.unwrap_err();
}
