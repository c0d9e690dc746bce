//! Generates the table that shows where the server serves each endpoint, and to whom.

use std::collections::BTreeSet;

use client::ApiRequest;
use serde_json::Value;
use testkit::manual::check_generated;

use super::{DOCUMENT, fetch, members, mount_engines, reference::methods_of};
use crate::support::{INMEM, TestServer};

const START: &str = "# Endpoint availability

This table shows which nodes and namespaces serve each endpoint, and whether it requires a token. An empty cell means no.

| column | meaning |
|---|---|
| token | The authentication required. With `listener`, a token is required unless the listener's `disable_unauthed_*` setting is false. |
| standby | The methods that a standby can serve locally. It forwards the others to the active node. |
| namespaces | Whether the endpoint is available outside the root namespace. |
| DR | Whether a disaster recovery (DR) secondary serves the endpoint. |
| other flags | Additional properties, described in `core/base/logical/src/flag.rs`. |

Each mount is shown at a path named after its type, except `secret` (KV version 2) and `kv` (version 1).

| path | methods | token | standby | namespaces | DR | other flags |
|---|---|---|---|---|---|---|
";

fn row(path: &str, item: &Value) -> String {
    let (mut methods, mut on_standbys, mut flags) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (method, operation) in members(item).filter(|(_, it)| it["responses"].is_object()) {
        flags.extend(operation["x-flags"].as_array().unwrap().iter().filter_map(Value::as_str));
        methods.extend(methods_of(path, method, operation));
        if flags.remove("OnStandbys") || flags.contains("OnEveryNode") {
            on_standbys.extend(methods_of(path, method, operation));
        }
    }
    let is_public = flags.contains("OnEveryNode");
    let token = match (item["x-vault-sudo"] == true, item["x-vault-unauthenticated"] == true) {
        (true, _) => "sudo",
        (_, true) if flags.contains("Rekey") || flags.contains("GenerateRoot") => "listener",
        (_, true) => "**none**",
        _ => "token",
    };
    let namespaces = match flags.remove("InNamespaces") || !path.starts_with("/sys/") {
        true => "yes",
        false if is_public && item["get"].is_object() => "reads",
        false => "",
    };
    let dr = if flags.remove("OnDrSecondaries") || is_public { "yes" } else { "" };
    let (methods, standby) = (methods.join(" "), on_standbys.join(" "));
    let others = Vec::from_iter(flags).join(", ");
    format!("| `{path}` | {methods} | {token} | {standby} | {namespaces} | {dr} | {others} |\n")
}

#[tokio::test]
async fn the_reference_of_the_availability_is_current() {
    let config = format!("{INMEM}raw_storage_endpoint = true\nintrospection_endpoint = true\n");
    let (_server, root, _) = TestServer::unsealed(&config).await;
    root.write("sys/mounts/secret", &serde_json::json!({"type": "kv-v2"})).await.unwrap();
    mount_engines(&root).await;
    let document = fetch(&root, ApiRequest::get(DOCUMENT)).await;
    let mut paths: Vec<_> = members(&document["paths"]).collect();
    paths
        .sort_by_key(|(path, _)| (!path.starts_with("/sys/"), path.split('/').collect::<Vec<_>>()));
    let rows: String = paths.into_iter().map(|(path, item)| row(path, item)).collect();
    check_generated("reference/endpoints.md", &format!("{START}{rows}"));
}
