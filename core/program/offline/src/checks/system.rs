//! Checks of the limit of open files, and of the files that the server writes besides its data.

use std::path::{Path, PathBuf};

use config::Config;
use rustix::{
    fs::{Access, access},
    process::{Resource, getrlimit},
};

use super::{Finding, disk::unwritable, passed, warning};

/// Limit of open files below which the server serves only few connections.
const OPEN_FILES_MIN: u64 = 4096;

/// Checks the hard limit of open files, to which the server raises its own limit.
pub(super) fn open_files() -> Finding {
    match getrlimit(Resource::Nofile).maximum {
        Some(limit) if limit < OPEN_FILES_MIN => warning(format!(
            "a process may open only {limit} files, which limits the connections; raise the hard \
             limit to at least {OPEN_FILES_MIN} (LimitNOFILE in a systemd unit)"
        )),
        Some(limit) => passed(format!("a process may open {limit} files")),
        None => passed("a process may open any number of files"),
    }
}

/// Returns the paths that the server writes besides its storage, each with a name for messages.
pub(super) fn output_files(config: &Config) -> Vec<(&'static str, PathBuf)> {
    let devices = config.audit.iter().filter(|device| device.kind == "file");
    let audit = devices
        .filter_map(|device| device.options.get("file_path").or(device.options.get("path")))
        .filter(|path| {
            !["stdout", "stderr", "discard"].contains(&path.to_ascii_lowercase().as_str())
        })
        .map(|path| ("the audit file", PathBuf::from(path)));
    let own = [
        ("pid_file", &config.pid_file),
        ("log_file", &config.log.file.path),
        ("peer_directory", &config.peer_directory),
    ];
    own.into_iter().filter_map(|(name, path)| Some((name, path.clone()?))).chain(audit).collect()
}

/// Checks the permission to write or create a file. A missing folder is only a warning, because
/// systemd may create it when the server starts.
pub(super) fn output_file(name: &str, path: &Path) -> Finding {
    let absolute = std::path::absolute(path).unwrap_or_default();
    let target = if absolute.exists() { &absolute } else { absolute.parent().unwrap_or(path) };
    match access(target, Access::WRITE_OK) {
        Ok(()) => passed(format!("{name} {} can be written", path.display())),
        Err(rustix::io::Errno::NOENT) => warning(format!(
            "the folder of {name} {} does not exist; create it before the server starts",
            path.display()
        )),
        Err(error) => unwritable(target, &error.into()),
    }
}
