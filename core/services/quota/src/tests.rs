//! Tests of the choice of a quota, and of the counting of requests and leases.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::{Duration, Instant},
};

use logical::{Code, Twin, View, testing::Memory};

use crate::{
    Config, Kind, Limit, Place, Quotas, RateLimit, Record, Scope, Uncounted,
    rate::{CLIENTS_MAX, Clients},
};

const TWO: RateLimit = RateLimit { rate: 2.0, interval: 10, block_interval: 0, is_shared: false };

fn address(number: usize) -> IpAddr {
    Ipv4Addr::from(u32::try_from(number).unwrap()).into()
}

fn record([namespace_id, mount, suffix, role]: [&str; 4], inheritable: bool) -> Record {
    let [namespace_id, mount, suffix, role] = [namespace_id, mount, suffix, role].map(Into::into);
    let scope = Scope { namespace_id, mount, suffix, role, ..Scope::default() };
    Record { scope, inheritable, limit: Limit::Leases(2) }
}

#[tokio::test]
async fn the_most_specific_quota_applies_also_after_a_restart() {
    let (view, quotas) = (Memory::default(), Quotas::default());
    for (name, scope, inheritable) in [
        ("global", ["root", "", "", ""], true),
        ("a", ["a", "", "", ""], true),
        ("b", ["b", "", "", ""], false),
        ("mount", ["a", "m", "", ""], false),
        ("short", ["a", "m", "x*", ""], false),
        ("long", ["a", "m", "x/y*", ""], false),
        ("exact", ["a", "m", "x/y", ""], false),
        ("role", ["a", "m", "", "r"], false),
    ] {
        quotas.put(&view, name, &record(scope, inheritable)).await.unwrap();
        view.commit();
    }
    let quotas = Quotas::load(&view).await.unwrap();
    for (namespaces, mount, path, role, expected) in [
        ("root", "m", "x", "r", "global"),
        ("c root", "", "", "", "global"),
        ("a root", "other", "x", "r", "a"),
        ("b a root", "m", "x", "", "b"),
        ("c b a root", "m", "x", "", "a"),
        ("a root", "m", "z", "other", "mount"),
        ("a root", "m", "x/z", "", "short"),
        ("a root", "m", "x/yz", "", "long"),
        ("a root", "m", "X/y/", "", "exact"),
        ("a root", "m", "x/y", "r", "role"),
    ] {
        let namespaces: Vec<Arc<str>> = namespaces.split(' ').map(Arc::from).collect();
        let place =
            Place { namespaces: &namespaces, mount, path, role, ignores_case: true, twins: &[] };
        assert_eq!(quotas.find(Kind::LeaseCount, &place).unwrap().name, expected);
        assert!(quotas.find(Kind::RateLimit, &place).is_none());
    }
}

#[tokio::test]
async fn the_quota_of_a_twin_does_not_replace_the_quota_of_the_path() {
    let (view, quotas, root) = (Memory::default(), Quotas::default(), [Arc::from("root")]);
    for (name, suffix) in [("mount", ""), ("creds", "creds/*"), ("sts", "sts/a*")] {
        quotas.put(&view, name, &record(["root", "m", suffix, ""], false)).await.unwrap();
        view.commit();
    }
    for (path, twin, explicit_segment, expected) in [
        ("sts/a", "creds/a", Some(0), "sts"),
        ("sts/a", "creds/a", None, "creds"),
        ("sts/b", "creds/b", Some(0), "creds"),
        ("creds/a", "sts/a", Some(0), "creds"),
    ] {
        let twins = &[Twin { path: twin.to_owned(), explicit_segment, ..Twin::default() }];
        let place = Place { namespaces: &root, mount: "m", path, twins, ..Place::default() };
        assert_eq!(quotas.find(Kind::LeaseCount, &place).unwrap().name, expected, "{path}");
    }
}

#[test]
fn a_client_waits_for_the_next_interval_or_the_end_of_its_block() {
    let (clients, start) = (Clients::default(), Instant::now());
    let wait = |serial, limit: RateLimit, client, second| {
        let now = start + Duration::from_secs(second);
        clients
            .count(serial, &limit, address(client), now)
            .unwrap()
            .retry_after
            .map(|it| it.as_secs())
    };
    let plain = [0, 1, 4, 10].map(|second| wait(1, TWO, 1, second));
    assert_eq!(plain, [None, None, Some(6), None]);
    let blocking = RateLimit { block_interval: 100, ..TWO };
    let blocked = [0, 0, 1, 70, 101].map(|second| wait(2, blocking, 1, second));
    assert_eq!(blocked, [None, None, Some(100), Some(31), None]);
    let shared = RateLimit { is_shared: true, ..TWO };
    assert_eq!([1, 2, 3].map(|client| wait(3, shared, client, 200)), [None, None, Some(10)]);
    assert_eq!([1, 2, 3].map(|client| wait(4, TWO, client, 200)), [None; 3]);
}

