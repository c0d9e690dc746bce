//! Checks the file of a `plugin` stanza and loads it with the loader for its format.

use std::sync::Arc;

#[cfg(all(feature = "native", target_os = "linux"))]
use crate::native::{check as check_native, load as load_native};
#[cfg(feature = "wasm")]
use crate::wasm::{check as check_wasm, load as load_wasm};
use crate::{
    Error, HostVersion, LoadError, LoadedPlugin, PluginSpec, ReportSummary,
    declared::{Declared, Secrets},
    file::{Format, PluginFile},
};

/// Loads a plugin. Its code runs only after its digest, kind and ABI version have been checked.
pub fn load(spec: &PluginSpec) -> Result<LoadedPlugin, Error> {
    load_with(spec, HostVersion::Current, Secrets::Redacted)
}

/// Loads a plugin as an older or newer server would. Used to test plugins, so their messages are not
/// redacted.
pub fn load_for(spec: &PluginSpec, host: HostVersion) -> Result<LoadedPlugin, Error> {
    load_with(spec, host, Secrets::Visible)
}

fn load_with(
    spec: &PluginSpec,
    host: HostVersion,
    secrets: Secrets,
) -> Result<LoadedPlugin, Error> {
    let mut loaded = load_file(spec, host).map_err(|source| Error::Load {
        kind: spec.kind,
        name: spec.name.clone(),
        path: spec.path.clone(),
        source,
    })?;

    loaded.provider = Arc::new(Declared::new(loaded.clone(), spec.kind, secrets));
    Ok(loaded)
}

/// Checks a plugin like [`load`], without running any of its code, and returns all errors found.
///
/// Errors that only the dynamic linker or the WASM compiler can find are not included.
pub fn check_file(spec: &PluginSpec) -> Vec<LoadError> {
    let file = match PluginFile::read(&spec.path) {
        Ok(file) => file,
        Err(error) => return vec![error],
    };
    let format = match file.format() {
        Ok(format) => format,
        Err(error) => return vec![error],
    };

    let mut errors: Vec<LoadError> = file.check_digest(spec).err().into_iter().collect();
    errors.extend(match format {
        Format::Elf => check_native(spec, &file.bytes),
        Format::Wasm => check_wasm(spec, &file.bytes),
    });
    errors
}

fn load_file(spec: &PluginSpec, host: HostVersion) -> Result<LoadedPlugin, LoadError> {
    // The digest of the grants' TLS files is computed before the loader reads them. If a file
    // changes in between, the next reload notices the difference.
    let tls_digest = spec.tls_digest();

    let file = PluginFile::read(&spec.path)?;
    file.check_digest(spec)?;

    let mut loaded = match file.format()? {
        Format::Elf => load_native(spec, file, host)?,
        Format::Wasm => load_wasm(spec, file)?,
    };

    loaded.tls_digest = tls_digest;
    let report = spec.report.as_deref();
    loaded.report = report.map(|path| ReportSummary::read(path, &spec.name, &loaded.digest));
    Ok(loaded)
}

#[cfg(not(all(feature = "native", target_os = "linux")))]
fn check_native(_spec: &PluginSpec, _bytes: &[u8]) -> Vec<LoadError> {
    vec![LoadError::NoLoader("native")]
}

#[cfg(not(all(feature = "native", target_os = "linux")))]
fn load_native(_: &PluginSpec, _: PluginFile, _: HostVersion) -> Result<LoadedPlugin, LoadError> {
    Err(LoadError::NoLoader("native"))
}

#[cfg(not(feature = "wasm"))]
fn check_wasm(_spec: &PluginSpec, _bytes: &[u8]) -> Vec<LoadError> {
    vec![LoadError::NoLoader("WASM")]
}

#[cfg(not(feature = "wasm"))]
fn load_wasm(_spec: &PluginSpec, _file: PluginFile) -> Result<LoadedPlugin, LoadError> {
    Err(LoadError::NoLoader("WASM"))
}
