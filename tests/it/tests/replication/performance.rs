//! Tests of a performance secondary over HTTP. The crate `node` tests the details.

use std::time::Instant;

use serde_json::json;
use testkit::slapd::{PASSWORD, Slapd};

use super::{
    link::PERFORMANCE,
    site::{Site, SiteSettings, Storage},
};
use crate::advisories::{RawReply, raw};

const SECRET: &str = "/v1/kv/data/a HTTP/1.1";

/// Reads the secret with an index, or writes it if `value` is not empty.
async fn send(site: &Site, index: &str, value: &str) -> RawReply {
    let (method, body) = match value {
        "" => ("GET", String::new()),
        value => ("PUT", json!({"data": {"k": value}}).to_string()),
    };
    let token = &site.token;
    let head = format!("{method} {SECRET}\r\nX-Vault-Token: {token}\r\nX-Vault-Index: {index}");
    raw(&site[0].server, &head, &body).await
}

/// Repeats a request while it gets a status with which clients retry.
async fn retried(site: &Site, index: &str, value: &str) -> RawReply {
    let start = Instant::now();
    loop {
        let reply = send(site, index, value).await;
        if ![412, 503].contains(&reply.status) {
            assert_eq!(reply.status, 200, "{reply:?}");
            return reply;
        }
        site.pause(start, &reply.text).await;
    }
}

fn index_of(reply: &RawReply) -> &str {
    reply.text.lines().find_map(|line| line.strip_prefix("x-vault-index: ")).unwrap()
}

