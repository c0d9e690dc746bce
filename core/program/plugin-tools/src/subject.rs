//! The provider that is tested or measured: the file of a plugin, or a bundled provider.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use config::{Config, Stanza};
use conformance::ProcessState;
use plugin_api::{ErrorKind, Opened, Placement, Provider, Settings};
use plugin_host::{Catalog, HostVersion, PluginSpec, ProviderKind, SandboxGrant};

use crate::{
    error::{Error, Result},
    file::{Format, PluginFile},
    service::ServiceAddress,
    single_node,
};

/// Time limit for a dropped handle to release its files.
pub(crate) const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Provider that [`test`](crate::test()) and [`bench`](crate::bench()) work on.
pub struct Target {
    /// File of a plugin, or name of a bundled provider.
    pub name: String,
    /// Configuration file of a server, with the settings of the provider and the grants of the
    /// plugin.
    pub config: Option<PathBuf>,
    /// Catalog of the providers that are built into the server.
    pub bundled: Catalog,
}

/// A provider and the settings to open it with.
pub(crate) struct Subject {
    /// Description of the tested provider for the report of the conformance suite.
    pub(crate) about: conformance::Subject,
    /// Settings of the tested provider from the configuration.
    pub(crate) settings: BTreeMap<String, String>,
    /// Content of `-config`, which may be a pipe that can be read only once.
    pub(crate) config: Option<Config>,
    source: Source,
    /// Directory with the data of a clustered backend. It is deleted on drop.
    directory: Option<tempfile::TempDir>,
}

enum Source {
    File(Arc<LoadedFile>),
    Bundled(Catalog, ProviderKind),
}

/// A plugin that was loaded from its file.
pub(crate) struct LoadedFile {
    provider: Arc<dyn Provider>,
    spec: PluginSpec,
    /// Exported symbols of a native library.
    exports: Option<Vec<String>>,
    /// Signal handlers, environment and working directory of the process before the plugin was
    /// loaded.
    before: ProcessState,
}

impl LoadedFile {
    /// Returns the settings with which the plugin was loaded.
    pub(crate) fn spec(&self) -> &PluginSpec {
        &self.spec
    }

    /// Returns the exported symbols of a native library; `None` for a component.
    pub(crate) fn exports(&self) -> Option<&Vec<String>> {
        self.exports.as_ref()
    }

    /// Returns the state of the process before the native plugin was loaded; `None` for a WASM
    /// component.
    pub(crate) fn before(&self) -> Option<&ProcessState> {
        self.exports.is_some().then_some(&self.before)
    }

    /// Loads another copy of the plugin.
    fn copy(&self, host: HostVersion) -> plugin_api::Result<Arc<dyn Provider>> {
        let loaded = plugin_host::load_for(&self.spec, host).map_err(provider_error)?;
        Ok(loaded.provider)
    }

    /// Returns the provider with grants to reach the conformance suite's proxy. Loads a WASM
    /// component again if its grants allow only its external service.
    fn granted_at(
        &self,
        service: &ServiceAddress<'_>,
        proxy: &str,
    ) -> plugin_api::Result<Arc<dyn Provider>> {
        let spec = service.granted_at(proxy, &self.spec);
        if spec == self.spec {
            return Ok(Arc::clone(&self.provider));
        }
        Ok(plugin_host::load_for(&spec, HostVersion::Current).map_err(provider_error)?.provider)
    }
}

impl Subject {
    /// Loads the provider to test or benchmark.
    pub(crate) fn load(target: &Target) -> Result<Self> {
        let Target { name, bundled, .. } = target;
        let config = target.config.as_deref().map(|path| load_config_for(path, bundled));
        let config = config.transpose()?;
        let mut subject = Self::find(name, bundled, config.as_ref())?;

        // A server sets `ha_enabled` for a backend with `own_key_checks` even if the HA lock is
        // elsewhere. The test does the same.
        let has_other_lock = config
            .as_ref()
            .is_some_and(|it| it.storage.label == subject.about.name && it.ha_storage.is_some());
        if has_other_lock && subject.own_key_checks() {
            subject.settings.insert("ha_enabled".into(), "true".into());
        }
        subject.config = config;

        if subject.is_clustered() {
            // The server reads these keys itself, and no test may join the cluster that they name.
            subject.settings.retain(|name, _| !name.starts_with("retry_join"));

            if let Some(setting) = subject.declaration().properties.directory_setting {
                let directory =
                    single_node::use_temporary_directory(&mut subject.settings, setting);
                subject.directory = Some(directory?);
            }
        }
        Ok(subject)
    }

