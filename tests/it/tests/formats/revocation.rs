//! Stored times of logins, renewals and moves, a compressed secret and a wrapped raw response.

use std::fs;

use serde_json::{Value, json};

use super::{fixture::Fixture, releases::SETTINGS};
use crate::{
    import::harness::Api,
    oidc_provider::{App, claims},
    support::TestServer,
};

#[tokio::test]
async fn token_times_a_compressed_secret_and_a_raw_response_open() {
    let fixture = Fixture::new("f2be8d6d/revocation.tar.gz");
    let reserve_bytes = || fs::metadata(fixture.path("data/_/reserve")).unwrap().len();
    assert_eq!(reserve_bytes(), 1 << 20);
    let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
    fixture.unseal(&server).await;
    let root = Api::of(server.client(None)).with_token(fixture.token("root"));

    // These batch tokens are from before and after the moves of their auth method.
    for (name, status) in [("before", 403_u16), ("after", 200)] {
        let holder = root.with_token(fixture.token(name));
        let lookup = holder.call("GET auth/token/lookup-self", Value::Null).await;
        assert_eq!(lookup.status, status, "{name}");
    }

    let child = root.with_token(fixture.token("child"));
    let app = App::create(&root, json!({})).await;
    let code = app.code(&child, json!({"max_age": 3_000_000_000_u64})).await;
    let issued = app.redeem(&root, &code, json!({})).await;
    assert_eq!(claims(&issued)["auth_time"], fixture.facts["login_time"]);
    let renewed = child.call("POST auth/token/renew-self", json!({})).await;
    assert_eq!(renewed.member("auth").unwrap()["lease_duration"], 700_000_u64 * 3600);

    let courier = root.with_token(fixture.token("wrapped"));
    let raw = courier.call("POST sys/wrapping/unwrap", json!({})).await.text;
    assert!(raw.contains("sys/in-flight-req") && !raw.contains("http_raw_body"), "{raw}");

    let secret = root.read("kv/data/large").await;
    assert_eq!(secret["data"]["k"].as_str().map(str::len), Some(1_040_000));
    assert_eq!(root.write("kv/data/large", json!({"data": {"k": "third"}})).await["version"], 3);
    assert_eq!(reserve_bytes(), 1 << 20);
}