/// Checks the codes and lines of errors that only the active node of the primary can find.
async fn check_error_codes(site: &Site, number: usize) {
    for (path, body, header) in [
        ("kv/data/a", r#"{"data": {"k": "v"}, "options": {"cas": 99}}"#, "code: cas_mismatch"),
        ("sys/mounts/a", r#"{"type": "unsupported path"}"#, "code: other"),
        ("sys/policies/acl/a", r#"{"policy": "\n\nunknown = 1"}"#, "line: 3"),
    ] {
        let head = format!("PUT /v1/{path} HTTP/1.1\r\nX-Vault-Token: {}", site.token);
        let reply = raw(&site[number].server, &head, body).await;
        let header = format!("x-strongroom-error-{header}\r\n");
        assert_eq!(reply.text.matches(&header).count(), 1, "{} {number}: {reply:?}", site.name);
    }
}

/// Checks that wrapping hides the warning in the header, whichever node receives the request.
async fn check_wrapped_warning(site: &Site, number: usize) {
    // The grant lacks `data/`, which causes a warning in a header.
    let rules = r#"path "kv/a" { capabilities = ["read"] }"#;
    // The warning about the name `rules` gives the response a body, which can be wrapped.
    let body = json!({ "rules": rules }).to_string();

    for (wrapping, warns) in [("", true), ("\r\nX-Vault-Wrap-TTL: 60", false)] {
        let head =
            format!("PUT /v1/sys/policy/w HTTP/1.1\r\nX-Vault-Token: {}{wrapping}", site.token);
        let reply = raw(&site[number].server, &head, &body).await;
        let has_warning = reply.text.contains("x-strongroom-warning: ");
        assert_eq!((reply.status, has_warning), (200, warns), "{} {number}: {reply:?}", site.name);
    }
}

#[tokio::test]
async fn standbys_and_secondaries_say_that_a_revocation_has_found_nothing() {
    let west = SiteSettings { nodes: 2, ..SiteSettings::new("west", Storage::Raft) };
    let (west, mut south) = tokio::join!(west.start(), Site::start("south", Storage::File));
    west.write("sys/auth/approle", json!({"type": "approle"})).await;
    west.write("auth/approle/role/a", json!({})).await;
    south.join(PERFORMANCE, &west).await;
    west.write("sys/auth/staff", json!({"type": "userpass"})).await;
    retried(&south, "", "ready").await;
    for (from, to, asks) in [("auth/staff", "auth/new", true), ("kv", "new", false)] {
        let reply = west.write("sys/policies/mount-change", json!({"from": from, "to": to})).await;
        assert_eq!(reply.data().unwrap()["needs_confirmation"], asks, "{}", reply.text);
        assert_eq!(reply.text.contains("on the other clusters"), asks);
    }
    for (site, number) in [(&west, 0), (&west, 1), (&south, 0)] {
        check_wrapped_warning(site, number).await;
    }
    for (site, number) in [(&west, 0), (&west, 1), (&south, 0)] {
        check_error_codes(site, number).await;
    }
    // The first write creates the user, and the others reset its password.
    for (site, password, count) in [(&west, "a", 0), (&west, "b", 1), (&south, "c", 1)] {
        let head = format!("PUT /v1/auth/staff/users/a HTTP/1.1\r\nX-Vault-Token: {}", site.token);
        let reply = raw(&site[0].server, &head, &json!({ "password": password }).to_string()).await;
        assert_eq!(reply.text.matches("are revoked").count(), count, "{reply:?}");
    }
    for (site, number) in [(&west, 0), (&west, 1), (&south, 0)] {
        for (line, body) in [
            ("PUT /v1/auth/approle/role/a/secret-id/destroy", r#"{"secret_id": "a"}"#),
            ("PUT /v1/auth/token/revoke", r#"{"token": "a"}"#),
            ("PUT /v1/auth/token/revoke-orphan", r#"{"token": "a"}"#),
            ("PUT /v1/sys/leases/revoke", r#"{"lease_id": "a\n"}"#),
            ("PUT /v1/sys/leases/revoke-prefix/a", "{}"),
            ("PUT /v1/sys/leases/revoke-force/a", "{}"),
            ("DELETE /v1/sys/auth/a", ""),
            ("DELETE /v1/sys/policies/acl/missing", ""),
        ] {
            let head = format!("{line} HTTP/1.1\r\nX-Vault-Token: {}", site.token);
            let reply = raw(&site[number].server, &head, body).await;
            let warns = reply.text.contains("x-strongroom-warning: No ");
            assert!(reply.status == 204 && warns, "{} {number} {line}: {reply:?}", site.name);
            let names_others = reply.text.contains("repeat this revocation on each cluster");
            assert_eq!(names_others, line.contains("/revoke"), "{line}: {reply:?}");
        }
    }
    for (site, path, text, count) in [
        (&south, "auth/approle/role/a", "nothing was deleted", 0),
        (&south, "auth/approle/role/a", "nothing was deleted", 1),
        (&south, "sys/auth/approle", "leases of any secondary", 1),
        (&west, "sys/mounts/kv", "leases of any secondary", 1),
    ] {
        let head = format!("DELETE /v1/{path} HTTP/1.1\r\nX-Vault-Token: {}", site.token);
        let reply = raw(&site[0].server, &head, "").await;
        assert_eq!((reply.status, reply.text.matches(text).count()), (204, count), "{reply:?}");
    }
}

#[tokio::test]
async fn each_cluster_revokes_its_own_tokens_of_an_entity() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    let password = json!({"password": "a"});
    west.write("sys/auth/staff", json!({"type": "userpass"})).await;
    west.write("auth/staff/users/a", password.clone()).await;
    let first = west.write("auth/staff/login/a", password.clone()).await;
    south.join(PERFORMANCE, &west).await;
    retried(&south, "", "ready").await;
    let second = south.write("auth/staff/login/a", password).await;
    west.link().await.down();

    for (site, login) in [(&south, second), (&west, first)] {
        let auth = login.member("auth").unwrap();
        let body = json!({"entity": auth["entity_id"]});
        let reply = site.write("auth/token/revoke-entity", body.clone()).await;
        assert_eq!(reply.data().unwrap()["tokens"][0]["accessor"], auth["accessor"]);

        let repeated = site.write("auth/token/revoke-entity", body).await;
        assert_eq!(repeated.data().unwrap()["tokens"], json!([]));
    }
}

#[tokio::test]
async fn an_index_lets_a_client_read_its_write_on_a_secondary() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    south.join(PERFORMANCE, &west).await;
    let forwarded = retried(&south, "", "first").await;
    assert!(retried(&south, index_of(&forwarded), "").await.text.contains("first"));

    west.link().await.down();
    south.until(PERFORMANCE, "lose its primary", |it| it["connection_state"] != "ready").await;
    let written = retried(&west, "", "second").await;
    assert_eq!(send(&south, index_of(&written), "").await.status, 412);
    assert!(retried(&south, "", "").await.text.contains("first"));
    let refused = send(&south, "", "third").await;
    assert!(refused.status == 503 && refused.text.contains("nothing was changed"), "{refused:?}");

    west.link().await.pass();
    assert!(retried(&south, index_of(&written), "").await.text.contains("second"));
}

#[tokio::test]
async fn an_ldap_login_on_a_secondary_binds_its_name_on_the_primary() {
    let slapd = Slapd::start();
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    west.write("sys/auth/ldap", json!({"type": "ldap"})).await;
    west.write("auth/ldap/config", slapd.config()).await;
    south.join(PERFORMANCE, &west).await;
    let body = json!({ "password": PASSWORD }).to_string();
    let logs_in = async || {
        raw(&south[0].server, "PUT /v1/auth/ldap/login/ada HTTP/1.1", &body).await.status == 200
    };

    testkit::poll::until("Ada logs in", logs_in).await;
    let head = format!("/v1/auth/ldap/bindings/ada HTTP/1.1\r\nX-Vault-Token: {}", west.token);
    let bound = raw(&west[0].server, &format!("GET {head}"), "").await;
    assert!(bound.text.contains("entryUUID:"), "{bound:?}");

    // As after an upgrade, she has an entity but no binding.
    assert_eq!(raw(&west[0].server, &format!("DELETE {head}"), "").await.status, 204);
    retried(&south, index_of(&retried(&west, "", "later").await), "").await;
    west.link().await.down();
    south.until(PERFORMANCE, "lose its primary", |it| it["connection_state"] != "ready").await;
    assert!(logs_in().await);
}
