//! Builds the configuration of each node in a cluster test.
//!
//! The nodes use the providers of the file that the plugin's author gives with `-config`. Each node
//! gets its own addresses. With `-address-setting`, it reaches the provider's service through a
//! proxy, which causes the network faults.

use std::{
    collections::BTreeMap,
    path::{self, Path},
    sync::Arc,
    time::Duration,
};

use config::{Config, PluginStanza, Stanza};
use plugin_api::{HaLock, Opened, Placement, Settings, Storage};
use plugin_host::{Catalog, PluginSpec, ProviderKind, SandboxGrant};
use serde_json::{Map, Value, json};

use crate::{
    error::{Error, Result},
    factory::Factory,
    service::ServiceAddress,
    subject::{Subject, Target, load_config},
};

/// Shortest time to live of the HA lock. A shorter one expires by itself on a busy machine.
const LOCK_TTL_MIN: Duration = Duration::from_secs(4);

/// The checked configuration from which the configuration of each node is built.
pub(crate) struct Plan {
    config: Config,
    /// The providers that are built into this program.
    bundled: Catalog,
    /// Label of the tested provider in the stanzas.
    label: String,
    /// Name of the setting with a node's directory, if the tested provider is a clustered backend.
    directory_setting: Option<&'static str>,
    pub(super) lock_ttl: Duration,
}

/// What distinguishes a node of a clustered backend from the others.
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

/// The storage and the HA lock that the nodes share.
pub(super) struct SharedStore {
    pub(super) storage: Arc<dyn Storage>,
    pub(super) lock: Arc<dyn HaLock>,
}

impl Plan {
    /// Checks that three nodes can use the tested provider with the author's configuration.
    pub(crate) fn new(target: &Target, factory: &Factory, opened: &Opened) -> Result<Self> {
        if factory.subject().is_clustered() {
            return Self::of_clustered(target, factory);
        }

        let path = target.config.as_deref();
        let path = path.ok_or_else(|| refused("needs the stanzas of the nodes; add -config"))?;
        let mut config = load_config(path)?;
        let label = factory.subject().about.name.clone();
        let is_storage = config.storage.label == label;

        // If the tested storage has an HA lock, the nodes must use that lock, because the report is
        // about it. A backend with `own_key_checks` is the exception: it opens with a lock whenever
        // `ha_storage` is set, so that lock does not show the author's choice.
        if is_storage && opened.ha_lock.is_some() && !factory.subject().own_key_checks() {
            config.ha_storage = None;
        }
        // Another seal would unseal the nodes in place of the tested one.
        let is_seal = opened.seal.is_some();
        config.seals.retain(|seal| !seal.disabled && (!is_seal || seal.stanza.label == label));

        let seals = config.seals.iter().map(|seal| &seal.stanza);
        if !is_storage && !seals.chain(&config.ha_storage).any(|stanza| stanza.label == label) {
            return Err(refused(&format!(
                "needs a stanza that uses {label:?}; add one to -config"
            )));
        }

        // Neither the catalog nor the tested provider may say that the storage is local or
        // clustered.
        let bundled = target.bundled.properties(&config.storage.label);
        let declared = is_storage.then(|| factory.subject().declaration().properties);
        let mut known = declared.into_iter().chain([bundled]);
        if factory.options().volatile || known.any(|it| it.placement != Placement::Shared) {
            return Err(refused(
                "needs a storage that three processes share, such as etcd; -volatile, and \
                 in-memory and local storages do not fit, and a clustered one only tests itself",
            ));
        }
        if is_storage && opened.ha_lock.is_none() && config.ha_storage.is_none() {
            return Err(refused(
                "needs an HA lock; set ha_enabled = true, or add an ha_storage stanza",
            ));
        }

        let lock = config.ha_storage.as_mut().unwrap_or(&mut config.storage);
        lock.settings.insert("ha_enabled".into(), "true".into());
        let lock_ttl = factory.options().ttl.unwrap_or_default().max(LOCK_TTL_MIN);
        let bundled = target.bundled.clone();
        Ok(Self { config, bundled, label, directory_setting: None, lock_ttl })
    }

