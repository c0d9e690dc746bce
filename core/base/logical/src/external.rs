//! External plugins: programs of Vault and OpenBao that serve a mount in a process of their own.
//!
//! Such a plugin writes to the storage while it handles a request, and may change other systems in
//! between. So it gets each request at most once, outside any transaction, and uses a [`PluginHost`]
//! instead of a [`View`](crate::View).

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::Secret;

use crate::{
    Backend, Data, DatabaseHost, DatabasePlugins, MountInfo, Page, Program, ProgramKind, Result,
    Wrap, WrapInfo,
};

/// The programs that a server may run, and their processes.
#[async_trait]
pub trait Programs: Send + Sync {
    /// Returns the programs that the configuration declares.
    fn declared(&self) -> Vec<Program>;

    /// Returns the kinds and names under which clients may register programs.
    fn registrable(&self) -> Vec<(ProgramKind, String)>;

    /// Marks the programs that the mounts have looked up as outdated. Each mount then looks its
    /// program up again before its next call.
    fn outdate(&self);

    /// Makes each mount of a plugin start a new process before its next call. Reports whether the
    /// configuration names such a plugin.
    fn restart(&self, name: &str) -> bool;

    /// Sets a program up for a mount, on an empty storage in memory. Returns the version that the
    /// program reports, or an empty text.
    async fn try_out(&self, program: &Program, mount: MountInfo) -> Result<String>;

    /// Checks that a program exists and has its digest. Does not run it.
    async fn check_file(&self, program: &Program) -> Result<()>;

    /// Returns a number that changes with the file, the settings and the rights of a program. Does not
    /// read the file.
    async fn fingerprint(&self, program: &Program) -> Result<u64>;

    /// Returns the backend of a mount. Its process starts with the first call.
    fn open(&self, mount: PluginMount, host: Arc<dyn PluginHost>) -> Arc<dyn Backend>;

    /// Returns the database plugins for one mount of the engine `database`.
    fn databases(&self, host: Arc<dyn DatabaseHost>) -> Arc<dyn DatabasePlugins>;
}

/// The settings of a mount that are fixed while its plugin runs.
#[derive(Clone, Debug)]
pub struct PluginMount {
    /// The plugin that serves the mount.
    pub plugin: PluginId,
    /// UUID of the mount.
    pub uuid: String,
    /// Options of the mount, which the plugin gets as its configuration.
    pub options: BTreeMap<String, String>,
}

/// The name of one version of a plugin in the catalog.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct PluginId {
    /// What the plugin implements.
    pub kind: ProgramKind,
    /// The type of its mounts or connections.
    pub name: String,
    /// Empty if the plugin has no version.
    pub version: String,
}

/// The processes of one plugin, since this node has opened the mount that uses them.
#[derive(Clone, Debug)]
pub struct PluginState {
    /// The plugin that the mount asks for.
    pub plugin: PluginId,
    /// Digest of the program that was started last. Empty before the first start.
    pub sha256: String,
    /// Number of the running processes. Other mounts may share them.
    pub processes: usize,
    /// Number of the attempts to start the plugin.
    pub starts: u64,
    /// Number of the failed starts and of the crashes.
    pub failures: u64,
    /// Time and cause of the last failure.
    pub last_failure: Option<(Instant, String)>,
    /// Cause and remedy, while the plugin is missing, does not start or keeps crashing.
    pub problem: Option<String>,
}

/// The further operations of a [`Backend`] that an external plugin serves.
#[async_trait]
pub trait PluginBackend: Send + Sync {
    /// Starts the plugin unless it runs. Before that, the backend does not know which paths need a
    /// token.
    async fn ready(&self) -> Result<()>;

    /// Starts the plugin in a new process, after its running calls.
    async fn reload(&self) -> Result<()>;

    /// Reports whether the plugin has stored entries of its write-ahead log. Does not start it.
    async fn has_unfinished_work(&self) -> Result<bool>;