    /// Finds the provider that `name` means. An existing file takes precedence over a bundled
    /// provider, unless the configuration has a KMS plugin of that name.
    fn find(name: &str, bundled: &Catalog, config: Option<&Config>) -> Result<Self> {
        let catalog = with_programs(bundled, config)?;
        if (!Path::new(name).is_file() || catalog.is_program(ProviderKind::Seal, name))
            && let Some(subject) = Self::bundled(name, &catalog, config)?
        {
            return Ok(subject);
        }
        Self::from_file(name, config)
    }

    /// Loads the file of a plugin.
    fn from_file(path: &str, config: Option<&Config>) -> Result<Self> {
        let file = PluginFile::read(path)?;
        let mut spec = spec(&file, config)?;
        // The suite loads a file several times, and a large component takes seconds to compile.
        spec.code_cache = plugin_host::cache_folder(config);
        // The suite searches the log for secrets, so no line may be dropped.
        spec.limits.log_lines_per_second = u32::MAX;

        let before = file.process_before_loading();
        let loaded = plugin_host::load_for(&spec, HostVersion::Current)
            .map_err(|error| Error::new(error.to_string()))?;

        let about = conformance::Subject {
            name: spec.name.clone(),
            version: loaded.manifest.version.clone(),
            loader: loaded.loader.to_string(),
            sha256: hex::encode(loaded.digest),
        };
        Ok(Self {
            about,
            settings: config.map(|it| settings(it, spec.kind, &spec.name)).unwrap_or_default(),
            config: None,
            directory: None,
            source: Source::File(Arc::new(LoadedFile {
                provider: loaded.provider,
                spec,
                exports: match file.format {
                    Format::Library(library) => Some(library.exports),
                    Format::Component(_) => None,
                },
                before,
            })),
        })
    }

    /// Returns the bundled provider with this name, if there is one.
    fn bundled(label: &str, catalog: &Catalog, config: Option<&Config>) -> Result<Option<Self>> {
        let kinds = [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal].into_iter();
        let kinds = kinds.filter(|kind| catalog.find(*kind, label).is_ok());
        // If several kinds have this name, the configuration selects one.
        let is_unused =
            |kind: &ProviderKind| config.and_then(|it| stanza_using(it, *kind, label)).is_none();
        let Some(kind) = kinds.min_by_key(is_unused) else { return Ok(None) };

        let about = conformance::Subject {
            name: label.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            loader: catalog.origin(kind, label).to_owned(),
            sha256: String::new(),
        };
        let settings = config.map(|config| settings(config, kind, label)).unwrap_or_default();
        let source = Source::Bundled(catalog.clone(), kind);
        Ok(Some(Self { about, settings, config: None, source, directory: None }))
    }

    /// Returns the kind of stanza that uses the provider.
    pub(crate) fn kind(&self) -> ProviderKind {
        match &self.source {
            Source::File(file) => file.spec.kind,
            Source::Bundled(_, kind) => *kind,
        }
    }

    /// Reports whether the provider is a storage backend whose nodes replicate the data.
    pub(crate) fn is_clustered(&self) -> bool {
        self.kind() == ProviderKind::Storage
            && self.declaration().properties.placement == Placement::Clustered
    }

    /// Reports whether the provider is a storage backend that only one process can open.
    pub(crate) fn is_local(&self) -> bool {
        self.declaration().properties.placement == Placement::Local
    }

    /// Reports whether the provider declares that it can compare and swap one key.
    pub(crate) fn own_key_checks(&self) -> bool {
        self.declaration().properties.own_key_checks
    }

    /// Returns what the provider declares.
    pub(crate) fn declaration(&self) -> plugin_api::Declaration {
        match &self.source {
            Source::File(file) => file.provider.declaration(),
            Source::Bundled(catalog, kind) => catalog.declaration(*kind, &self.about.name),
        }
    }

    /// Returns the directory with the data of a clustered backend.
    pub(crate) fn temporary_directory(&self) -> Option<&Path> {
        self.directory.as_ref().map(tempfile::TempDir::path)
    }

