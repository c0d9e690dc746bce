//! Reads the file of a plugin without running any of its code.

mod component;
mod library;
pub(crate) mod linker;
mod stanza;

use std::{
    fs,
    path::{Path, PathBuf},
};

use config::{Config, PluginStanza};
use conformance::ProcessState;
pub(crate) use plugin_api::abi::ENTRY;
use plugin_api::{Manifest, bounded, digest};
use plugin_host::{LoadError, PluginLimits, PluginSpec, ProviderKind};

use crate::error::{Error, Result};
pub(crate) use crate::file::{component::Component, library::Library};

/// The file of a plugin.
pub(crate) struct PluginFile {
    /// Absolute path of the plugin's file.
    pub(crate) path: PathBuf,
    /// Size of the plugin's file in bytes.
    pub(crate) bytes: usize,
    /// SHA-256 digest of the plugin's file.
    pub(crate) digest: [u8; 32],
    pub(crate) format: Format,
    /// The plugin's manifest, or why it cannot be read.
    pub(crate) manifest: Result<Manifest, String>,
    /// The manifest as the file contains it.
    pub(crate) section: Vec<u8>,
}

/// File format of a plugin: native library or WASM component.
pub(crate) enum Format {
    /// A native library with the C ABI.
    Library(Library),
    /// A WASM component.
    Component(Component),
}

impl PluginFile {
    /// Reads and parses a plugin file.
    pub(crate) fn read(path: &str) -> Result<Self> {
        let failed = |why: String| Error::new(format!("{path}: {why}"));
        let shown = Path::new(path);
        let metadata = fs::metadata(shown).map_err(|error| failed(error.to_string()))?;
        if !metadata.is_file() {
            return Err(failed("this is not a file; name the built plugin".to_owned()));
        }
        if metadata.len() > plugin_host::FILE_BYTES_MAX {
            return Err(failed(format!(
                "the file has {} bytes, but a plugin may have at most {}; remove its debug symbols",
                metadata.len(),
                plugin_host::FILE_BYTES_MAX
            )));
        }

        let bytes = bounded::read_file(shown, plugin_host::FILE_BYTES_MAX)
            .map_err(|error| failed(error.to_string()))?;
        let (format, section) = parse(&bytes).map_err(failed)?;
        let manifest = match (&section, &format) {
            (Some(section), _) => Manifest::parse(section).map_err(|error| error.to_string()),
            (None, Format::Component(component)) => Ok(component.default_manifest(shown)),
            (None, Format::Library(_)) => Err("it has none".to_owned()),
        };

        Ok(Self {
            path: fs::canonicalize(shown).unwrap_or_else(|_| shown.to_owned()),
            bytes: bytes.len(),
            digest: digest::sha256(&bytes),
            format,
            manifest,
            section: section.unwrap_or_default(),
        })
    }

    /// Returns the digest of the plugin's file in hexadecimal.
    pub(crate) fn sha256(&self) -> String {
        hex::encode(self.digest)
    }

    /// Returns the name of the loader that the server uses for this plugin file: `native` or
    /// `wasm`.
    pub(crate) fn loader(&self) -> &'static str {
        match self.format {
            Format::Library(_) => "native",
            Format::Component(_) => "wasm",
        }
    }

    /// Returns the plugin's manifest, or an error that says how to add one.
    pub(crate) fn manifest(&self) -> Result<&Manifest> {
        self.manifest.as_ref().map_err(|why| {
            Error::new(format!(
                "{}: the manifest cannot be read ({why}); build it with export! in Rust or \
                 SR_MANIFEST in C",
                self.path.display()
            ))
        })
    }

    /// Returns the server's error for this file if it was built for an unsupported version of the C
    /// ABI or of the WIT package.
    pub(crate) fn contract_error(&self) -> Option<String> {
        match plugin_host::describe(&self.path) {
            Err(error @ LoadError::UnsupportedContract { .. }) => Some(error.to_string()),
            _ => None,
        }
    }

    /// Returns a `plugin` stanza that loads this plugin file with full trust and no grants.
    pub(crate) fn spec(&self) -> Result<PluginSpec> {
        let manifest = self.manifest()?;
        let kind =
            manifest.kinds.iter().find_map(|word| ProviderKind::from_word(word)).ok_or_else(
                || Error::new(format!("{}: no plugin kind in the manifest", self.path.display())),
            )?;
        Ok(PluginSpec {
            kind,
            name: manifest.name.clone(),
            path: self.path.clone(),
            sha256: Some(self.digest),
            trust_full: true,
            report: None,
            code_cache: None,
            grants: Vec::new(),
            limits: PluginLimits::default(),
        })
    }

    /// Returns the `plugin` stanza whose path has the same file name as this file. Without one,
    /// returns the stanza with the name in the plugin's manifest.
    pub(crate) fn find_stanza<'a>(&self, config: &'a Config) -> Option<&'a PluginStanza> {
        let named =
            |path: &Path| path.file_name().is_some() && path.file_name() == self.path.file_name();
        let by_path = config
            .plugins
            .iter()
            .find(|it| it.settings.get("path").is_some_and(|path| named(Path::new(path))));
        let name =
            self.manifest.as_ref().map(|manifest| manifest.name.as_str()).unwrap_or_default();
        by_path.or_else(|| config.plugins.iter().find(|it| it.name == name))
    }

    /// Returns the state of this process, with the changes that loading the file may make.
    pub(crate) fn process_before_loading(&self) -> ProcessState {
        match &self.format {
            Format::Library(library) if library.is_go => ProcessState::now().expecting_go_runtime(),
            _ => ProcessState::now(),
        }
    }
}

/// Parses a library or a component. Also returns the section with its manifest, if it has one.
fn parse(bytes: &[u8]) -> Result<(Format, Option<Vec<u8>>), String> {
    if bytes.starts_with(b"\x7fELF") {
        let (library, section) = Library::read(bytes)?;
        return Ok((Format::Library(library), section));
    }
    if bytes.starts_with(b"\0asm") {
        let (component, section) = Component::read(bytes)?;
        return Ok((Format::Component(component), section));
    }
    Err("the file is neither a library (ELF) nor a WASM component; name the built plugin"
        .to_owned())
}