#[test]
fn a_flood_of_addresses_has_bounded_memory_and_shares_one_rate() {
    let (clients, now) = (Clients::default(), Instant::now());
    let is_allowed =
        |client, now| clients.count(1, &TWO, address(client), now).unwrap().retry_after.is_none();
    let allowed = (0..CLIENTS_MAX + 20_000).filter(|&client| is_allowed(client, now)).count();
    assert!(allowed <= CLIENTS_MAX + 2 && clients.len() <= CLIENTS_MAX + 1, "{allowed}");
    assert!(is_allowed(0, now), "a known client keeps its own rate");
    let later = now + Duration::from_secs(11);
    assert!((0..1000).all(|client| is_allowed(2 * CLIENTS_MAX + client, later)));
    assert_eq!(clients.len(), 1000);
}

#[tokio::test]
async fn leases_count_once_and_only_while_they_exist() {
    let (view, quotas, root) = (Memory::default(), Quotas::default(), [Arc::from("root")]);
    quotas.put(&view, "q", &record(["root", "", "", ""], true)).await.unwrap();
    view.commit();
    let quota = quotas.get(Kind::LeaseCount, "q").unwrap();
    let error = quota.admit("a", "p").err().unwrap();
    assert!(!error.is_conflict() && error.prerequisite::<Uncounted>().is_some());
    let list = async {
        quotas.remove_lease(&root, "ended");
        ["ended", "old", "old"].into_iter().for_each(|id| quota.add(id));
        Ok(())
    };
    assert_eq!(quota.fill(list).await.unwrap(), 1);
    let uncommitted = quota.admit("a", "p").unwrap();
    assert_eq!(quota.admit("b", "p").err().unwrap().code, Code::RateLimited);
    drop(uncommitted);
    quota.admit("b", "p").unwrap().keep();
    assert_eq!(quota.lease_count(), Some(2));
    quotas.remove_lease(&root, "old");
    assert_eq!(quota.lease_count(), Some(1));
}

#[test]
fn the_longest_exempt_prefix_decides_and_the_defaults_are_exact() {
    let mut config = Config::default();
    config.exempt_paths.extend(["", "kv/abc*", "!kv/ab", "kv/a", "kv/d/"].map(String::from));
    config.absolute_exempt_paths.extend(["team/kv/z", "!/team/kv/zz"].map(String::from));
    for path in ["sys/health", "kv/a", "kv/a/x", "kv/ax", "kv/abcx", "kv/d", "kv/d/x", "kv/zx"] {
        assert!(config.exempts("team/", path), "{path}");
    }
    for path in ["", "sys/health-x", "sys/health/x", "kv/", "kv/abx", "kv/dx", "kv/zz"] {
        assert!(!config.exempts("team/", path), "{path}");
    }
    assert!(!config.exempts("", "kv/zx"));
}

#[tokio::test]
async fn the_meanings_of_exemptions_keep_their_stored_form() {
    const STORED: &str = concat!(
        r#"{"audits":false,"sends_headers":false,"exempt_paths":["kv/a","kv/b","kv/c"],"#,
        r#""absolute_exempt_paths":["team/kv/d"],"#,
        r#""meanings":{"kv/a":"exact","kv/b":"prefix","team/kv/d":"exact"}}"#,
    );
    let view = Memory::default();
    view.put("sys/quotas/config", STORED.into()).unwrap();
    view.commit();

    let config = Quotas::load(&view).await.unwrap().config();
    for (path, is_prefix) in [("kv/a", false), ("kv/b", true), ("kv/c", true), ("kv/d", false)] {
        assert!(config.exempts("team/", path), "{path}");
        assert_eq!(config.exempts("team/", &format!("{path}x")), is_prefix, "{path}");
    }
    assert_eq!(config.entries_with(None), ["kv/c"]);
    assert_eq!(serde_json::to_string(&*config).unwrap(), STORED);
}