    /// Deletes the temporary directory of a clustered backend, and uses that of another process.
    pub(crate) fn replace_temporary_directory(&mut self, path: &Path) {
        self.directory = None;
        if let Some(setting) = self.declaration().properties.directory_setting {
            self.settings.insert(setting.to_owned(), path.display().to_string());
        }
    }

    /// Reports whether the provider is a KMS plugin: a seal that runs as a separate program. Its
    /// protocol cannot reject unknown settings.
    pub(crate) fn is_program(&self) -> bool {
        matches!(&self.source, Source::Bundled(all, kind) if all.is_program(*kind, &self.about.name))
    }

    /// Returns the loaded plugin; `None` for a bundled provider.
    pub(crate) fn file(&self) -> Option<&Arc<LoadedFile>> {
        match &self.source {
            Source::File(file) => Some(file),
            Source::Bundled(..) => None,
        }
    }

    /// Loads and opens another copy of the plugin. Returns `None` for a bundled provider.
    pub(crate) async fn copy(&self, host: HostVersion) -> Option<plugin_api::Result<Opened>> {
        let file = Arc::clone(self.file()?);
        let settings = Settings::new(self.settings.clone());
        let copy = tokio::task::spawn_blocking(move || file.copy(host)).await;
        Some(match copy {
            Ok(Ok(provider)) => self.open_provider(provider.as_ref(), settings).await,
            Ok(Err(error)) => Err(error),
            Err(panicked) => Err(plugin_api::Error::new(ErrorKind::Panicked, panicked.to_string())),
        })
    }

    /// Returns the address of the provider's service from this setting of its stanza or of a key
    /// grant.
    pub(crate) fn address(&self, setting: &str) -> Option<String> {
        let granted = || {
            self.file()?.spec.grants.iter().find_map(|grant| match grant {
                SandboxGrant::Key(key) => key.setting(setting),
                _ => None,
            })
        };
        self.settings.get(setting).cloned().or_else(granted)
    }

    /// Opens the tested provider so that it connects to the conformance suite's proxy instead of
    /// directly to its external service. `setting` names the setting with the address.
    pub(crate) async fn open_at(
        &self,
        setting: &str,
        proxy: &str,
        more: &[(&str, &str)],
    ) -> plugin_api::Result<Opened> {
        let service = self.address(setting).unwrap_or_default();
        let moved = ServiceAddress::parse(&service).moved_to(proxy);
        let own = self.settings.contains_key(setting).then_some((setting, moved.as_str()));
        let more = [own.as_slice(), more].concat();
        let Some(file) = self.file().cloned() else { return self.open(&more).await };

        let proxy = proxy.to_owned();
        let granted = tokio::task::spawn_blocking(move || {
            file.granted_at(&ServiceAddress::parse(&service), &proxy)
        });
        let provider = granted.await.map_err(|panicked| {
            plugin_api::Error::new(ErrorKind::Panicked, panicked.to_string())
        })??;
        self.open_provider(provider.as_ref(), self.settings_with(&more)).await
    }

    /// Opens a copy of the provider. A clustered backend becomes a cluster of one node.
    async fn open_provider(
        &self,
        provider: &dyn Provider,
        settings: Settings,
    ) -> plugin_api::Result<Opened> {
        if self.is_clustered() {
            single_node::open(provider, settings).await
        } else {
            provider.open(settings).await
        }
    }

    fn settings_with(&self, more: &[(&str, &str)]) -> Settings {
        let mut values = self.settings.clone();
        values.extend(more.iter().map(|(name, value)| ((*name).into(), (*value).into())));
        Settings::new(values)
    }

