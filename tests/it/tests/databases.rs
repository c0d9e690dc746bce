//! Tests of a server on PostgreSQL, MySQL and etcd as people run them.

use testkit::mysql::{PASSWORD, USER};

use crate::{
    cluster::store::{Store, StoreKind},
    support::{TestServer, free_address},
};

#[tokio::test(flavor = "multi_thread")]
async fn the_variables_of_libpq_reach_the_storage() {
    let store = Store::start(StoreKind::Postgresql).await;
    let stanza = store.stanza("storage");
    let variables = vec![("PGSSLMODE", "require".to_owned())];
    let protected = TestServer::launch_at(free_address(), &stanza, "", variables);
    protected.logged("does not support TLS").await;

    let stanza = stanza.replace("postgres@", "").replace("/postgres\"", "\"");
    let variables = ["PGUSER", "PGDATABASE"].map(|name| (name, "postgres".to_owned()));
    TestServer::launch_at(free_address(), &stanza, "", variables.into()).ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_variables_of_vault_replace_the_login_to_mysql() {
    let store = Store::start(StoreKind::Mysql).await;
    let stanza = store.stanza("storage").replace(USER, "wrong").replace(PASSWORD, "wrong");
    let variables = [("VAULT_MYSQL_USERNAME", USER), ("VAULT_MYSQL_PASSWORD", PASSWORD)];
    let variables = variables.map(|(name, value)| (name, value.to_owned()));
    TestServer::launch_at(free_address(), &stanza, "", variables.into()).ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_etcd_stanza_with_an_unknown_key_stops_the_start() {
    let store = Store::start(StoreKind::Etcd).await;
    let stanza = store.stanza("storage").replace("ha_enabled", "api = \"v3\"\n ha_enabled");
    let mut server = TestServer::launch_at(free_address(), &stanza, "", Vec::new());
    assert!(!server.ended().success());
    assert!(server.log().contains("or write \"etcd_api\""), "{}", server.log());
}
