//! Descriptions of the plugins from which the active node has loaded its providers.
//!
//! They come from the running server and are never stored, so neither the API nor a snapshot can
//! give a new node a grant.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The plugins of the active node. A provider without one is bundled.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ClusterPlugins {
    /// The plugin of the storage backend.
    pub storage: Option<Plugin>,
    /// The plugin of the `ha_storage` stanza.
    pub ha_storage: Option<Plugin>,
    /// The plugin of the main seal. A witness does not receive it.
    pub seal: Option<Plugin>,
    /// Names of all enabled auto-unseal seals. A witness does not receive them.
    pub auto_seals: Vec<String>,
}

/// A `plugin` stanza, without its secrets.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Plugin {
    /// First label of the stanza: `storage`, `ha-lock`, `seal` or `kms`.
    pub kind: String,
    /// Path of the file on the active node. A new node only shows it to its operator.
    pub path: String,
    /// SHA-256 digest of the file, in lower-case hexadecimal digits.
    pub sha256: String,
    /// Name in the file's manifest, which other builds of the plugin share. A program has none.
    pub manifest_name: String,
    /// Whether the file is a native library.
    pub is_native: bool,
    /// Grants of a WASM component.
    pub grants: Vec<Grant>,
    /// The limits that differ from their defaults.
    pub limits: BTreeMap<String, String>,
}

/// A `grant` block, without its secrets.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Grant {
    /// Kind of the grant, such as `http`.
    pub kind: String,
    /// Name of the grant.
    pub name: String,
    /// The settings that are not secret.
    pub settings: BTreeMap<String, String>,
    /// Names of the secret settings, which each node supplies itself.
    pub secret_names: Vec<String>,
}

impl Plugin {
    /// The [`kind`](Self::kind) of a KMS plugin, which is a program of its own.
    pub const PROGRAM: &str = "kms";
}