    /// Opens the provider again, and retries until the previous handle has released its files.
    /// `conflict_timeout` is the time limit for the error `conflict`.
    pub(crate) async fn open_with_retries(
        &self,
        conflict_timeout: Duration,
    ) -> plugin_api::Result<Opened> {
        let start = Instant::now();
        let limit = |kind: ErrorKind| match kind {
            ErrorKind::Conflict => conflict_timeout,
            _ => RELEASE_TIMEOUT,
        };
        loop {
            match self.open(&[]).await {
                Ok(opened) => return Ok(opened),
                Err(error) if start.elapsed() > limit(error.kind) => return Err(error),
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// Opens the provider with its settings and additional ones.
    pub(crate) async fn open(&self, more: &[(&str, &str)]) -> plugin_api::Result<Opened> {
        let settings = self.settings_with(more);
        match &self.source {
            Source::File(file) => self.open_provider(file.provider.as_ref(), settings).await,
            Source::Bundled(catalog, kind) if self.is_clustered() => {
                let provider = catalog.find(*kind, &self.about.name).map_err(provider_error)?;
                single_node::open(provider.as_ref(), settings).await
            }
            Source::Bundled(catalog, kind) => {
                open_bundled(catalog, *kind, &self.about.name, settings)
                    .await
                    .map_err(provider_error)
            }
        }
    }
}

/// Opens a provider of the catalog as a server does for a stanza of this kind.
async fn open_bundled(
    catalog: &Catalog,
    kind: ProviderKind,
    label: &str,
    settings: Settings,
) -> Result<Opened, plugin_host::Error> {
    let mut opened = Opened::default();
    match kind {
        ProviderKind::Storage => {
            let (storage, lock) = catalog.storage(label, settings, None).await?;
            opened.storage = Some(storage);
            opened.ha_lock = lock;
        }
        ProviderKind::HaLock => opened.ha_lock = Some(catalog.ha_lock(label, settings).await?),
        ProviderKind::Seal => opened.seal = Some(catalog.seal(label, settings).await?),
    }
    Ok(opened)
}

/// Converts an error of the plugin host to a provider error. Keeps the provider's own error.
fn provider_error(error: plugin_host::Error) -> plugin_api::Error {
    match error {
        plugin_host::Error::Open { source, .. } => source,
        other => plugin_api::Error::new(ErrorKind::Internal, other.to_string()),
    }
}

/// Returns the bundled providers together with the KMS plugins of a configuration.
pub(crate) fn with_programs(bundled: &Catalog, config: Option<&Config>) -> Result<Catalog> {
    let seals = config.map(external::seals).transpose().map_err(Error::new)?;

    let mut catalog = bundled.clone();
    catalog.add_programs(seals.unwrap_or_default());
    Ok(catalog)
}

/// Loads the configuration of a server. Keys such as `retry_join` stay in the storage's settings.
pub(crate) fn load_config(path: &Path) -> Result<Config> {
    load_config_for(path, &Catalog::default())
}

/// Loads the configuration of a server whose clustered storage backends are those of `catalog`.
/// The configuration of a seal needs no `storage` stanza.
pub(crate) fn load_config_for(path: &Path, catalog: &Catalog) -> Result<Config> {
    let environment = plugin_api::variables::get;
    Config::load_for_tool(&[path.to_owned()], &environment, address_template::expand, catalog)
        .map_err(|error| Error::new(error.to_string()))
}

/// Returns the settings for loading a plugin file, with the grants and limits of its stanza in the
/// configuration. Digest and trust of that stanza are ignored, because the plugin's author knows
/// the file.
pub(crate) fn spec(file: &PluginFile, config: Option<&Config>) -> Result<PluginSpec> {
    let mut spec = file.spec()?;
    if let Some(stanza) = config.and_then(|config| file.find_stanza(config)) {
        let folder = config.and_then(|config| config.plugin_directory.as_deref());
        let read = PluginSpec::from_stanza(stanza, folder);
        let read = read.map_err(|error| Error::new(error.to_string()))?;

        spec.kind = read.kind;
        spec.name = read.name;
        spec.grants = read.grants;
        spec.limits = read.limits;
    }
    Ok(spec)
}

/// Returns the settings of the storage, lock or seal stanza that uses a provider.
fn settings(config: &Config, kind: ProviderKind, name: &str) -> BTreeMap<String, String> {
    stanza_using(config, kind, name).map(Stanza::flat).unwrap_or_default()
}

/// Returns the storage, lock or seal stanza that uses a provider. A lock may also come from the
/// `storage` stanza.
fn stanza_using<'c>(config: &'c Config, kind: ProviderKind, name: &str) -> Option<&'c Stanza> {
    let used: Vec<&Stanza> = match kind {
        ProviderKind::Storage => vec![&config.storage],
        ProviderKind::HaLock => config.ha_storage.iter().chain([&config.storage]).collect(),
        ProviderKind::Seal => config.seals.iter().map(|seal| &seal.stanza).collect(),
    };
    used.into_iter().find(|stanza| stanza.label == name)
}
