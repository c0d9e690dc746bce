//! The files that a configuration names, and whether they have changed.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Read,
    os::unix::fs::{FileTypeExt, MetadataExt},
    path::{Path, PathBuf},
};

use config::{CertificateFiles, Config, ListenerStanza, Stanza};

/// Maximum number of watched entries of a configuration directory.
const ENTRIES_MAX: usize = 1024;

/// The state of each existing file.
pub(super) type Stamps = BTreeMap<PathBuf, Stamp>;

/// The metadata of a file that shows whether the file has changed.
#[derive(Eq, PartialEq)]
pub(super) struct Stamp {
    inode: u64,
    mode: u32,
    /// Size and change time of a regular file. Those of a data directory change with each write.
    content: Option<(u64, i64, i64)>,
}

/// Returns the stamps of those paths that exist.
pub(super) fn stamps(paths: Vec<PathBuf>) -> Stamps {
    let stamp = |path: PathBuf| {
        let found = fs::metadata(&path).ok()?;
        let content = found.is_file().then(|| (found.len(), found.ctime(), found.ctime_nsec()));
        Some((path, Stamp { inode: found.ino(), mode: found.mode(), content }))
    };
    paths.into_iter().filter_map(stamp).collect()
}

/// Returns the paths of `-config`, and the configuration files in those that are directories.
pub(super) fn of_sources(paths: &[PathBuf]) -> Vec<PathBuf> {
    let entries = paths.iter().flat_map(fs::read_dir).flatten().flatten().take(ENTRIES_MAX);
    let is_source = |it: &PathBuf| it.extension().is_some_and(|end| end == "hcl" || end == "json");
    entries.map(|entry| entry.path()).filter(is_source).chain(paths.to_vec()).collect()
}

/// Returns the paths that a start may read, except those of the seals.
pub(super) fn of_config(config: &Config) -> Vec<PathBuf> {
    let mut all = of_stanza(&config.storage);
    all.extend(config.ha_storage.iter().flat_map(of_stanza));
    all.extend(config.listeners.iter().flat_map(of_listener));
    all.extend(config.pid_file.clone());

    let folder = config.plugin_directory.clone().unwrap_or_default();
    all.extend(config.programs.iter().flat_map(|it| &it.file).map(|(path, _)| folder.join(path)));
    for plugin in &config.plugins {
        all.extend(plugin.settings.get("path").map(|path| folder.join(path)));
        let granted = plugin.grants.iter().flat_map(|it| it.settings.values());
        all.extend(granted.map(|value| PathBuf::from(value.trim_start_matches("file://"))));
    }
    all
}

/// Returns the settings that may be paths. Only the provider knows which of them are.
pub(super) fn of_stanza(stanza: &Stanza) -> Vec<PathBuf> {
    let mut all = Vec::new();
    for value in stanza.flat().values() {
        all.push(PathBuf::from(value.trim_start_matches("file://")));
        // A connection string names files in its parameters.
        let parameters = value.split(['&', ' ']).filter_map(|it| it.rsplit_once('='));
        all.extend(parameters.map(|(_, path)| PathBuf::from(path)));
    }
    all
}

pub(super) fn of_listener(stanza: &ListenerStanza) -> Vec<PathBuf> {
    let Some(tls) = &stanza.tls else { return Vec::new() };
    let mut all: Vec<PathBuf> = tls.certificate.paths().into_iter().cloned().collect();
    all.extend(tls.client_ca_file.clone());
    if let CertificateFiles::Pkcs12 { password, .. } = &tls.certificate {
        all.extend(password.0.strip_prefix("file://").map(PathBuf::from));
    }
    all
}

/// Reports whether a second read of a path would find nothing, or would wait forever.
pub(super) fn is_pipe(path: &Path) -> bool {
    let kind = fs::metadata(path).map(|found| found.file_type());
    kind.is_ok_and(|it| it.is_fifo() || it.is_char_device()) || path == Path::new("/dev/stdin")
}

/// Reports whether opening a stanza would neither read a pipe nor load new code, such as another
/// PKCS#11 library. Blocks the thread.
pub(crate) fn can_open_again(stanza: &Stanza) -> bool {
    !of_stanza(stanza).iter().any(|path| is_pipe(path) || is_new_code(path))
}

/// Reports whether a file is an ELF library or program that this process has not loaded. Opening a
/// provider with such a file would run new code.
fn is_new_code(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let mut magic = [0; 4];
    let is_read = File::open(&path).and_then(|mut file| file.read_exact(&mut magic)).is_ok();

    let has_path = |maps: String| maps.contains(&*path.to_string_lossy());
    is_read && magic == *b"\x7fELF" && !fs::read_to_string("/proc/self/maps").is_ok_and(has_path)
}
