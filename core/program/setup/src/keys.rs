//! Keeps the keys of a new cluster from its initialization until they have been handed out.
//!
//! The file is empty while the request runs. So a later run always knows whether keys exist that
//! nobody has seen.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    time::SystemTime,
};

use client::InitResult;
use offline::checks;
use serde::{Deserialize, Serialize};
use terminal::{Failure, Outcome};

use super::{
    files::{self, Readers},
    layout::{self, Layout},
};

/// The result of the initialization. It has no `Debug`, because all its fields are secret.
#[derive(Deserialize, Serialize)]
pub(super) struct NewKeys {
    /// Unseal keys or recovery keys, in base64.
    pub(super) keys: Vec<String>,
    /// The same keys in hexadecimal, the form in which PGP messages contain them.
    pub(super) keys_hex: Vec<String>,
    pub(super) root_token: String,
    /// Keys of the emergency seal in base64. Empty until a run has received them.
    #[serde(default)]
    pub(super) emergency_keys: Vec<String>,
    #[serde(default)]
    pub(super) emergency_keys_hex: Vec<String>,
}

/// State of the keys that have not been handed out.
pub(super) enum Pending {
    None,
    /// A run has requested the initialization at this time, and has saved no response.
    Requested(SystemTime),
    Received(NewKeys),
}

pub(super) fn pending_file(layout: &Layout) -> PathBuf {
    layout.setup_folder().join("pending-keys.json")
}

pub(super) fn pending(layout: &Layout) -> Outcome<Pending> {
    let path = pending_file(layout);
    match files::read(&path)?.as_deref() {
        None => Ok(Pending::None),
        Some("") => {
            let time = fs::metadata(&path).and_then(|found| found.modified());
            time.map(Pending::Requested).map_err(|error| files::failed("read", &path, &error))
        }
        Some(text) => serde_json::from_str(text).map(Pending::Received).map_err(|_| {
            let path = path.display();
            let remedy = layout.how_to_start_anew();
            Failure::Local(format!(
                "{path} has the only copy of the keys, but is damaged; {remedy}."
            ))
        }),
    }
}

/// Records that the initialization is about to be requested.
pub(super) fn announce(layout: &Layout) -> Outcome {
    files::write(&pending_file(layout), b"", Readers::Nobody)
}

pub(super) fn save(layout: &Layout, result: InitResult) -> Outcome<NewKeys> {
    let keys = NewKeys {
        keys: [result.keys_base64, result.recovery_keys_base64].concat(),
        keys_hex: [result.keys, result.recovery_keys].concat(),
        root_token: result.root_token,
        emergency_keys: Vec::new(),
        emergency_keys_hex: Vec::new(),
    };
    store(layout, &keys).map(|()| keys)
}

/// Saves the keys, in place of those that were saved before.
pub(super) fn store(layout: &Layout, keys: &NewKeys) -> Outcome {
    let text = serde_json::to_vec_pretty(keys)
        .map_err(|error| Failure::Local(format!("Cannot encode the keys: {error}")))?;
    erase_after(layout, |path| files::write(path, &text, Readers::Nobody))
}

/// Removes the keys.
pub(super) fn forget(layout: &Layout) -> Outcome {
    erase_after(layout, files::remove)
}

/// Removes or replaces the file with `change`. Overwrites its former content as far as the file
/// system allows.
fn erase_after(layout: &Layout, change: impl FnOnce(&Path) -> Outcome) -> Outcome {
    let path = pending_file(layout);
    let opened = File::options().write(true).open(&path);
    change(&path)?;

    // The content is overwritten only after the change, through the open file. So a kill never
    // leaves a damaged file.
    drop(opened.and_then(|mut file| {
        let length = usize::try_from(file.metadata()?.len()).unwrap_or_default();
        file.write_all(&vec![0; length])?;
        file.sync_all()
    }));
    Ok(())
}

/// Returns the absolute path for `-keys-file`, if the file can be created there.
pub(super) fn check_file(layout: &Layout, text: &str) -> Result<PathBuf, String> {
    let path = layout::absolute(text)?;
    if is_used_by_node(layout, &path) {
        return Err(format!("the node uses {} itself; give another path", path.display()));
    }

    let outcome = checks::disk(path.parent().unwrap_or(&path));
    if outcome.is_failure() { Err(outcome.message()) } else { Ok(path) }
}

/// Reports whether the server or the wizard reads or writes this path.
fn is_used_by_node(layout: &Layout, path: &Path) -> bool {
    let is_configuration = layout.is_packaged()
        && path.parent() == Some(&layout.config_folder)
        && path.extension().is_some_and(|end| end == "hcl" || end == "json");
    let own_files = [
        layout.config_file(),
        layout.seal_key_file(),
        layout.ca_file(),
        layout.pid_file(),
        layout.log_file(),
        layout.node_file(),
        layout.audit_file(),
    ];
    let own_folders =
        [layout.setup_folder(), layout.data_folder(), layout.peer_path(), layout.snapshot_folder()];

    is_configuration
        || own_files.iter().any(|own| own == path)
        || own_folders.iter().any(|own| path.starts_with(own) || own.starts_with(path))
}
