//! Tests that the stored mounts, leases, logins and catalog of external plugins stay usable.

use serde_json::json;

use super::{fixture::Fixture, releases::SETTINGS};
use crate::{
    external::{databases::Files, probes, seals::local_plugin},
    support::TestServer,
};

#[tokio::test]
async fn the_mounts_of_external_plugins_open() {
    let fixture = Fixture::new("db8ce4cc/plugins.tar.gz");
    let stanzas = probes("api_registration = true");
    let config =
        format!("{SETTINGS}plugin_directory = \"{{folder}}\"\n{}{stanzas}", fixture.file_stanza());
    let server = TestServer::with_config(&config).await;
    for key in fixture.texts("keys") {
        server.client(None).unseal(key).await.unwrap();
    }
    server.active().await;
    let root = server.client(Some(fixture.token("root")));
    let catalog = root.read("sys/plugins/catalog").await.unwrap().unwrap();
    assert!(catalog.text.contains(r#""version":"v1.0.0""#), "{}", catalog.text);

    root.write("sys/leases/revoke-prefix/probe", &json!({})).await.unwrap();
    let is_revoked = async |_: &_| {
        root.read("probe/keys/revoked/1").await.unwrap().is_some_and(|it| it.text.contains("user1"))
    };
    server.until("revoke the lease", is_revoked).await;
    let user = server.client(Some(fixture.token("login")));
    user.write("auth/token/renew-self", &json!({})).await.unwrap();
    root.write("auth/probe/keys/blocked/lasting", &json!({"value": "1"})).await.unwrap();
    let refusal = user.write("auth/token/renew-self", &json!({})).await.unwrap_err();
    assert!(refusal.to_string().contains("blocked"), "{refusal}");
}

#[tokio::test]
async fn the_seals_and_the_connection_of_external_plugins_open() {
    let (fixture, files) = (Fixture::new("5495fb54/programs.tar.gz"), Files::new());
    let stanzas =
        format!("{}{}{}", fixture.file_stanza(), local_plugin("envelope"), files.stanza(""));
    // The record of the second seal is an envelope of the server around one of the plugin.
    let server =
        TestServer::with_config(&format!("{SETTINGS}{stanzas}{}", fixture.texts("seals")[1])).await;
    server.logged("the data format is now 2, because a connection").await;
    server.active().await;
    let root = server.client(Some(fixture.token("root")));
    std::fs::write(files.path().join(fixture.token("user")), "").unwrap();
    root.write("db/config/main", &json!({"folder": files.path()})).await.unwrap();
    root.write("sys/leases/revoke-prefix/db", &json!({"sync": true})).await.unwrap();
    assert_eq!(files.read(fixture.token("user")), None);
}
