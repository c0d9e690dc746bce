//! Tests of revocation in `pki` on a real server: concurrent requests, OCSP over HTTP, and restarts.

use client::{ApiRequest, Client};
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::authority::Authority;

use crate::support::{RAFT, TestServer};

async fn post(root: &Client, path: &str, body: Value) -> Value {
    let reply = root.send(&ApiRequest::post(path, body)).await.unwrap();
    assert!(reply.status.is_success(), "{path}: {}", reply.text);
    reply.data().cloned().unwrap_or_default()
}

async fn read(client: &Client, path: &str) -> Value {
    client.read(path).await.unwrap().unwrap().data().cloned().unwrap()
}

/// Mounts the engine with the role `any`, and returns a folder with the file `root.pem`.
async fn prepare(root: &Client) -> Authority {
    post(root, "sys/mounts/pki", json!({"type": "pki"})).await;
    let name = json!({"common_name": "Root", "key_type": "ec"});
    let generated = post(root, "pki/root/generate/internal", name).await;
    let role = json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h"});
    post(root, "pki/roles/any", role).await;
    let folder = Authority::default();
    std::fs::write(folder.path("root.pem"), generated["certificate"].as_str().unwrap()).unwrap();
    folder
}

async fn issue(root: &Client) -> String {
    let issued = post(root, "pki/issue/any", json!({"common_name": "web.test"})).await;
    issued["serial_number"].as_str().unwrap().replace(':', "").to_uppercase()
}

async fn crl(client: &Client) -> String {
    read(client, "pki/issuer/default/crl").await["crl"].as_str().unwrap().to_owned()
}

/// Returns the serial numbers on a CRL, sorted.
fn listed(folder: &Authority, crl: &str) -> Vec<String> {
    std::fs::write(folder.path("crl.pem"), crl).unwrap();
    let shown = String::from_utf8(folder.openssl("crl -in crl.pem -noout -text", &[])).unwrap();
    let serials = shown.lines().filter_map(|line| line.trim().strip_prefix("Serial Number: "));
    serials.map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_revocations_are_on_the_next_crl_and_survive_a_crash() {
    let (mut server, root, keys) = TestServer::unsealed(RAFT).await;
    let folder = prepare(&root).await;
    let mut serials = join_all((0..24).map(|_| issue(&root))).await;
    serials.sort();
    let revoke_and_read = async |serial: &String| {
        post(&root, "pki/revoke", json!({"serial_number": serial})).await;
        crl(&root).await
    };
    let crls = join_all(serials.iter().map(revoke_and_read)).await;
    for (serial, crl) in serials.iter().zip(&crls) {
        assert!(listed(&folder, crl).contains(serial));
    }

    // With this pause, the operation takes a second, so the crash usually interrupts it.
    post(&root, "pki/tidy", json!({"tidy_revoked_certs": true, "pause_duration": "40ms"})).await;
    server.kill_and_restart().await;
    server.unseal(&keys).await;
    let (root, anybody) = (server.client(Some(&keys.root_token)), server.client(None));
    let is_finished =
        async |_: &Client| read(&root, "pki/tidy-status").await["state"] == "Finished";
    server.until("finish the tidy operation", is_finished).await;
    assert_eq!(listed(&folder, &crl(&anybody).await), serials);
}

#[tokio::test(flavor = "multi_thread")]
async fn anybody_can_ask_for_a_status_but_not_change_one() {
    let (server, root) = TestServer::dev().await;
    let folder = prepare(&root).await;
    let serial = issue(&root).await;
    let status = || {
        let url = format!("{}/v1/pki/ocsp", server.url());
        let line = "ocsp -issuer root.pem -CAfile root.pem -no_proxy 127.0.0.1 -serial";
        String::from_utf8(folder.openssl(line, &[&format!("0x{serial}"), "-url", &url])).unwrap()
    };
    let (anybody, target) = (server.client(None), json!({"serial_number": serial}));
    for path in ["revoke", "revoke-with-key", "issuer/default/revoke", "tidy", "config/crl"] {
        let error = anybody.write(&format!("pki/{path}"), &target).await.unwrap_err();
        assert_eq!(error.status().unwrap(), 403, "{path}");
    }
    for path in ["pki/crl/rotate", "pki/crl/rotate-delta"] {
        assert_eq!(anybody.read(path).await.unwrap_err().status().unwrap(), 403, "{path}");
    }
    assert!(status().contains(": good"));
    post(&root, "pki/revoke", target).await;
    assert!(status().contains(": revoked"));
}
