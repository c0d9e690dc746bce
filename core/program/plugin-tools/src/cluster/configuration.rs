//! Writes the configuration of each server that a case starts.
//!
//! The servers get only the providers of their [`Plan`]. Other stanzas of `-config`, such as
//! listeners and audit devices, never reach them. Each server gets its own addresses. In a cluster
//! with `-address-setting`, it reaches the provider's service through a proxy, which causes the
//! network faults.

use std::{
    collections::BTreeMap,
    path::{self, Path},
};

use config::{PluginStanza, ProgramStanza, SealStanza, Stanza};
use plugin_host::SandboxGrant;
use serde_json::{Map, Value, json};

use super::plan::{Data, Plan};
use crate::{factory::Factory, service::ServiceAddress, subject::Subject};

/// What distinguishes a node with its own data from the others.
pub(super) struct Member<'a> {
    pub(super) id: String,
    pub(super) directory: &'a Path,
    /// The nodes through which this one joins.
    pub(super) peers: Vec<&'a Addresses>,
}

/// The addresses of a node, as `host:port`.
pub(super) struct Addresses {
    pub(super) api: String,
    pub(super) cluster: String,
    /// Proxy through which the node reaches the service of the tested provider.
    pub(super) proxy: Option<String>,
}

impl Plan {
    /// Returns the configuration file of a node, in JSON.
    pub(super) fn node(
        &self,
        factory: &Factory,
        addresses: &Addresses,
        member: &Member<'_>,
    ) -> Value {
        let Self { config, lock_ttl, .. } = self;
        let setting = factory.options().address_setting.as_deref().unwrap_or_default();
        let address = factory.subject().address(setting);
        let service = address.as_deref().map(ServiceAddress::parse);
        // The address of the service and the proxy that replaces it, if this node has a proxy.
        let route = service.zip(addresses.proxy.as_deref());

        // Converts a storage, lock or seal stanza to JSON, and adds the settings in `more`.
        let provider = |stanza: &Stanza, more: Value| {
            let mut settings = json_object(&stanza.flat());
            let has_address = stanza.label == self.label && settings.contains_key(setting);
            if let Some((service, proxy)) = route.filter(|_| has_address) {
                settings.insert(setting.to_owned(), service.moved_to(proxy).into());
            }
            settings.extend(more.as_object().cloned().unwrap_or_default());
            json!({ &stanza.label: settings })
        };
        let seals = config.seals.iter().map(|seal| provider(&seal.stanza, seal_keys(seal)));

        let is_seal = |name: &str| config.seals.iter().any(|seal| seal.stanza.label == name);
        let programs = config.programs.iter().filter(|it| it.kind == "kms" && is_seal(&it.name));
        let mut plugins = self.plugins(factory.subject(), route);
        plugins.extend(programs.filter_map(program_json));

        without_empty_keys(json!({
            "storage": provider(&config.storage, member.settings(self.data)),
            "ha_storage": config.ha_storage.as_ref().map(|stanza| provider(stanza, Value::Null)),
            "seal": seals.collect::<Vec<_>>(),
            "plugin": plugins,
            "plugin_directory": config.plugin_directory,
            "plugin_cache_directory": config.plugin_cache_directory,
            "disable_plugin_cache": config.disable_plugin_cache,
            "listener": {"tcp": {
                "address": addresses.api,
                "cluster_address": addresses.cluster,
                "tls_disable": true,
            }},
            "ha_lock_ttl": (!self.is_clustered()).then(|| format!("{}s", lock_ttl.as_secs())),
            "disable_mlock": true,
        }))
    }

