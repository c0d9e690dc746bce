//! Implements the provider and the `Storage` trait. Runs the engine on threads that may block.

use std::{path::Path, sync::Arc};

use async_trait::async_trait;
use plugin_api::{
    Account, Capabilities, Check, Declaration, Entry, Error, ErrorKind, Existing, Op, Opened, Page,
    Provider, Result, Settings, Storage, Version, Write, key,
};

use crate::{
    FileConfig, StoppedFolder,
    engine::{Engine, IS_COMPONENT, KEY_BYTES_MAX},
};

/// Maximum number of writes in a storage batch.
const BATCH_OPS_MAX: usize = if IS_COMPONENT { 128 } else { 10_000 };
/// Maximum size of a storage batch, in bytes.
const BATCH_BYTES_MAX: usize = 32 << 20;
/// Maximum length of a storage entry's value, in bytes.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// The features and limits of this storage.
pub const CAPABILITIES: Capabilities = Capabilities::basic()
    .with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX)
    .with_checks()
    .with_entry_limits(KEY_BYTES_MAX, VALUE_BYTES_MAX);

/// Provider of the `file` storage backend, which keeps entries in a local folder.
pub struct FileProvider;

/// An open file storage.
pub struct FileStorage {
    engine: Arc<Engine>,
}

// === impl FileProvider ===

#[async_trait]
impl Provider for FileProvider {
    fn name(&self) -> &str {
        "file"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    /// Fails if Vault or OpenBao have initialized the folder.
    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        let folder = FileConfig::from_settings(settings)?.path;
        if IS_COMPONENT && !folder.ancestors().any(Path::exists) {
            let problem =
                format!("{} is in no granted folder; add a \"dir\" grant", folder.display());
            return Err(Error::config(problem));
        }

        // These are files of keys that `engine/origin.rs` describes. Only Vault and OpenBao write
        // `core/mounts`, and only this server writes `core/mount-generation`.
        let has = |name: &str| folder.join(name).exists();
        let has_foreign_files = has("core/_mounts") && !has("core/_mount-generation");
        if has_foreign_files || (has("vault.db") && !has("core/_keyring")) {
            let problem = format!(
                "{} contains data of Vault or OpenBao, which this storage cannot open; set path to \
                 an empty folder, and move the data there with \"strongroom operator import\"",
                folder.display()
            );
            return Err(Error::new(ErrorKind::ConfigInvalid, problem));
        }
        Ok(Some(CAPABILITIES))
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        // The server does not know the folder of a component, so it cannot see that it is missing.
        let path = FileConfig::from_settings(settings)?.path;
        if IS_COMPONENT && !path.exists() {
            return Ok(Existing::NoTables(CAPABILITIES));
        }

        let folder = StoppedFolder::open(&path)?;
        Ok(Existing::Open(Opened { storage: Some(Arc::new(folder)), ..Opened::default() }))
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let storage = FileStorage::open(FileConfig::from_settings(settings)?).await?;
        Ok(Opened { storage: Some(Arc::new(storage)), ..Opened::default() })
    }
}

// === impl FileStorage ===

impl FileStorage {
    /// Opens the storage folder. Completes the writes that a crash has interrupted.
    pub async fn open(config: FileConfig) -> Result<Self> {
        let engine = blocking(move || Ok(Engine::open(&config.path)?)).await?;
        Ok(Self { engine: Arc::new(engine) })
    }

    /// Calls the file storage engine on a thread that may block.
    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Engine) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let engine = self.engine.clone();
        blocking(move || call(&engine)).await
    }
}

#[async_trait]
impl Storage for FileStorage {
    fn capabilities(&self) -> Capabilities {
        CAPABILITIES
    }

    async fn get(&self, _op: Op, key: &str) -> Result<Option<Entry>> {
        CAPABILITIES.check_entry(key, 0)?;
        let key = key.to_owned();
        self.call(move |engine| Ok(engine.get(&key)?.map(Entry::hashed))).await
    }

    async fn list(&self, _op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;

        let prefix = prefix.to_owned();
        let after = after.to_owned();
        self.call(move |engine| engine.list(&prefix, &after, limit)).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        CAPABILITIES.check_batch(checks, writes)?;

        let checks = checks.to_vec();
        let writes = writes.to_vec();
        self.call(move |engine| engine.write(op, checks, writes)).await.map_err(|error| {
            if error.kind == ErrorKind::Panicked { error.maybe_applied() } else { error }
        })
    }

    async fn health(&self, _op: Op) -> Result<()> {
        self.call(Engine::health).await
    }

    async fn close(&self) -> Result<()> {
        self.call(|engine| Ok(engine.close()?)).await
    }
}

/// Runs a storage call on a thread that may block.
#[cfg(not(target_family = "wasm"))]
async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    match tokio::task::spawn_blocking(call).await {
        Ok(result) => result,
        Err(_panicked) => Err(Error::new(ErrorKind::Panicked, "the file storage panicked")),
    }
}

/// Runs a storage call directly, because a WASM component has no threads and no other tasks.
#[cfg(target_family = "wasm")]
async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    call()
}
