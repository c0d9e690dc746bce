//! Tests of the `sys/` endpoints that `backup`, `supervision` and `node` declare, and of the whole list.

mod members;
mod schedules;

use std::sync::Arc;

use logical::{Backend, Operation, Writes};
use seal::Protection;
use serde_json::Value;

use crate::{
    Node, SysSettings, has_flag,
    tests::server::{FlakyStorage, Server},
};

/// Returns the backend of `sys/`, with all optional endpoints.
async fn sys() -> Arc<dyn Backend> {
    let storage = Arc::new(FlakyStorage::default());
    let mut components = Server::components(storage.clone(), Protection::shamir());
    components.settings.sys = SysSettings { raw: true, introspection: true };

    let server = Server::initialize(storage, Node::start(components).await.unwrap()).await;
    Arc::clone(&server.namespace().mounts.at("sys").unwrap().backend)
}

#[tokio::test]
async fn the_flags_of_all_endpoints_are_known_before_the_mount_lookup() {
    // The first lookup precedes the start of a node.
    assert!(has_flag("sys/storage/raft/snapshot", logical::Flag::Archive));

    for endpoint in sys().await.describe().endpoints {
        let path = format!("sys/{}", endpoint.pattern.0);
        for &flag in endpoint.flags {
            assert!(has_flag(&path, flag), "{path}: {flag:?}");
        }
    }
}

/// Returns the names of the fields of a schema, at any depth, that have no description.
fn undescribed(schema: &Value) -> Vec<String> {
    let fields = schema["properties"].as_object().into_iter().flatten();
    let own = fields.filter(|(_, field)| !field["description"].is_string());
    let nested: Vec<&Value> = match schema {
        Value::Object(members) => members.values().collect(),
        Value::Array(items) => items.iter().collect(),
        _ => Vec::new(),
    };
    own.map(|(name, _)| name.clone()).chain(nested.into_iter().flat_map(undescribed)).collect()
}

#[tokio::test]
async fn all_endpoints_and_fields_have_a_help_text() {
    for endpoint in sys().await.describe().endpoints {
        let pattern = endpoint.pattern;
        assert!(endpoint.help.ends_with('.'), "{pattern:?}");
        for operation in endpoint.operations {
            let mut missing = undescribed(&operation.input);
            missing.extend(operation.output.iter().flat_map(undescribed));
            assert!(missing.is_empty(), "{pattern:?}: {missing:?}");
            let is_declared = |name| operation.input["properties"].get(name).is_some();
            assert!(pattern.names().all(is_declared), "{pattern:?}");
        }
    }
}

#[tokio::test]
async fn only_mounts_policies_and_settings_are_shared() {
    let shared = [
        "mounts/",
        "auth/",
        "policy/",
        "policies/",
        "kv/",
        "audit/",
        "config/auditing/",
        "raw/",
        "namespaces/",
        "remount",
        "plugins/catalog/",
        "quotas/",
        "config/cors",
        "config/ui/headers/",
        "replication/performance/secondary/dynamic-filter/",
    ];
    let sys = sys().await;
    for endpoint in sys.describe().endpoints {
        let is_shared = shared.iter().any(|prefix| endpoint.pattern.0.starts_with(prefix));
        for operation in endpoint.operations.iter().filter(|it| it.writes != Writes::Nothing) {
            assert_eq!(operation.writes == Writes::Shared, is_shared, "{:?}", endpoint.pattern);
        }
    }
    for path in ["capabilities-self", "leases/lookup", "wrapping/lookup", "audit-hash/file"] {
        assert_eq!(sys.endpoint(path, Operation::Update).writes, Writes::Nothing, "{path}");
    }
    assert_eq!(sys.endpoint("wrapping/unwrap", Operation::Read).writes, Writes::Local);
}