    /// Asks the plugin to undo the work of all entries in its write-ahead log, even the newest. So
    /// the mount must have no running requests.
    async fn roll_back_all(&self, mount: &MountInfo) -> Result<()>;

    /// Returns the plugin's OpenAPI document, whose paths are relative to the mount.
    async fn openapi(&self) -> Result<Arc<Data>>;
}

/// The owner of a plugin's process, which decides how long the process may run.
#[async_trait]
pub trait ProcessHost: Send + Sync {
    /// Returns a name that is equal only for mounts that may share a process.
    fn group(&self) -> &str;

    /// Fails if the plugin must not run on this node at present.
    fn check_may_run(&self) -> Result<()>;

    /// Waits until the plugin must end.
    async fn must_end(&self);

    /// Returns for how long no other node can become active, or `None` without a limit.
    fn time_left(&self) -> Option<Duration>;
}

/// What the node does for the plugin of one mount. Each write is durable when it returns.
#[async_trait]
pub trait PluginHost: ProcessHost {
    /// Looks up the mount's program in the catalog.
    async fn program(&self) -> Result<Program>;

    /// Describes the mount and the server.
    fn facts(&self) -> Result<HostFacts>;

    /// Returns the path of the mount's namespace, such as `team/`; empty for the root namespace.
    fn namespace_path(&self) -> String {
        String::new()
    }

    /// Returns the value of a key of the mount.
    async fn get(&self, key: &str) -> Result<Option<Bytes>>;

    /// Lists a folder of the mount, as [`View::list`](crate::View::list) does.
    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page>;

    /// Sets the value of a key of the mount. `None` deletes the key.
    async fn write(&self, key: &str, value: Option<Bytes>) -> Result<()>;

    /// Returns an entity of the mount's namespace.
    async fn entity(&self, id: &str) -> Result<Option<EntityFacts>>;

    /// Generates a password with a policy of the mount's namespace.
    async fn password(&self, policy: &str) -> Result<Secret<String>>;

    /// Stores data under a new wrapping token.
    async fn wrap(&self, data: Data, wrap: Wrap) -> Result<WrapInfo>;
}

/// What a plugin may know about its mount and the server.
#[derive(Clone, Debug, Default)]
pub struct HostFacts {
    /// The present settings of the mount.
    pub mount: MountInfo,
    /// Whether performance secondaries do not get the mount.
    pub is_local: bool,
    /// Whether the mount was disabled, and only revokes its leases.
    pub is_removed: bool,
    /// ID of the mount's namespace.
    pub namespace_id: String,
    /// Name of the cluster.
    pub cluster_name: String,
    /// ID of the cluster.
    pub cluster_id: String,
}

/// An entity, as a plugin sees it.
#[derive(Clone, Debug, Default)]
pub struct EntityFacts {
    /// The entity itself.
    pub own: NamedFacts,
    /// Whether the entity's tokens and logins are refused.
    pub is_disabled: bool,
    /// The aliases of the entity.
    pub aliases: Vec<AliasFacts>,
    /// The direct and inherited groups.
    pub groups: Vec<NamedFacts>,
}

/// What entities, aliases and groups have in common.
#[derive(Clone, Debug, Default)]
pub struct NamedFacts {
    /// Random ID.
    pub id: String,
    /// Name of the entity, the alias or the group.
    pub name: String,
    /// Key-value pairs of an operator or an auth method.
    pub metadata: BTreeMap<String, String>,
}

/// The name of an entity in an auth method, as a plugin sees it.
#[derive(Clone, Debug, Default)]
pub struct AliasFacts {
    /// The alias itself.
    pub own: NamedFacts,
    /// Key-value pairs that an operator has set.
    pub custom_metadata: BTreeMap<String, String>,
    /// Accessor of the auth method.
    pub mount_accessor: String,
    /// Type of the auth method; empty if it was disabled.
    pub mount_type: String,
    /// Whether the auth method is local.
    pub is_local: bool,
}
