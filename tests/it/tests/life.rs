//! Tests of a server with persistent data: unseal, restart, reload, seal, expiry of tokens.

mod auto_seal;
pub(crate) mod certificate;
mod expected_states;
mod expiry;
mod key_vault;
mod plugins;
mod record_locks;
mod reload;
mod replaced_libraries;
mod restart;
mod seals;
mod stanza_comparison;
mod storage_reload;

use client::{Client, InitResult, Reply};
use serde_json::Value;
use testkit::postgresql;

use crate::support::{TestServer, create_token, free_address, mount_kv};

/// Enters unseal keys. The last one must unseal the server.
async fn unseal(server: &TestServer, keys: &[String]) {
    let client = server.client(None);
    for (number, key) in keys.iter().enumerate() {
        let status = client.unseal(key).await.unwrap();
        let is_last = number + 1 == keys.len();
        assert_eq!(status.sealed, !is_last, "after key {}", number + 1);
        assert_eq!(status.progress, if is_last { 0 } else { number as u64 + 1 });
    }
    server.active().await;
}

/// Stops the server, starts it again and unseals it.
async fn restart(server: &mut TestServer, keys: &InitResult) {
    server.restart().await;
    server.unseal(keys).await;
}

/// Returns the data at an API path, which must exist.
async fn data(client: &Client, path: &str) -> Value {
    let reply = client.read(path).await.unwrap_or_else(|error| panic!("{path}: {error}"));
    let reply: Reply = reply.unwrap_or_else(|| panic!("{path} is lost"));
    reply.data().cloned().unwrap_or_else(|| panic!("{path}: {}", reply.text))
}

/// Reads an API path and returns the status.
async fn status(client: &Client, path: &str) -> u16 {
    client.send(&client::ApiRequest::get(path)).await.unwrap().status.as_u16()
}

#[tokio::test]
async fn an_empty_postgresql_stanza_uses_the_variables_of_libpq() {
    let database = postgresql::Server::start().unwrap();
    let variables = vec![
        ("PGHOST", "127.0.0.1".to_owned()),
        ("PGPORT", database.address().replace("127.0.0.1:", "")),
        ("PGUSER", postgresql::USER.to_owned()),
        ("PGPASSWORD", postgresql::PASSWORD.to_owned()),
    ];
    let server =
        TestServer::launch_at(free_address(), "storage \"postgresql\" {}\n", "", variables);
    server.ready().await;
    assert!(database.sql("SELECT 1 FROM openbao_kv_store").is_ok(), "{}", server.log());
}
