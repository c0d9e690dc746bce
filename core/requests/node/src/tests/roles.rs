//! Tests of the roles in replication, with clusters in one process.

use logical::{Code, Result};
use replication::Kind::Dr;
use serde_json::{Value, json};

use crate::tests::site::{Site, until};

mod crashes;
mod dr_secondary;
mod endpoints;
mod limits;
mod moving;
mod readiness;
mod superseded;
mod switch;

/// A key that only a full copy deletes, because no commit has written it.
const STRAY: &str = "sys/policy/stray";

/// Starts the primary `west` with a secret, and its DR secondary `east`.
async fn pair() -> (Site, Site) {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    west.write("kv/a", json!({"k": "first"})).await;
    east.join(Dr, &west).await;
    (west, east)
}

/// Returns the field `k` of a secret, or null if the secret does not exist.
async fn secret(site: &Site, path: &str) -> Value {
    site.get(path, "").await.unwrap()["k"].clone()
}

/// Returns an orphan batch token that may do what a policy says.
async fn batch_token(site: &Site, name: &str, policy: &str) -> String {
    site.write(&format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
    site.token(json!({"type": "batch", "no_parent": true, "policies": [name]})).await
}

async fn add_stray(site: &Site) {
    site.active().barrier.put(STRAY, "{}").await.unwrap();
}

async fn has_stray(site: &Site) -> bool {
    site.active().barrier.get(STRAY).await.unwrap().is_some()
}

/// Waits until a list of the status, `problems` or `warnings`, contains a text.
async fn until_reported(site: &Site, kind: replication::Kind, list: &str, text: &str) {
    until(text, async || site.status(kind).await[list].to_string().contains(text)).await;
}

#[track_caller]
fn assert_refused(result: Result<Value>, code: Code, text: &str) {
    let error = result.unwrap_err();
    assert!(error.code == code && error.public.contains(text), "{error:?}");
}
