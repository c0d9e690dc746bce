//! The catalog of all types of backends that can be mounted. The node creates it.

use std::{collections::BTreeMap, pin::Pin, sync::Arc};

use logical::{Backend, BackgroundCall, DatabasePlugins, Error, Result};
use plugin_api::settings;

use crate::{MountClass, MountRecord, Scope};

/// Version of the built-in engines, shown in audit entries and in the mount table.
pub const BUILTIN_VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"), "+builtin.strongroom");

/// Function that opens the backend of a mount.
pub type OpenBackend = Box<dyn Fn(&MountRecord) -> Result<Arc<dyn Backend>> + Send + Sync>;

/// Function that opens a backend which can use external database plugins.
pub type OpenWithPlugins = fn(Arc<dyn DatabasePlugins>) -> Arc<dyn Backend>;

/// Function that returns a message for each issuer of a mount that expires soon. It only reads.
pub type ExpiryCheck =
    fn(BackgroundCall<'_>) -> Pin<Box<dyn Future<Output = Result<Vec<String>>> + Send + '_>>;

/// A type of secrets engine or auth method, such as `kv`.
pub struct BackendType {
    /// Name of the backend type, such as `kv`.
    pub name: &'static str,
    /// Other names of the backend type.
    pub aliases: Vec<Alias>,
    /// Whether the backend type is a secrets engine or an auth method.
    pub class: MountClass,
    /// Part of the store that the backend can access.
    pub scope: Scope,
    /// Whether the backend type is a part of the server. Clients cannot mount it.
    pub builtin: bool,
    /// Version of the backend, such as `v1.0.0+builtin`.
    pub running_version: Arc<str>,
    /// Function that opens the backend for a mount of this type.
    pub open: OpenBackend,
    /// Function that replaces `open` on a node that runs external plugins.
    pub open_with_plugins: Option<OpenWithPlugins>,
    /// Health check of a backend that has issuers.
    pub expiry_check: Option<ExpiryCheck>,
    /// The features of a secrets engine that need a newer data format.
    pub features: &'static [logical::StoredFeature],
    /// Whether a primary keeps the data of a removed mount until its performance secondaries have the
    /// last settings, which they need to revoke their leases in another system.
    pub has_external_leases: bool,
    /// Function that returns the API path of the secret at a storage key, for reports about damage.
    pub path_of_entry: fn(&str) -> Option<String>,
}

impl BackendType {
    /// Creates a backend type that clients can mount. Its backends can access only the data of
    /// their mount.
    pub fn new(
        name: &'static str,
        class: MountClass,
        version: impl Into<Arc<str>>,
        open: OpenBackend,
    ) -> Self {
        Self {
            name,
            aliases: Vec::new(),
            class,
            scope: Scope::Mount,
            builtin: false,
            running_version: version.into(),
            open,
            open_with_plugins: None,
            expiry_check: None,
            features: &[],
            has_external_leases: false,
            path_of_entry: |_| None,
        }
    }

    /// Marks the backend type as a part of the server, so that clients cannot mount it.
    #[must_use]
    pub fn builtin(mut self, scope: Scope) -> Self {
        self.builtin = true;
        self.scope = scope;
        self
    }

    /// Adds another name for the backend type. A mount that is enabled with this name also gets
    /// these options.
    #[must_use]
    pub fn alias(
        mut self,
        name: &'static str,
        options: &'static [(&'static str, &'static str)],
    ) -> Self {
        self.aliases.push(Alias { name, options });
        self
    }
}

/// Another name of a backend type, such as `kv-v2` for `kv`.
pub struct Alias {
    /// Alternative name of a backend type, such as `kv-v2`.
    pub name: &'static str,
    /// Mount options that the alias of a backend type implies, such as `version=2`.
    pub options: &'static [(&'static str, &'static str)],
}

/// Catalog of all backend types: secrets engines and auth methods.
#[derive(Default)]
pub struct BackendCatalog {
    kinds: Vec<BackendType>,
    external: Vec<BackendType>,
}

impl BackendCatalog {
    /// Creates a catalog of backend types.
    pub fn new(kinds: Vec<BackendType>) -> Self {
        Self { kinds, external: Vec::new() }
    }

    /// Adds one type for each class, which opens all mounts of external plugins.
    #[must_use]
    pub fn with_external(self, external: Vec<BackendType>) -> Self {
        Self { external, ..self }
    }

    /// Returns the backend type of a mount.
    pub(crate) fn of(&self, class: MountClass, record: &MountRecord) -> Option<&BackendType> {
        match record.is_external {
            true => self.external.iter().find(|kind| kind.class == class),
            false => self.find(class, &record.kind),
        }
    }

    /// Returns the backend types, except those of external plugins.
    pub fn kinds(&self) -> &[BackendType] {
        &self.kinds
    }

    /// Returns the backend type with this name. Aliases do not count.
    pub fn find(&self, class: MountClass, name: &str) -> Option<&BackendType> {
        self.kinds.iter().find(|kind| kind.class == class && kind.name == name)
    }

    /// Returns the sorted names of the backend types that clients can mount, without aliases.
    pub fn mountable(&self, class: MountClass) -> Vec<&'static str> {
        let kinds = self.kinds.iter().filter(|kind| kind.class == class && !kind.builtin);
        let mut names: Vec<_> = kinds.map(|kind| kind.name).collect();
        names.sort_unstable();
        names
    }

    /// Returns the backend type with this name or alias, and the options that the alias implies.
    pub fn resolve(
        &self,
        class: MountClass,
        name: &str,
    ) -> Option<(&BackendType, &'static [(&'static str, &'static str)])> {
        if let Some(kind) = self.find(class, name) {
            return Some((kind, &[]));
        }

        self.kinds.iter().filter(|kind| kind.class == class).find_map(|kind| {
            let alias = kind.aliases.iter().find(|alias| alias.name == name)?;
            Some((kind, alias.options))
        })
    }

    /// Returns the mountable type or alias that an unknown name resembles most.
    pub(crate) fn nearest(&self, class: MountClass, name: &str) -> Option<&'static str> {
        let kinds = self.kinds.iter().filter(|kind| kind.class == class && !kind.builtin);
        let names = kinds.flat_map(|kind| kind.aliases.iter().map(|it| it.name).chain([kind.name]));

        // A digit is a version and no typo: `kv2` means `kv-v2`, although `kv` is as similar.
        let version = |name: &str| name.chars().find(char::is_ascii_digit);
        let names = names.filter(|known| version(known) == version(name));

        let plain = |name: &str| name.to_ascii_lowercase().replace(['-', '_'], "");
        let by_plain: BTreeMap<_, _> = names.map(|known| (plain(known), known)).collect();
        let wanted = plain(name);
        let similar = || settings::nearest(&wanted, by_plain.keys().map(String::as_str));
        by_plain.get(&wanted).or_else(|| by_plain.get(similar()?)).copied()
    }
}

/// Returns the error for an unknown backend type.
pub(crate) fn unknown(name: &str) -> Error {
    Error::invalid(format!("plugin not found in the catalog: {name}"))
}

/// Returns the error for a new mount of an unknown type. `meant` is a similar type.
pub(crate) fn not_built_in(class: MountClass, name: &str, meant: Option<&str>) -> Error {
    let kind = match class {
        MountClass::Secret => "secret",
        MountClass::Auth => "auth",
    };
    let hint = meant.map(|meant| format!(" Did you mean \"{meant}\"?")).unwrap_or_default();

    Error::invalid(format!(
        "plugin not found in the catalog: {name:.128}; this type is not built in.{hint} If Vault \
         has a plugin for it, declare that in a stanza plugin \"{kind}\" \"{name:.128}\"; see \"Run \
         external Vault plugins\" in the manual"
    ))
}
