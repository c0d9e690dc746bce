//! Tests of grants "tcp", and of the connections that they allow.

use std::{net::IpAddr, sync::Arc};

use super::{ResolvedAddresses, Target, TcpGrants};
use crate::{TcpTls, telemetry::PluginTelemetry};

fn tcp(grants: &[(&str, &str)]) -> TcpGrants {
    let targets = grants.iter().map(|(name, address)| Target::parse(name, address).unwrap());
    let telemetry = Arc::new(PluginTelemetry::new("tested", 100));
    TcpGrants { targets: targets.collect(), delay_max: dial::WRITE_DELAY_MAX, telemetry }
}

fn refused(address: &str, words: &str) {
    let error = Target::parse("db", address).unwrap_err();
    assert!(error.contains(words), "{address}: {error}");
}

#[test]
fn grants() {
    for wrong in ["db.example.com", "db.example.com:", ":5432", "db:0", "db:65536", "db:x", "::1"] {
        refused(wrong, "is not a host and a port, as in db.example.com:5432");
    }
    let denied = "is a link-local or metadata address, which no plugin may reach";
    refused("169.254.169.254:80", denied);
    refused("[fe80::1]:80", denied);
    refused("[::ffff:169.254.169.254]:80", denied);
    let target = Target::parse("DB", "Db.Example.COM.:5432").unwrap();
    assert_eq!((&*target.name, &*target.host, target.port), ("db", "db.example.com", 5432));
    let target = Target::parse("db", "[2001:db8::1]:5432").unwrap();
    assert_eq!((&*target.host, target.port), ("2001:db8::1", 5432));
}

fn named(name: &str, want: Option<(&str, &[usize])>) {
    let tcp = tcp(&[
        ("db", "db.example.com:5432"),
        ("second", "db.example.com:5433"),
        ("other", "other.example.com:1"),
        ("other.example.com", "third.example.com:1"),
    ]);
    let got = tcp.named(name).map(|granted| (granted.host, granted.targets));
    assert_eq!(got.as_ref().map(|(host, matching)| (*host, &matching[..])), want, "{name}");
}

#[test]
fn names() {
    named("db", Some(("db.example.com", &[0])));
    named("DB.example.com.", Some(("db.example.com", &[0, 1])));
    named("other.example.com", Some(("third.example.com", &[3])));
    named("example.com", None);
    named("db.example.com.evil.example", None);
    named("", None);
}

fn connect(address: &str, words: Option<&str>) {
    let tcp =
        tcp(&[("db", "db.example.com:5432"), ("ip", "10.0.0.7:80"), ("six", "[2001:db8::7]:80")]);
    let ips = ["10.0.0.1", "10.0.0.2", "169.254.169.254"];
    let ips = ips.iter().map(|ip| ip.parse::<IpAddr>().unwrap()).collect();
    let found = ResolvedAddresses([(0, ips)].into());
    let refusal = tcp.refusal(&found, address.parse().unwrap());
    match (words, &refusal) {
        (None, None) => (),
        (Some(words), Some(line)) if line.contains(words) => (),
        _ => panic!("{address}: {refusal:?}"),
    }
}

#[test]
fn connections() {
    let (not_granted, denied) = (
        Some("is not granted: a grant \"tcp\" may add it"),
        Some("is a link-local or metadata address, which no plugin may reach"),
    );
    connect("10.0.0.1:5432", None);
    connect("10.0.0.2:5432", None);
    connect("[::ffff:10.0.0.2]:5432", None);
    connect("10.0.0.1:5433", not_granted);
    connect("10.0.0.3:5432", not_granted);
    connect("10.0.0.7:80", None);
    connect("10.0.0.7:5432", not_granted);
    connect("[2001:db8::7]:80", None);
    connect("[2001:db8::8]:80", not_granted);
    connect("169.254.169.254:5432", denied);
    connect("169.254.0.1:5432", denied);
    connect("[fe80::1]:5432", denied);
    connect("[::ffff:169.254.169.254]:5432", denied);
    connect("0.0.0.0:5432", denied);
}

#[test]
fn an_address_with_doubtful_tls_settings_is_refused() {
    let mut tcp = tcp(&[("plain", "10.0.0.3:5432"), ("other", "other.example.com:80")]);
    for (name, address) in [("a", "a.example.com:5432"), ("b", "b.example.com:5432")] {
        tcp.targets.push(Target::new(name, address, Some(&TcpTls::default())).unwrap());
    }
    let ips = |ends: &[u8]| ends.iter().map(|end| IpAddr::from([10, 0, 0, *end])).collect();
    let found = ResolvedAddresses([(2, ips(&[1, 2, 3])), (3, ips(&[2]))].into());
    let has_tls = |address: &str| {
        tcp.tls_client(&found, address.parse().unwrap()).ok().map(|client| client.is_some())
    };
    assert_eq!(has_tls("10.0.0.1:5432"), Some(true));
    // Two grants permit each of these addresses.
    assert_eq!(has_tls("10.0.0.2:5432"), None);
    assert_eq!(has_tls("10.0.0.3:5432"), None);
    // These addresses were permitted until a later lookup.
    assert_eq!(has_tls("10.0.0.9:5432"), None);
    assert_eq!(has_tls("10.0.0.9:80"), Some(false));
}
