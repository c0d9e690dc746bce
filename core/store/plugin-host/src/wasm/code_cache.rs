//! Disk cache for the compiled code of components, so that a server starts quickly.
//!
//! wasmtime writes the files, and runs their code **outside the sandbox**. This module protects the
//! files:
//!
//! - Only the server's user and root can change the folder.
//! - Each component has an entry of its own, named after its SHA-256 and the engine's settings.
//! - Each entry has a file with the digest of its code. If a crash or a bad disk has damaged the
//!   code, it is deleted, and the component is compiled again.
//!
//! ```text
//! <folder>/<entry>/…        written by wasmtime
//! <folder>/<entry>.sha256   digest of the code; its time is that of the last use
//! ```

use std::{
    fs::{self, DirBuilder, File},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    time::SystemTime,
};

use plugin_api::digest::sha256;
use wasmtime::{Cache, CacheConfig, Engine};

/// Maximum number of components in the code cache. The least recently used ones are deleted.
const ENTRIES_MAX: usize = 16;

/// The compiled code of one WASM component.
pub(crate) struct CacheEntry {
    folder: PathBuf,
    /// Path of the file with the digest of the compiled code.
    digest: PathBuf,
    cache: Cache,
}

// === impl CacheEntry ===

impl CacheEntry {
    /// Opens the cache entry for the compiled code of a component, or creates an empty one. Deletes
    /// code that does not match its stored digest.
    pub(crate) fn open(root: &Path, engine: &Engine, component: &[u8]) -> Result<Self, String> {
        let root = private_folder(root)?;
        let name = entry_name(engine, component);
        let folder = root.join(&name);
        let digest = root.join(format!("{name}.sha256"));

        let describe_error = |why: io::Error| format!("{}: {why}", folder.display());
        // A new entry has neither a digest nor code, so both sides are `None`.
        if fs::read(&digest).ok() != code_digest(&folder).ok() {
            // The folders remain, because wasmtime in another server may be writing to them.
            for file in files(&folder).unwrap_or_default() {
                remove(&file).map_err(describe_error)?;
            }
        }
        create(&folder).map_err(describe_error)?;

        let mut config = CacheConfig::new();
        // wasmtime must not compress the code again later, which would change its digest.
        config.with_directory(&folder).with_optimized_compression_usage_counter_threshold(u64::MAX);
        let cache = Cache::new(config).map_err(|why| why.to_string())?;
        Ok(Self { folder, digest, cache })
    }

    /// Returns the wasmtime cache for the compiled code of this component.
    pub(crate) fn cache(&self) -> Cache {
        self.cache.clone()
    }

    /// Stores the digest of newly compiled code, or marks cached code as just used.
    pub(crate) fn record_use(&self) -> io::Result<()> {
        if self.cache.cache_hits() > 0 {
            return File::options().write(true).open(&self.digest)?.set_modified(SystemTime::now());
        }

        fs::write(&self.digest, code_digest(&self.folder)?)?;
        self.folder.parent().map_or(Ok(()), delete_oldest)
    }
}

/// Returns the name of a cache entry: the component's SHA-256 and a hash of the engine's settings.
fn entry_name(engine: &Engine, component: &[u8]) -> String {
    let mut settings = DefaultHasher::new();
    engine.precompile_compatibility_hash().hash(&mut settings);
    format!("{}-{:016x}", hex::encode(sha256(component)), settings.finish())
}

/// Returns the files that wasmtime has written into an entry of the cache for compiled code.
fn files(entry: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for version in fs::read_dir(entry.join("modules"))? {
        for file in fs::read_dir(version?.path())? {
            files.push(file?.path());
        }
    }
    Ok(files)
}

/// Returns the digests of the compiled WASM code in a cache entry. Files with an extension
/// contain wasmtime's statistics.
fn code_digest(entry: &Path) -> io::Result<Vec<u8>> {
    let mut code = files(entry)?;
    code.retain(|path| path.extension().is_none());
    code.sort();

    let digests = code.iter().map(|path| Ok(sha256(&fs::read(path)?)));
    Ok(digests.collect::<io::Result<Vec<_>>>()?.concat())
}

/// Deletes the least recently used entries of the WASM code cache. Nothing else in the folder is
/// touched.
fn delete_oldest(root: &Path) -> io::Result<()> {
    let mut entries = Vec::new();
    for file in fs::read_dir(root)? {
        let path = file?.path();
        if is_entry(&path) {
            let used = path.with_extension("sha256").metadata().and_then(|it| it.modified());
            entries.push((used.unwrap_or(SystemTime::UNIX_EPOCH), path));
        }
    }

    entries.sort();
    let beyond = entries.len().saturating_sub(ENTRIES_MAX);
    for (_, path) in entries.iter().take(beyond) {
        remove(&path.with_extension("sha256"))?;
        fs::remove_dir_all(path)?;
    }
    Ok(())
}

/// Reports whether a path names a cache entry: `<64 hexadecimal digits>-<16 more>`.
fn is_entry(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.split_once('-').is_some_and(|(component, settings)| {
        component.len() == 64 && settings.len() == 16 && is_hex(component) && is_hex(settings)
    })
}

/// Deletes a file, if it exists.
fn remove(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn create(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Creates the cache folder if necessary, and returns its path without symbolic links. Fails if
/// another user can change the folder or one of its parents.
pub(crate) fn private_folder(folder: &Path) -> Result<PathBuf, String> {
    const WRITABLE_BY_OTHERS: u32 = 0o022;
    const STICKY: u32 = 0o1000;

    let describe_error = |why: io::Error| format!("{}: {why}", folder.display());
    create(folder).map_err(describe_error)?;
    let folder = folder.canonicalize().map_err(describe_error)?;

    let user = rustix::process::geteuid().as_raw();
    for path in folder.ancestors() {
        let found = path.metadata().map_err(describe_error)?;
        let is_parent = path != folder;
        let has_trusted_owner = found.uid() == user || (is_parent && found.uid() == 0);
        let others_can_write = found.mode() & WRITABLE_BY_OTHERS != 0;
        // In a sticky folder such as /tmp, other users cannot move our entries.
        let is_sticky_parent = is_parent && found.mode() & STICKY != 0;

        if !has_trusted_owner || (others_can_write && !is_sticky_parent) {
            return Err(format!(
                "{} can be changed by other users; correct its owner and mode, or choose another \
                 \"plugin_cache_directory\"",
                path.display()
            ));
        }
    }
    Ok(folder)
}

#[cfg(test)]
mod tests;
