//! Finds the folders in which a node may save its data before it replaces that data.

use std::{env, path::PathBuf};

use config::Config;
use node::SafetyFolders;
use plugin_api::Properties;

use crate::criteria::local_folder;

/// Returns the folders of a node whose storage backend has these properties.
pub fn safety_folders(config: &Config, properties: Properties) -> SafetyFolders {
    let variable = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
    let storage = local_folder(&config.storage, properties);

    // systemd sets `STATE_DIRECTORY` to the persistent directories of the unit.
    let mut durable = Vec::from_iter(variable("STATE_DIRECTORY").iter().flat_map(env::split_paths));
    durable.extend(storage.zip(properties.spare_directory).map(|(folder, name)| folder.join(name)));
    durable.extend(config.peer_directory.clone());

    let mut temporary = Vec::from_iter(variable("TMPDIR").map(PathBuf::from));
    temporary.extend(["/var/tmp", "/tmp"].map(PathBuf::from));

    SafetyFolders { durable, temporary, storage: storage.map(PathBuf::from) }
}
