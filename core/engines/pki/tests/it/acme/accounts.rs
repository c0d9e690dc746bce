//! Signed requests, accounts, external account binding, and the removal of unused accounts.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use jiff::SignedDuration;
use jose::Algorithm;
use keypair::Digest;
use logical::Operation::{Delete, List, Update};
use serde_json::{Value, json};

use super::client::{Client, Site, message};
use crate::support::{assert_refused, merged, text};

fn id_of(client: &Client) -> &str {
    client.account.as_ref().unwrap().rsplit('/').next().unwrap()
}

/// Returns the payload of a new account with a binding by a key of `new-eab`.
fn bound(client: &Client, key: &Value, (name, digest): (&str, Digest)) -> Value {
    let secret = BASE64_URL_SAFE_NO_PAD.decode(text(&key["key"])).unwrap();
    let header = json!({"alg": name, "kid": key["id"], "url": client.url("new-account")});
    let proof = message(&header, &client.jwk(), |text| digest.hmac(&secret, text).unwrap());
    json!({"externalAccountBinding": proof})
}

const HS256: (&str, Digest) = ("HS256", Digest::Sha256);

#[tokio::test]
async fn each_type_of_key_gets_a_certificate() {
    let mut site = Site::new().await;
    for name in ["RS256", "ES384", "ES512", "EdDSA"] {
        let client = Client::with(Algorithm::from_name(name).unwrap(), "acme/");
        let client = site.register(client, json!({})).await;
        site.obtain(&client, &["a.test"]).await;
    }
}

#[tokio::test]
async fn a_request_works_once_and_only_as_it_was_signed() {
    let mut site = Site::new().await;
    let (client, other) = (site.account("acme/").await, site.account("acme/").await);
    let url = client.url("orders");
    let header = json!({"url": url, "nonce": site.nonce(&client).await});
    let foreign_nonce = Site::new().await.nonce(&client).await;
    for (change, kind, part) in [
        (json!({"url": client.url("new-order")}), "unauthorized", "url"),
        (json!({"nonce": null}), "badNonce", "nonce"),
        (json!({"nonce": foreign_nonce}), "badNonce", "nonce"),
        (json!({"alg": "none"}), "badSignatureAlgorithm", "alg"),
        (json!({"alg": "HS256"}), "badSignatureAlgorithm", "alg"),
        (json!({"alg": "RS256"}), "malformed", "signature"),
        (json!({"kid": other.account}), "malformed", "signature"),
        (json!({"kid": client.url("account/..")}), "accountDoesNotExist", "no such account"),
        (json!({"jwk": client.jwk()}), "malformed", "either kid or jwk"),
        (json!({"kid": null, "jwk": {"kty": "oct"}}), "badPublicKey", "jwk"),
        (json!({"crit": ["b64"]}), "malformed", "crit"),
        (json!({"padding": "x".repeat(128 << 10)}), "malformed", "bytes"),
    ] {
        let body = client.sign(merged(header.clone(), change), &Value::Null);
        site.send(Update, &url, body).await.assert_problem(kind, part);
    }
    let body = client.sign(header, &Value::Null);
    let changed = merged(body.clone(), json!({"payload": "e30"}));
    site.send(Update, &url, changed).await.assert_problem("malformed", "signature");
    site.send(Update, &url, json!({})).await.assert_problem("malformed", "protected is required");
    site.send(Update, &url, body.clone()).await.ok();
    let replayed = site.send(Update, &url, body).await;
    replayed.assert_problem("badNonce", "reused");
    let header = json!({"url": url, "nonce": replayed.headers["Replay-Nonce"]});
    site.send(Update, &url, client.sign(header, &Value::Null)).await.ok();
}

