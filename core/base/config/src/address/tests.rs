//! Tests of listener addresses and node URLs in the configuration.

use proptest::prelude::{ProptestConfig, any, proptest};

use super::{Address, api_addr, cluster_addr, local_url, same_host};

#[test]
fn listener_addresses_are_parsed() {
    let good = |text: &str, host: &str, port: u16| {
        let address = Address::parse(text).unwrap();
        assert_eq!((address.host.as_str(), address.port), (host, port));
        assert_eq!(address.to_string(), text);
    };
    good("127.0.0.1:8200", "127.0.0.1", 8200);
    good("[::1]:8200", "::1", 8200);
    good("localhost:0", "localhost", 0);
    good("[fe80::1%eth0]:1", "fe80::1%eth0", 1);
    good(":8200", "", 8200);
    let bad = |text: &str, want: &str| {
        let error = Address::parse(text).unwrap_err();
        assert_eq!(error, format!("{want}; write host:port like 127.0.0.1:8200, not \"{text}\""));
    };
    bad("127.0.0.1", "the port is missing");
    bad("a:65536", "the port must be a number up to 65535");
    bad("::1:8200", "an IPv6 address needs brackets");
    bad("[x]:1", "the text in brackets is not an IPv6 address");
    bad("[::1:1", "the text in brackets is not an IPv6 address");
    bad("a/b:1", "the host is not a valid name");
    bad("{{ GetPrivateIP }}:8200", "templates are not supported here");
}

#[test]
fn only_all_interfaces_fall_back_to_ipv4() {
    for (text, with_ipv6, without) in [
        (":1", "[::]:1", "0.0.0.0:1"),
        ("[::]:1", "[::]:1", "0.0.0.0:1"),
        ("[::1]:1", "[::1]:1", "[::1]:1"),
        ("[127.0.0.1]:1", "127.0.0.1:1", "127.0.0.1:1"),
    ] {
        let address = Address::parse(text).unwrap();
        assert_eq!(address.resolve_with(|| true).unwrap()[0].to_string(), with_ipv6);
        assert_eq!(address.resolve_with(|| false).unwrap()[0].to_string(), without);
    }
}

#[test]
fn next_port_is_one_higher() {
    let check = |text: &str, want: Option<&str>| {
        let next = Address::parse(text).unwrap().next_port().map(|next| next.to_string());
        assert_eq!(next.as_deref(), want);
    };
    check("a:8200", Some("a:8201"));
    check("a:0", Some("a:0"));
    check("a:65535", None);
}

#[test]
fn node_urls_are_normalized() {
    let api = |text: &str, want: &str| assert_eq!(api_addr(text).as_deref(), Ok(want));
    api("https://vault.example.com:8200", "https://vault.example.com:8200");
    api("http://[::1]:8200/", "http://[::1]:8200");
    api("https://vault.example.com", "https://vault.example.com");
    let cluster = |text: &str, want: &str| assert_eq!(cluster_addr(text).as_deref(), Ok(want));
    cluster("https://a:8201", "https://a:8201");
    cluster("http://a:8201", "https://a:8201");
    cluster("https://a", "https://a:8201");
    cluster("https://[::1]", "https://[::1]:8201");
    cluster("a:8201", "https://a:8201");
    cluster("[::1]", "https://[::1]:8201");
    let bad = |text: &str, want: &str| {
        assert!(api_addr(text).unwrap_err().starts_with(want), "{text}");
    };
    bad("a:8200", "the https:// is missing");
    bad("ftp://a", "it must begin with https:// or http://");
    bad("https://", "the host is missing");
    bad("https://:8200", "the host is missing");
    bad("https://a/b", "only a host and a port may follow");
    bad("https://user@a", "only a host and a port may follow");
    bad("https://a:x", "the port must be a number up to 65535");
}

#[test]
fn urls_are_derived_from_others() {
    let check = |api: &str, want: &str| {
        assert_eq!(same_host(api, "https", 8201).as_deref(), Some(want));
    };
    check("http://a:8200", "https://a:8201");
    check("https://a", "https://a:8201");
    check("https://[::1]:8200", "https://[::1]:8201");
    let check = |address: &str, want: &str| {
        assert_eq!(local_url(&Address::parse(address).unwrap(), "http"), want);
    };
    check("10.0.0.1:8200", "http://10.0.0.1:8200");
    check("[fd00::1]:8200", "http://[fd00::1]:8200");
    check("0.0.0.0:8200", "http://127.0.0.1:8200");
    check("[::]:8200", "http://127.0.0.1:8200");
    check(":8200", "http://127.0.0.1:8200");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn never_panics(text in any::<String>(), near in "[0-9a:./\\[\\]{}]{0,20}") {
        for text in [text, near] {
            let _ = (Address::parse(&text), api_addr(&text), cluster_addr(&text));
        }
    }
}
