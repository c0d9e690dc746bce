//! Calls a linked provider through both sides of the C ABI, for the deterministic simulation.

use std::sync::Arc;

use plugin_api::{
    Manifest, Provider,
    manifest::{MANIFEST_BYTES_MAX, Writer},
    native::in_process::{self, CurrentMachine},
};

use crate::{
    HostVersion, LoadError, PluginLimits, PluginSpec, ProviderKind,
    native::{library::Library, provider::NativeProvider, tables::refused},
};

const MANIFEST: &str = r#"{"name":"in-process","version":"1","kinds":["storage"],"abi":"0.4"}"#;

/// Returns a storage provider as the server gets it from a native library.
pub fn through_abi(
    provider: Box<dyn Provider>,
    current_machine: CurrentMachine,
) -> Result<Arc<dyn Provider>, LoadError> {
    let written = Writer::<MANIFEST_BYTES_MAX>::new(MANIFEST, Some(provider.declaration()));
    let text: &[u8] = written.bytes.get(..written.length).unwrap_or_default().to_vec().leak();
    let manifest = Manifest::parse(text).map_err(|error| refused(&error.to_string()))?;

    let spec = PluginSpec {
        kind: ProviderKind::Storage,
        name: provider.name().to_owned(),
        path: Default::default(),
        sha256: None,
        trust_full: true,
        report: None,
        code_cache: None,
        grants: Vec::new(),
        limits: PluginLimits::default(),
    };

    // SAFETY: the entry point of the SDK, which gets a host table that is never freed.
    let library = unsafe {
        let enter = |table| in_process::enter(table, text, provider, current_machine);
        Library::start(&spec, HostVersion::Current, &manifest, enter)
    }?;
    Ok(Arc::new(NativeProvider::new(library)))
}