    /// Returns the `plugin` stanzas of a node. The stanza of the tested plugin names the tested
    /// file, and its grants allow the proxy instead of the service.
    ///
    /// `route` has the address of the service, and that of the proxy.
    fn plugins(&self, subject: &Subject, route: Option<(ServiceAddress<'_>, &str)>) -> Vec<Value> {
        let tested = subject.file().map(|file| file.spec());
        let (own, others): (Vec<_>, Vec<_>) = self
            .config
            .plugins
            .iter()
            .partition(|stanza| tested.is_some_and(|spec| spec.name == stanza.name));
        let mut all: Vec<Value> = others.into_iter().map(plugin_json).collect();
        let Some(spec) = tested else { return all };

        let file = path::absolute(&spec.path).unwrap_or_else(|_| spec.path.clone());
        let mut settings = BTreeMap::from([
            ("path".to_owned(), file.display().to_string()),
            ("sha256".to_owned(), subject.about.sha256.clone()),
        ]);
        let is_library = subject.file().is_some_and(|file| file.exports().is_some());
        if is_library {
            settings.insert("trust".to_owned(), "full".to_owned());
        }

        // Without a stanza of the author, the tested plugin gets one without grants.
        let Some(own) = own.first().map(|own| (*own).clone()) else {
            all.push(json!({ spec.kind.to_string(): { &spec.name: settings } }));
            return all;
        };
        let mut own = PluginStanza { settings, ..own };
        if let Some((service, proxy)) = route {
            let moved_grants = service.granted_at(proxy, spec).grants;
            for (grant, moved) in own.grants.iter_mut().zip(moved_grants) {
                for (name, value) in address_settings(moved) {
                    grant.settings.insert(name.to_owned(), value);
                }
            }
        }
        all.push(plugin_json(&own));
        all
    }
}

impl Member<'_> {
    /// Returns the settings of the `storage` stanza that differ between the nodes.
    fn settings(&self, data: Data) -> Value {
        let directory = self.directory.display().to_string();
        let join = |peer: &&Addresses| json!({"leader_api_addr": format!("http://{}", peer.api)});

        match data {
            Data::Configured => Value::Null,
            Data::Local(setting) => json!({ setting: directory }),
            Data::Clustered(setting) if self.peers.is_empty() => {
                json!({ setting: directory, "node_id": self.id })
            }
            Data::Clustered(setting) => {
                let peers: Value = self.peers.iter().map(join).collect();
                json!({ setting: directory, "node_id": self.id, "retry_join": peers })
            }
        }
    }
}

/// Returns the keys of a `seal` stanza that the server reads itself.
fn seal_keys(seal: &SealStanza) -> Value {
    if seal.disallows_variables() {
        json!({"name": seal.name, "priority": seal.priority, "disallow_env_vars": true})
    } else {
        json!({"name": seal.name, "priority": seal.priority})
    }
}

fn json_object(settings: &BTreeMap<String, String>) -> Map<String, Value> {
    settings.iter().map(|(name, value)| (name.clone(), value.as_str().into())).collect()
}

/// Converts a `plugin` stanza to its JSON form.
fn plugin_json(stanza: &PluginStanza) -> Value {
    let mut body = json_object(&stanza.settings);
    let grants = stanza.grants.iter().map(|it| json!({ &it.kind: { &it.name: it.settings } }));
    if !stanza.grants.is_empty() {
        body.insert("grant".to_owned(), grants.collect());
    }
    body.insert("limits".to_owned(), json_object(&stanza.limits).into());
    json!({ &stanza.kind: { &stanza.name: body } })
}

/// Converts the stanza of a KMS plugin to its JSON form. Returns `None` if it names no file.
fn program_json(stanza: &ProgramStanza) -> Option<Value> {
    let (path, sha256) = stanza.file.as_ref()?;
    let rights = &stanza.rights;

    // Of a program's address, only the port counts.
    let addresses = rights.ports.iter().map(|port| format!("localhost:{port}"));
    let addresses = addresses.chain(rights.has_all_ports.then(|| "*:*".to_owned()));
    let connections = addresses.map(|address| json!({"tcp": { &address: {"address": address} }}));
    let folders = rights.folders.iter().enumerate().map(|(number, (path, is_writable))| {
        json!({"dir": { number.to_string(): {"path": path, "writable": is_writable} }})
    });
    let variables = rights.variables.iter().map(|name| json!({"env": { name: {} }}));

    let body = without_empty_keys(json!({
        "path": path,
        "sha256": sha256,
        "args": stanza.args,
        "env": stanza.env,
        "trust": rights.is_trusted.then_some("full"),
        "grant": connections.chain(folders).chain(variables).collect::<Value>(),
        "limits": {
            "memory": rights.memory_bytes.to_string(),
            "call_time": format!("{}ms", rights.call_time.as_millis()),
        },
    }));
    Some(json!({ &stanza.kind: { &stanza.name: body } }))
}

/// Removes the keys of an object whose value is `null` or an empty list.
fn without_empty_keys(mut object: Value) -> Value {
    if let Some(keys) = object.as_object_mut() {
        keys.retain(|_, value| !value.is_null() && *value != json!([]));
    }
    object
}

/// Returns the settings of a grant that name its service.
fn address_settings(grant: SandboxGrant) -> Vec<(&'static str, String)> {
    match grant {
        SandboxGrant::Http { origins, .. } => vec![("origins", origins.join(","))],
        SandboxGrant::Tcp { address, tls, .. } => match tls.and_then(|tls| tls.server_name) {
            Some(name) => vec![("tls_server_name", name), ("address", address)],
            None => vec![("address", address)],
        },
        SandboxGrant::Key(key) => {
            Vec::from_iter(key.setting("endpoint").map(|url| ("endpoint", url)))
        }
        _ => Vec::new(),
    }
}
