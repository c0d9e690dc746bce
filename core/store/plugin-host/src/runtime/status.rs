//! The status of all plugins, as `sys/plugins/runtime` returns it.

use std::time::Duration;

use plugin_api::Storage;
use serde_json::{Map, Value, json};

use crate::{
    Catalog, LoadedPlugin, PluginLimits, PluginSpec, ProviderKind, Runtime, SandboxGrant,
    runtime::{
        Contract, OpenProvider,
        metrics::{CallSummary, LastError},
    },
};

impl Runtime {
    /// Returns one JSON object for each open provider and for each loaded plugin that is not open.
    /// The objects contain no secrets.
    pub fn status(&self) -> Vec<Map<String, Value>> {
        let open = self.all();
        let catalog = self.catalog();
        let mut all = Vec::new();
        for open in &open {
            let source = open.source();
            let plugin = source.plugin.as_ref();
            all.push(status(open.kind, &source.label, plugin, Some(open), &catalog));
        }
        for plugin @ (spec, _) in catalog.loaded() {
            if !open.iter().any(|it| it.source().uses(spec)) {
                all.push(status(spec.kind, &spec.name, Some(plugin), None, &catalog));
            }
        }
        all
    }
}

fn status(
    kind: ProviderKind,
    name: &str,
    loaded: Option<&(PluginSpec, LoadedPlugin)>,
    open: Option<&OpenProvider>,
    catalog: &Catalog,
) -> Map<String, Value> {
    let origin = catalog.origin(kind, name);
    let mut all = Map::new();
    let mut add = |name: &str, value: Value| _ = all.insert(name.to_owned(), value);
    add("kind", json!(kind.to_string()));
    add("name", json!(name));
    add("in_use", json!(open.is_some()));
    add("loader", json!(loaded.map_or(origin.to_owned(), |(_, it)| it.loader.to_string())));
    if let Some((spec, loaded)) = loaded {
        add("path", json!(spec.path.display().to_string()));
        add("sha256", json!(hex::encode(loaded.digest)));
        add("manifest", json!(loaded.manifest));
        add("grants", spec.grants.iter().map(grant).collect());
        add("limits", limits(&spec.limits));
        let now = loaded.instances.now();
        add("instances", json!({ "open": now.open, "busy": now.busy, "restarts": now.restarts }));
        if let Some(report) = &loaded.report {
            add("conformance", report.summary());
        }
    }
    if let Some(open) = open {
        let claimed = match &open.contract {
            Contract::Storage(storage) => json!(storage.capabilities()),
            Contract::HaLock(_) | Contract::Seal(_) => Value::Null,
        };
        let verified = loaded.and_then(|(_, it)| it.report.as_ref()).map(|it| it.verified());
        add("capabilities", json!({ "claimed": claimed, "verified": verified }));
        let state = open.state.lock();
        add("generation", json!(state.generation));
        add("since", json!(state.opened_at.to_string()));
        add("reload_error", json!(state.reload_error));
        let calls = open.metrics.calls();
        add("calls", calls.iter().map(|it| (it.operation.to_owned(), summary(it))).collect());
        add("last_error", open.metrics.last_error().as_ref().map(error).unwrap_or_default());
    }
    all
}

fn summary(calls: &CallSummary) -> Value {
    json!({
        "count": calls.count,
        "errors": calls.errors,
        "p50_microseconds": microseconds(calls.p50),
        "p99_microseconds": microseconds(calls.p99),
    })
}

/// Returns a duration in microseconds with one decimal place.
fn microseconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e7).round() / 10.0
}

fn error(last: &LastError) -> Value {
    json!({
        "operation": last.operation,
        "kind": format!("{:?}", last.error.kind),
        "message": last.error.message,
        "time": last.time.to_string(),
    })
}

fn grant(grant: &SandboxGrant) -> Value {
    match grant {
        SandboxGrant::Http { name, origins, methods, .. } => {
            json!({ "kind": "http", "name": name, "origins": origins, "methods": methods })
        }
        SandboxGrant::Tcp { name, address, tls: None } => {
            json!({ "kind": "tcp", "name": name, "address": address, "tls": false })
        }
        SandboxGrant::Tcp { name, address, tls: Some(tls) } => json!({
            "kind": "tcp",
            "name": name,
            "address": address,
            "tls": true,
            "tls_server_name": tls.verified_name(address),
            "ca_file": tls.files.ca_file,
            "client_cert_file": tls.files.client.as_ref().map(|(certificate, _)| certificate),
        }),
        SandboxGrant::Dir { name, path, writable } => {
            json!({ "kind": "dir", "name": name, "path": path, "writable": writable })
        }
        // The value of the variable is left out: it may be a secret.
        SandboxGrant::Env { variable } => json!({ "kind": "env", "name": variable }),
        SandboxGrant::Key(grant) => {
            let names = grant.service.key_settings().iter();
            let key: Value = names.map(|name| (*name, grant.setting(name))).collect();
            json!({ "kind": grant.service.word(), "name": grant.name, "key": key })
        }
    }
}

fn limits(limits: &PluginLimits) -> Value {
    json!({
        "memory_bytes": limits.memory_bytes,
        "call_time_seconds": limits.call_time.as_secs_f64(),
        "fuel": limits.fuel,
        "instances": limits.instances,
        "log_lines_per_second": limits.log_lines_per_second,
    })
}
