//! TLS, several servers, and servers that fail.

use std::net::TcpListener;

use sdk::Code;
use serde_json::json;
use testkit::{authority::Authority, slapd::Slapd};

use crate::{
    scripted::{Scripted, ber},
    support::{assert_fails, login, mount},
};

#[tokio::test]
async fn servers_are_verified_with_starttls_and_ldaps() {
    let slapd = Slapd::start_with("security tls=1");
    let saved = format!("\u{feff}{}", slapd.authority.pem(&["root"]).replace('\n', "\r\n"));
    assert_fails(login(&mut mount(slapd.config(), json!({})).await, "ada").await, "check starttls");
    // In the last way, only the certificate asks for StartTLS.
    for way in [json!({"starttls": true}), json!({"url": slapd.tls_url()}), json!({})] {
        let mut kit = mount(slapd.config(), way).await;
        for (change, failure) in [
            (json!({"certificate": Authority::default().pem(&["root"])}), Some("cannot connect")),
            (json!({"insecure_tls": true}), None),
            (json!({"insecure_tls": false, "certificate": saved}), None),
            (json!({"tls_min_version": "tls13", "tls_max_version": "tls13"}), None),
        ] {
            kit.write("config", change).await.unwrap();
            match (login(&mut kit, "ada").await, failure) {
                (result, Some(text)) => assert_fails(result, text),
                (result, None) => drop(result.unwrap()),
            }
        }
    }
    let by_name =
        json!({"url": slapd.tls_url().replace("127.0.0.1", "localhost"), "certificate": saved});
    assert_fails(login(&mut mount(slapd.config(), by_name).await, "ada").await, "cannot connect");
}

#[tokio::test]
async fn the_mount_presents_its_client_certificate() {
    let slapd = Slapd::start_with("TLSVerifyClient demand");
    let ca = &slapd.authority;
    ca.issue("client", "root", "/CN=client", &["extendedKeyUsage=clientAuth"]);
    let secured = json!({"url": slapd.tls_url(), "certificate": ca.pem(&["root"])});
    let mut kit = mount(slapd.config(), secured).await;
    assert_eq!(login(&mut kit, "ada").await.unwrap_err().code, Code::Upstream);
    let identity =
        json!({"client_tls_cert": ca.pem(&["client"]), "client_tls_key": ca.read("client.key")});
    kit.write("config", identity).await.unwrap();
    login(&mut kit, "ada").await.unwrap();
    assert!(!kit.read("config").await.unwrap().to_string().contains("PRIVATE"));
}

#[tokio::test]
async fn the_next_url_is_tried_and_a_silent_server_is_given_up() {
    let slapd = Slapd::start();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = listener.local_addr().unwrap();
    let closing = Scripted::start(|_| None).await;
    let urls = format!("{}, {}", closing.url.replace("ldap:", "ldaps:"), slapd.url());
    let trusted = json!({"url": urls, "insecure_tls": true});
    login(&mut mount(slapd.config(), trusted).await, "ada").await.unwrap();
    for (more, text) in [
        (
            json!({"url": format!("ldap://{silent}"), "request_timeout": 1}),
            "a bind got no answer within 1s",
        ),
        (
            json!({"url": format!("ldaps://{silent}"), "connection_timeout": 1}),
            "no answer within 1s",
        ),
    ] {
        let mut kit = mount(slapd.config(), more).await;
        assert_fails(login(&mut kit, "ada").await, text);
        assert_eq!(kit.storage.keys(), ["config"], "an outage is no failed login");
    }
}

#[tokio::test]
async fn no_password_is_sent_if_starttls_is_refused() {
    let server = Scripted::start(|_| Some(vec![crate::scripted::done(0x78, 2)])).await;
    let ca = Authority::default();
    ca.issue("client", "root", "/CN=client", &[]);
    for way in [
        json!({"starttls": true}),
        json!({"starttls": false, "certificate": ca.pem(&["root"])}),
        json!({"client_tls_cert": ca.pem(&["client"]), "client_tls_key": ca.read("client.key")}),
    ] {
        let mut kit = mount(json!({"url": server.url, "userdn": "dc=test"}), way).await;
        server.take_requests();
        assert_fails(login(&mut kit, "ada").await, "StartTLS failed");
        assert_eq!(server.take_requests().len(), 1);
    }
}

#[tokio::test]
async fn a_malformed_reply_fails_only_its_login() {
    // The header of each level has 6 bytes. Without a limit, the parser would overflow its stack.
    let header = |level: u32| [[0x30, 0x84].as_slice(), &(level * 6).to_be_bytes()].concat();
    let nested: Vec<u8> = (0..100_000).rev().flat_map(header).collect();
    for reply in [ber(0x61, &[]), Vec::new(), nested, ber(0x61, &[&vec![0; 2 << 20]])] {
        let server = Scripted::start(move |_| Some(vec![reply.clone()])).await;
        let mut kit = mount(json!({"url": server.url, "userdn": "dc=test"}), json!({})).await;
        assert_eq!(login(&mut kit, "ada").await.unwrap_err().code, Code::Upstream);
    }
}
