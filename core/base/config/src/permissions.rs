//! Checks the owner and the mode of the configuration and of plugins.
//!
//! As in Vault, the variable `ENABLE_FILE_PERMISSIONS_CHECK` turns the check on. The keys
//! `plugin_file_uid` and `plugin_file_permissions` change what it expects of plugins. Each also turns
//! the check of plugins on, because it would otherwise protect nothing.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use crate::{
    config::Config,
    env::Environment,
    error::{Error, Result},
    section::{Section, flag},
};

/// Bits of a mode that let the group or other users write.
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// Owner and mode that a file or folder must have.
#[derive(Clone, Copy)]
pub(crate) struct Expected {
    uid: u32,
    /// Exact mode. `None` accepts each mode that lets only the owner write.
    mode: Option<u32>,
}

impl Expected {
    /// Creates an expectation. The default owner is the user of this process.
    fn new(uid: Option<u32>, mode: Option<u32>) -> Self {
        Self { uid: uid.unwrap_or_else(|| rustix::process::geteuid().as_raw()), mode }
    }

    /// Returns what the check expects of the configuration, or `None` if the check is off.
    pub(crate) fn of_configuration(env: Environment<'_>) -> Result<Option<Self>> {
        let is_on = env.parsed("ENABLE_FILE_PERMISSIONS_CHECK", flag)?.unwrap_or(false);
        Ok(is_on.then(|| Self::new(None, None)))
    }

    /// Fails if a file or folder has another owner or mode.
    pub(crate) fn check(self, path: &Path) -> Result<()> {
        let file = path.display().to_string();
        let found = match fs::metadata(path) {
            Ok(found) => found,
            Err(source) => return Err(Error::Read { file, source }),
        };
        let uid = found.uid();
        let mode = found.mode() & 0o777;

        let problem = match self.mode {
            _ if uid != self.uid => {
                format!("belongs to the user {uid}; change its owner to {}", self.uid)
            }
            Some(wanted) if mode != wanted => {
                format!("has the mode {mode:o}; change it to {wanted:o} (plugin_file_permissions)")
            }
            None if mode & WRITABLE_BY_OTHERS != 0 => {
                format!("has the mode {mode:o}; let only its owner write to it")
            }
            _ => return Ok(()),
        };
        Err(Error::Permissions { file, problem })
    }
}

/// Checks the folder and the files of plugins, if the variable or a key asks for it.
pub(crate) fn check_plugins(
    root: &mut Section<'_>,
    config: &Config,
    env: Environment<'_>,
) -> Result<()> {
    let uid = root.parsed("plugin_file_uid", |text| {
        text.parse::<u32>().map_err(|_| format!("must be the number of a user, not \"{text}\""))
    })?;
    let mode = root.parsed("plugin_file_permissions", |text| {
        let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
        mode.ok_or_else(|| format!("must be an octal mode such as \"0750\", not \"{text}\""))
    })?;

    // In Vault, 0 selects the default of both keys.
    let (uid, mode) = (uid.filter(|uid| *uid != 0), mode.filter(|mode| *mode != 0));
    if uid.is_none() && mode.is_none() && Expected::of_configuration(env)?.is_none() {
        return Ok(());
    }
    let expected = Expected::new(uid, mode);

    let folder = config.plugin_directory.clone();
    let base = folder.clone().unwrap_or_default();
    let files = config.plugins.iter().filter_map(|plugin| plugin.settings.get("path"));
    let files = files.chain(config.programs.iter().filter_map(|it| Some(&it.file.as_ref()?.0)));
    let paths: Vec<PathBuf> = folder.into_iter().chain(files.map(|file| base.join(file))).collect();
    paths.iter().try_for_each(|path| expected.check(path))
}