#[tokio::test]
async fn an_account_is_found_changed_and_deactivated() {
    let mut site = Site::new().await;
    let (mut client, existing) = (Client::new("acme/"), json!({"onlyReturnExisting": true}));
    let missing = site.post(&client, "new-account", existing.clone()).await;
    missing.assert_problem("accountDoesNotExist", "does not exist");
    let wrong = site.post(&client, "new-account", json!({"contact": ["a\nb"]})).await;
    wrong.assert_problem("invalidContact", "control");
    client = site.register(client, json!({"contact": ["mailto:a@example.com"]})).await;
    let url = client.account.take().unwrap();
    for payload in [existing, json!({})] {
        let found = site.post(&client, "new-account", payload).await;
        assert_eq!((found.status, &found.headers["Location"]), (200, &url));
    }
    site.post(&client, "orders", Value::Null).await.assert_problem("malformed", "kid");
    client.account = Some(url.clone());

    assert_eq!(
        site.post(&client, &url, json!({})).await.ok()["contact"][0],
        "mailto:a@example.com"
    );
    site.post(&client, &url, json!({"contact": ["mailto:b@example.com"]})).await.ok();
    assert_eq!(site.fetch(&client, &json!(url)).await["contact"][0], "mailto:b@example.com");
    let (other, end) = (site.account("acme/").await, json!({"status": "deactivated"}));
    site.post(&other, &url, end.clone()).await.assert_problem("unauthorized", "only itself");
    assert_eq!(site.post(&client, &url, end).await.ok()["status"], "deactivated");
    site.try_order(&client, &["a.test"]).await.assert_problem("unauthorized", "deactivated");
    client.account = None;
    site.post(&client, "new-account", json!({})).await.assert_problem("unauthorized", "new key");
}

#[tokio::test]
async fn an_account_replaces_its_key() {
    let mut site = Site::new().await;
    let (mut old, mut taken) = (site.account("acme/").await, site.account("acme/").await);
    let (mut new, header) = (Client::new("acme/"), json!({"url": old.url("key-change")}));
    let change = json!({"account": old.account, "oldKey": old.jwk()});
    for wrong in [json!({"account": taken.account}), json!({"oldKey": taken.jwk()})] {
        let inner = new.sign(header.clone(), &merged(change.clone(), wrong));
        site.post(&old, "key-change", inner).await.assert_problem("malformed", "inner message");
    }
    let unproved =
        old.sign(merged(header.clone(), json!({"kid": null, "jwk": new.jwk()})), &change);
    site.post(&old, "key-change", unproved).await.assert_problem("malformed", "signature");
    let owner = taken.account.take().unwrap();
    let conflict = site.post(&old, "key-change", taken.sign(header.clone(), &change)).await;
    assert_eq!((conflict.status, &conflict.headers["Location"]), (409, &owner));

    site.post(&old, "key-change", new.sign(header, &change)).await.ok();
    site.try_order(&old, &["a.test"]).await.assert_problem("malformed", "signature");
    let existing = json!({"onlyReturnExisting": true});
    let found = site.post(&new, "new-account", existing.clone()).await;
    new.account = old.account.take();
    assert_eq!(Some(&found.headers["Location"]), new.account.as_ref());
    site.post(&old, "new-account", existing).await.assert_problem("accountDoesNotExist", "");
    site.obtain(&new, &["a.test"]).await;
}

#[tokio::test]
async fn a_binding_admits_one_account_to_one_directory() {
    let mut site = Site::new().await;
    let earlier = site.account("acme/").await;
    site.configure(json!({"eab_policy": "new-account-required"})).await;
    assert_eq!(site.get("acme/directory").await.ok()["meta"]["externalAccountRequired"], true);
    let (client, other) = (Client::new("acme/"), Client::new("acme/"));
    let refused = site.post(&client, "new-account", json!({})).await;
    refused.assert_problem("externalAccountRequired", "binding");

    let key = site.kit.write("acme/new-eab", json!({})).await.unwrap();
    let foreign = site.kit.write("issuer/root/acme/new-eab", json!({})).await.unwrap();
    assert_eq!(foreign["acme_directory"], "issuer/root/acme/directory");
    for wrong in [&foreign, &merged(foreign.clone(), json!({"id": key["id"]}))] {
        let answer = site.post(&client, "new-account", bound(&client, wrong, HS256)).await;
        answer.assert_problem("unauthorized", "binding");
    }
    let stolen = site.post(&other, "new-account", bound(&client, &key, HS256)).await;
    stolen.assert_problem("malformed", "key of the account");
    let payload = bound(&client, &key, ("HS512", Digest::Sha512));
    let client = site.register(client, payload).await;
    let again = site.post(&other, "new-account", bound(&other, &key, HS256)).await;
    again.assert_problem("unauthorized", "used");

    site.order(&earlier, &["a.test"]).await;
    site.configure(json!({"eab_policy": "always-required"})).await;
    site.try_order(&earlier, &["a.test"])
        .await
        .assert_problem("externalAccountRequired", "binding");
    site.order(&client, &["a.test"]).await;
    let shown = site.kit.read(&format!("acme/mgmt/account/keyid/{}", id_of(&client))).await;
    assert_eq!(shown.unwrap()["eab"]["eab_id"], key["id"]);
}

