//! Tests of lookups with resolvers that hang, fail and change their answers.

use std::sync::Barrier;

use super::*;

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
    let find = async |host| LOOKUPS.find(host, 80, Accept::LastKnown).await.unwrap();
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
        assert_eq!(LOOKUPS.find(host, 80, Accept::LastKnown).await.ok(), expected);
    }
}

#[tokio::test]
async fn a_slow_lookup_does_not_use_up_a_timeout() {
    static LOOKUPS: Lookups = Lookups::new(|_| {
        std::thread::sleep(Duration::from_millis(100));
        Ok(loopback(1))
    });

    let finding = LOOKUPS.find("slow", 80, Accept::LastKnown);
    crate::timeout(Duration::from_millis(1), finding).await.unwrap().unwrap();
}

#[test]
fn older_addresses_wait_longer_for_an_answer() {
    let start = Instant::now();
    let known = Known { addresses: loopback(1), asked: start, answered: start };
    assert_eq!(known.wait(start), WAIT_IF_RECENT);
    assert_eq!(known.wait(start + RECENT), WAIT_IF_OLD);
    assert_eq!(known.wait(start + STALE), WAIT_IF_STALE);

    let failed = Known { asked: start + STALE, ..known };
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
