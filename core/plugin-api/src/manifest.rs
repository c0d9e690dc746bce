//! The manifest of a plugin, which the server reads without running the plugin.
//!
//! The manifest is JSON in the section [`ELF_SECTION`] of a native library, or in the custom
//! section [`WASM_SECTION`] of a component. The macro [`export!`](crate::export) writes it, and
//! `SR_MANIFEST` in C.

mod declared;
mod writer;

use serde::{Deserialize, Serialize};

pub use self::declared::ManifestDeclaration;
#[doc(hidden)]
pub use self::writer::Writer;
use crate::Declaration;

/// Name of the section of an ELF file that contains the manifest.
pub const ELF_SECTION: &str = ".sr.manifest";
/// Name of the custom section of a WASM component that contains the manifest.
pub const WASM_SECTION: &str = "strongroom:manifest";
/// Maximum size of a plugin manifest, in bytes.
pub const MANIFEST_BYTES_MAX: usize = 64 << 10;

/// The manifest of a plugin. Unknown fields are ignored.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Manifest {
    /// Name of the provider, for example `file`.
    pub name: String,
    /// Version of the plugin.
    pub version: String,
    /// Contracts that the plugin implements: `storage`, `ha-lock`, `seal`.
    pub kinds: Vec<String>,
    /// License of the plugin as an SPDX expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// Description of the plugin in one sentence, for lists of plugins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Version of the C ABI that a native library was built for, for example `0.4`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abi: Option<String>,
    /// WIT world that a component was built for, for example `strongroom:plugin/storage@0.2.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub world: Option<String>,
    /// SDK that the plugin was built with, for example `rust` or `c`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sdk: Option<String>,
    /// Settings, properties and wrap mode. The prefix separates the field from a plugin's own fields.
    #[serde(default, rename = "strongroom:declaration", skip_serializing_if = "Option::is_none")]
    pub declaration: Option<ManifestDeclaration>,
}

/// Reason why the manifest section of a plugin's file is invalid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ManifestError {
    /// The plugin manifest exceeds the maximum size.
    #[error("the manifest has {0} bytes, the limit is {MANIFEST_BYTES_MAX}")]
    TooLong(usize),
    /// The manifest is not valid JSON or lacks a field.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// The server cannot use the declaration.
    #[error("{0}")]
    Declaration(String),
}

impl Manifest {
    /// Parses the manifest section of a plugin's file. Ignores NUL bytes at the end.
    pub fn parse(section: &[u8]) -> Result<Self, ManifestError> {
        if section.len() > MANIFEST_BYTES_MAX {
            return Err(ManifestError::TooLong(section.len()));
        }
        let end = section.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let manifest: Self = serde_json::from_slice(section.get(..end).unwrap_or_default())?;

        if let Some(declaration) = &manifest.declaration {
            declaration.check().map_err(ManifestError::Declaration)?;
        }
        Ok(manifest)
    }

    /// Returns the declaration as a linked provider would, if the plugin has one. Its texts stay in
    /// memory until the process ends, so call this once for a file.
    pub fn leak_declaration(&self) -> Option<Declaration> {
        let declared = Box::leak(Box::new(self.declaration.clone()?));
        Some(declared.to_declaration(self.description.clone().unwrap_or_default().leak()))
    }
}

#[cfg(test)]
mod tests;
