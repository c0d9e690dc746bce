//! Checks the file of a `plugin` stanza and loads it with the loader for its format.

use crate::{
    Error, HostVersion, LoadError, Loaded, PluginSpec, ReportSummary,
    file::{Form, PluginFile},
};

/// Loads a plugin. Its code runs only after its digest, kind and ABI version have been checked.
pub fn load(spec: &PluginSpec) -> Result<Loaded, Error> {
    load_for(spec, HostVersion::Ours)
}

/// Loads a plugin as an older or newer server would. Used to test plugins.
pub fn load_for(spec: &PluginSpec, host: HostVersion) -> Result<Loaded, Error> {
    loaded(spec, host).map_err(|source| Error::Load {
        kind: spec.kind,
        name: spec.name.clone(),
        path: spec.path.clone(),
        source,
    })
}

/// Checks a plugin like [`load`], without running any of its code, and returns all errors found.
///
/// Errors that only the dynamic linker or the WASM compiler can find are not included.
pub fn check_file(spec: &PluginSpec) -> Vec<LoadError> {
    let form = PluginFile::read(&spec.path).and_then(|image| Ok((image.form()?, image)));
    let (form, image) = match form {
        Ok(found) => found,
        Err(error) => return vec![error],
    };
    let mut errors: Vec<LoadError> = image.check_digest(spec).err().into_iter().collect();
    errors.extend(match form {
        Form::Elf => check_native(spec, &image),
        Form::Wasm => check_wasm(spec, &image),
    });
    errors
}

fn loaded(spec: &PluginSpec, host: HostVersion) -> Result<Loaded, LoadError> {
    // Read before the files are used, so that the next reload notices a change in between.
    let tls_digest = spec.tls_digest();
    let image = PluginFile::read(&spec.path)?;
    image.check_digest(spec)?;
    let mut loaded = match image.form()? {
        Form::Elf => native(spec, image, host)?,
        Form::Wasm => wasm(spec, image)?,
    };
    loaded.tls_digest = tls_digest;
    let report = spec.report.as_deref();
    loaded.report = report.map(|path| ReportSummary::read(path, &spec.name, &loaded.digest));
    Ok(loaded)
}

#[cfg(all(feature = "native", target_os = "linux"))]
fn native(spec: &PluginSpec, image: PluginFile, host: HostVersion) -> Result<Loaded, LoadError> {
    crate::native::load(spec, image, host)
}

#[cfg(all(feature = "native", target_os = "linux"))]
fn check_native(spec: &PluginSpec, image: &PluginFile) -> Vec<LoadError> {
    crate::native::check(spec, &image.bytes)
}

#[cfg(not(all(feature = "native", target_os = "linux")))]
fn check_native(_spec: &PluginSpec, _image: &PluginFile) -> Vec<LoadError> {
    vec![LoadError::NoLoader("native")]
}

#[cfg(not(all(feature = "native", target_os = "linux")))]
fn native(_spec: &PluginSpec, _image: PluginFile, _host: HostVersion) -> Result<Loaded, LoadError> {
    Err(LoadError::NoLoader("native"))
}

#[cfg(feature = "wasm")]
fn wasm(spec: &PluginSpec, image: PluginFile) -> Result<Loaded, LoadError> {
    crate::wasm::load(spec, image.bytes, image.digest)
}

#[cfg(feature = "wasm")]
fn check_wasm(spec: &PluginSpec, image: &PluginFile) -> Vec<LoadError> {
    crate::wasm::check(spec, &image.bytes)
}

#[cfg(not(feature = "wasm"))]
fn check_wasm(_spec: &PluginSpec, _image: &PluginFile) -> Vec<LoadError> {
    vec![LoadError::NoLoader("WASM")]
}

#[cfg(not(feature = "wasm"))]
fn wasm(_spec: &PluginSpec, _image: PluginFile) -> Result<Loaded, LoadError> {
    Err(LoadError::NoLoader("WASM"))
}
