//! Tests of the server with invalid input, wrong keys, damaged files, full disks and invalid
//! settings.

#[cfg(target_os = "linux")]
mod crowds;
mod disk;
mod keys;
#[cfg(target_os = "linux")]
mod memory;
pub(crate) mod mount;
#[cfg(target_os = "linux")]
mod output;
mod raft;
mod requests;
mod reserve;
mod start;
mod store;
#[cfg(target_os = "linux")]
mod sync;
pub(crate) mod tree;

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use crate::support::mount_kv;

/// Reads an API path. Returns the status and the data.
async fn read(client: &Client, path: &str) -> (u16, Value) {
    let reply = client.send(&ApiRequest::get(path)).await.unwrap();
    (reply.status.as_u16(), reply.data().cloned().unwrap_or_default())
}

/// Writes to an API path. Returns the status.
async fn write(client: &Client, path: &str, body: Value) -> u16 {
    client.send(&ApiRequest::put(path, body)).await.unwrap().status.as_u16()
}

/// Checks that a secret exists and that its field `n` has this value.
async fn assert_value(client: &Client, path: &str, n: &str) {
    assert_eq!(read(client, path).await, (200, json!({ "n": n })), "{path}");
}
