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
            if !open.iter().any(|open| open.source().uses(spec)) {
                all.push(status(spec.kind, &spec.name, Some(plugin), None, &catalog));
            }
        }
        all
    }
}

/// Returns the status of one provider. `loaded` is its plugin file, and `open` its instance.
fn status(
    kind: ProviderKind,
    name: &str,
    loaded: Option<&(PluginSpec, LoadedPlugin)>,
    open: Option<&OpenProvider>,
    catalog: &Catalog,
) -> Map<String, Value> {
    let origin = catalog.origin(kind, name);
    let loader = loaded.map_or(origin.to_owned(), |(_, plugin)| plugin.loader.to_string());

    let mut fields = Map::new();
    add(&mut fields, "kind", json!(kind.to_string()));
    add(&mut fields, "name", json!(name));
    add(&mut fields, "in_use", json!(open.is_some()));
    add(&mut fields, "loader", json!(loader));

    if let Some((spec, plugin)) = loaded {
        add_plugin_file(&mut fields, spec, plugin);
    }
    if let Some(open) = open {
        add_instance(&mut fields, open, loaded.map(|(_, plugin)| plugin));
    }
    fields
}

/// Adds the fields that describe a native or WASM file and its stanza.
fn add_plugin_file(fields: &mut Map<String, Value>, spec: &PluginSpec, plugin: &LoadedPlugin) {
    add(fields, "path", json!(spec.path.display().to_string()));
    add(fields, "sha256", json!(hex::encode(plugin.digest)));
    add(fields, "manifest", json!(plugin.manifest));
    add(fields, "grants", spec.grants.iter().map(grant_json).collect());
    add(fields, "limits", limits_json(&spec.limits));

    let now = plugin.instances.now();
    let instances = json!({ "open": now.open, "busy": now.busy, "restarts": now.restarts });
    add(fields, "instances", instances);

    if let Some(report) = &plugin.report {
        add(fields, "conformance", report.summary());
    }
}

/// Adds the fields that describe an open provider: its capabilities, its reloads and its calls.
fn add_instance(
    fields: &mut Map<String, Value>,
    open: &OpenProvider,
    plugin: Option<&LoadedPlugin>,
) {
    let claimed = match &open.contract {
        Contract::Storage(storage) => json!(storage.capabilities()),
        Contract::HaLock(_) | Contract::Seal(_) => Value::Null,
    };
    let report = plugin.and_then(|plugin| plugin.report.as_ref());
    let verified = report.map(|report| report.verified());
    add(fields, "capabilities", json!({ "claimed": claimed, "verified": verified }));

    let state = open.state.lock();
    add(fields, "generation", json!(state.generation));
    add(fields, "since", json!(state.opened_at.to_string()));
    add(fields, "reload_error", json!(state.reload_error));

    let calls = open.metrics.calls();
    let by_operation = calls.iter().map(|calls| (calls.operation.to_owned(), calls_json(calls)));
    add(fields, "calls", by_operation.collect());
    let last_error = open.metrics.last_error().as_ref().map(error_json).unwrap_or_default();
    add(fields, "last_error", last_error);
}

fn add(fields: &mut Map<String, Value>, name: &str, value: Value) {
    fields.insert(name.to_owned(), value);
}

fn calls_json(calls: &CallSummary) -> Value {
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

fn error_json(last: &LastError) -> Value {
    json!({
        "operation": last.operation,
        "kind": format!("{:?}", last.error.kind),
        "message": last.error.message,
        "time": last.time.to_string(),
    })
}

fn grant_json(grant: &SandboxGrant) -> Value {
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

fn limits_json(limits: &PluginLimits) -> Value {
    json!({
        "memory_bytes": limits.memory_bytes,
        "call_time_seconds": limits.call_time.as_secs_f64(),
        "fuel": limits.fuel,
        "instances": limits.instances,
        "log_lines_per_second": limits.log_lines_per_second,
    })
}