#[tokio::test]
async fn an_unused_binding_is_listed_without_its_key_and_can_be_deleted() {
    let mut site = Site::new().await;
    let key = site.kit.write("acme/new-eab", json!({})).await.unwrap();
    let listed = json!(site.kit.send(List, "eab", Value::Null).await.unwrap().data);
    let details = json!({"key_type": "hs", "acme_directory": "acme/directory", "created_on": key["created_on"]});
    assert_eq!(listed, json!({"keys": [key["id"]], "key_info": {text(&key["id"]): details}}));
    for warnings in [0, 1] {
        let deleted =
            site.kit.send(Delete, &format!("eab/{}", text(&key["id"])), Value::Null).await;
        assert_eq!(deleted.unwrap().warnings.body().len(), warnings);
    }
    let client = Client::new("acme/");
    let answer = site.post(&client, "new-account", bound(&client, &key, HS256)).await;
    answer.assert_problem("unauthorized", "binding");
}

#[tokio::test]
async fn an_operator_sees_and_revokes_an_account() {
    let mut site = Site::new().await;
    let client = site.account("acme/").await;
    site.obtain(&client, &["a.test"]).await;
    let listed = site.kit.send(List, "acme/mgmt/account/keyid", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!([id_of(&client)]));
    let path = format!("acme/mgmt/account/keyid/{}", id_of(&client));
    let order = site.kit.read(&path).await.unwrap()["orders"][0].take();
    assert_eq!((&order["status"], &order["identifiers"]), (&json!("valid"), &json!(["a.test"])));
    let stored = site.kit.read(&format!("cert/{}", text(&order["cert_serial_number"]))).await;
    assert!(stored.unwrap()["certificate"].is_string());

    assert_refused(&mut site.kit, &path, json!({"status": "gone"}), "valid or revoked").await;
    site.kit.write(&path, json!({"status": "revoked"})).await.unwrap();
    site.try_order(&client, &["a.test"]).await.assert_problem("unauthorized", "revoked");
    site.kit.write(&path, json!({"status": "valid"})).await.unwrap();
    site.order(&client, &["a.test"]).await;
}

/// Tidies after some days. Returns the deleted orders, and the revoked and deleted accounts.
async fn tidy_after(site: &mut Site, days: i64) -> Value {
    site.kit.now += SignedDuration::from_hours(24 * days);
    let settings = json!({"tidy_acme": true, "acme_account_safety_buffer": "240h"});
    site.kit.write("tidy", settings).await.unwrap();
    site.kit.work().await.unwrap();
    let status = site.kit.read("tidy-status").await.unwrap();
    let names = ["orders_deleted", "account_revoked", "account_deleted"];
    names.iter().map(|name| status[format!("acme_{name}_count")].clone()).collect()
}

#[tokio::test]
async fn tidy_removes_expired_orders_and_then_unused_accounts() {
    let mut site = Site::new().await;
    let active = site.account("acme/").await;
    site.obtain(&active, &["a.test"]).await;
    for _ in 0..50 {
        let idle = site.account("acme/").await;
        site.order(&idle, &["a.test"]).await;
    }
    assert_eq!(tidy_after(&mut site, 0).await, json!([0, 0, 0]));
    assert_eq!(tidy_after(&mut site, 2).await, json!([50, 0, 0]));
    assert_eq!(tidy_after(&mut site, 10).await, json!([0, 50, 0]));
    assert_eq!(tidy_after(&mut site, 11).await, json!([0, 0, 50]));
    // The certificate lasts for 32 days.
    assert_eq!(tidy_after(&mut site, 10).await, json!([1, 0, 0]));
    assert_eq!(site.post(&active, "orders", Value::Null).await.ok()["orders"], json!([]));
    assert_eq!(tidy_after(&mut site, 10).await, json!([0, 1, 0]));
    assert_eq!(tidy_after(&mut site, 11).await, json!([0, 0, 1]));
    assert!(site.kit.storage.entries().keys().all(|key| !key.starts_with("local/acme/")));
}
