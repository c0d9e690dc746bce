//! Read-only access to keys that another program has written, for an import.

use std::sync::Arc;

use plugin_api::{EnvironmentLookup, Op, Result, Settings};

use crate::{agent::Agent, config::Config, list::all_names, transaction};

/// A client that only reads. Its keys are relative to the setting `path`.
pub struct Reader {
    agent: Agent,
    path: String,
}

/// The state of a key in Consul.
pub struct Stored {
    /// The stored bytes.
    pub value: Vec<u8>,
    /// Index of the last write to the key.
    pub index: u64,
    /// Whether a session holds the key as a lock.
    pub is_locked: bool,
}

impl Reader {
    /// Maximum number of keys in one call of [`get_all`](Self::get_all).
    pub const KEYS_MAX: usize = 64;

    /// Creates a client from the settings of a storage. Sends no request.
    pub async fn new(settings: Settings, environment: EnvironmentLookup) -> Result<Self> {
        let config = Arc::new(Config::from_settings(settings, &*environment)?);
        let agent = Agent::new(Arc::clone(&config), config.max_parallel).await?;
        Ok(Self { agent, path: config.path.clone() })
    }

    /// Returns all names in a folder. The name of a subfolder ends in `/`. A key that is equal to
    /// the folder has the empty name.
    pub async fn names(&self, op: Op, folder: &str) -> Result<Vec<String>> {
        all_names(&self.agent, op, &format!("{}{folder}", self.path)).await
    }

    /// Reads several keys at one instant. Returns `None` if one of the keys is missing.
    pub async fn get_all(&self, op: Op, keys: &[String]) -> Result<Option<Vec<Stored>>> {
        let keys = keys.iter().map(|key| format!("{}{key}", self.path)).collect();
        transaction::get_all(&self.agent, op, keys).await
    }
}