    /// Returns the plan for a clustered backend, which needs no configuration and has its own lock.
    fn of_clustered(target: &Target, factory: &Factory) -> Result<Self> {
        let directory_setting = factory.subject().declaration().properties.directory_setting;
        if directory_setting.is_none() || factory.options().volatile {
            return Err(refused(
                "gives each node of a clustered backend a directory for its data; declare that \
                 setting with Properties::with_directory, and run without -volatile",
            ));
        }

        let label = factory.subject().about.name.clone();
        let mut config = match &target.config {
            Some(path) => load_config(path)?,
            None => {
                let text = format!("storage {label:?} {{}}");
                let loaded = Config::from_texts("-cluster", &[&text], &|_| None);
                loaded.map_err(|error| Error::new(error.to_string()))?.config
            }
        };
        if config.storage.label != label {
            return Err(refused(&format!(
                "needs a storage stanza for {label:?}; add one to -config"
            )));
        }
        config.ha_storage = None;
        config.seals.retain(|seal| !seal.disabled);

        let bundled = target.bundled.clone();
        Ok(Self { config, bundled, label, directory_setting, lock_ttl: LOCK_TTL_MIN })
    }

    /// Reports whether the nodes store the data themselves.
    pub(crate) const fn is_clustered(&self) -> bool {
        self.directory_setting.is_some()
    }

    /// Opens the storage and the HA lock of the nodes in this process.
    pub(super) async fn open(&self, factory: &Factory) -> Result<SharedStore> {
        let Config { storage, ha_storage, .. } = &self.config;
        let data = self.open_stanza(factory, ProviderKind::Storage, storage).await?;
        let lock = match ha_storage {
            Some(stanza) => self.open_stanza(factory, ProviderKind::HaLock, stanza).await?.ha_lock,
            None => data.ha_lock,
        };

        match (data.storage, lock) {
            (Some(storage), Some(lock)) => Ok(SharedStore { storage, lock }),
            _ => Err(Error::new("-cluster needs a storage and an HA lock; check -config")),
        }
    }

    /// Opens the provider of a stanza: the tested provider, another plugin, or a bundled provider.
    async fn open_stanza(
        &self,
        factory: &Factory,
        kind: ProviderKind,
        stanza: &Stanza,
    ) -> Result<Opened> {
        let failed = |why: &dyn std::fmt::Display| {
            Error::new(format!("-cluster: cannot open the {kind} {:?}: {why}", stanza.label))
        };
        if stanza.label == self.label {
            return factory.opened().await.map_err(|it| failed(&it));
        }

        let provider = match self.config.plugins.iter().find(|plugin| plugin.name == stanza.label) {
            Some(plugin) => {
                PluginSpec::from_stanza(plugin, self.config.plugin_directory.as_deref())
                    .and_then(|spec| plugin_host::load(&spec))
                    .map(|loaded| loaded.provider)
            }
            None => self.bundled.find(kind, &stanza.label).cloned(),
        };
        let provider = provider.map_err(|error| failed(&error))?;

        // A backend with `own_key_checks` must know that it serves a cluster. Without `ha_enabled`,
        // this handle would keep the nodes out.
        let mut settings = stanza.flat();
        if provider.properties().own_key_checks {
            settings.insert("ha_enabled".into(), "true".into());
        }
        provider.open(Settings::new(settings)).await.map_err(|error| failed(&error))
    }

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
            let mut settings = match self.directory_setting.filter(|_| stanza.label == self.label) {
                Some(directory_setting) => member.settings(factory.subject(), directory_setting),
                None => json_object(&stanza.flat()),
            };
            let has_address = stanza.label == self.label && settings.contains_key(setting);
            if let Some((service, proxy)) = route.filter(|_| has_address) {
                settings.insert(setting.to_owned(), service.moved_to(proxy).into());
            }
            settings.extend(more.as_object().cloned().unwrap_or_default());
            json!({ &stanza.label: settings })
        };
        let seals = config.seals.iter();
        let seals =
            seals.map(|it| provider(&it.stanza, json!({"name": it.name, "priority": it.priority})));

        let mut node = json!({
            "storage": provider(&config.storage, Value::Null),
            "ha_storage": config.ha_storage.as_ref().map(|stanza| provider(stanza, Value::Null)),
            "seal": seals.collect::<Vec<_>>(),
            "plugin": self.plugins(factory.subject(), route),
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
        });

        if let Some(keys) = node.as_object_mut() {
            keys.retain(|_, value| !value.is_null() && *value != json!([]));
        }
        node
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
    /// Returns the settings of the node's `storage` stanza.
    fn settings(&self, subject: &Subject, directory_setting: &str) -> Map<String, Value> {
        let join = |peer: &&Addresses| json!({"leader_api_addr": format!("http://{}", peer.api)});

        let mut settings = json_object(&subject.settings);
        settings.insert(directory_setting.to_owned(), self.directory.display().to_string().into());
        settings.insert("node_id".to_owned(), self.id.as_str().into());
        settings.insert("retry_join".to_owned(), self.peers.iter().map(join).collect());
        settings
    }
}

fn refused(problem: &str) -> Error {
    Error::new(format!("-cluster {problem}"))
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
