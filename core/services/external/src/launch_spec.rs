//! The description of how to start a program, and the checks of its file and its rights.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    os::unix::fs::MetadataExt,
    path::PathBuf,
};

use config::ProgramRights;
use logical::{Error, Program, Result};

use crate::launcher::{check_digest, check_folders, open_program};

/// The port of the clouds' metadata services, which hand out the credentials of the machine.
const METADATA_PORT: u16 = 80;

/// A program with all that its process depends on. A mount restarts its plugin when this value
/// changes.
#[derive(Clone, Eq, Hash, PartialEq)]
pub(crate) struct LaunchSpec {
    pub(crate) program: Program,
    pub(crate) path: PathBuf,
    pub(crate) rights: ProgramRights,
    /// Number of restarts that clients have requested. It serves only to make two values differ.
    pub(crate) restarts: u64,
}

impl LaunchSpec {
    /// Checks that the granted paths exist, and that the file has the expected digest. Blocks.
    pub(crate) fn check_file(&self) -> Result<(), String> {
        check_folders(&self.rights.folders)?;
        check_digest(open_program(&self.path)?, &self.path, &self.program.sha256)
    }

    /// Hashes this value with the metadata of its files. Blocks.
    pub(crate) fn fingerprint(&self) -> u64 {
        let file =
            self.path.metadata().ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
        let mut hasher = DefaultHasher::new();
        (self, file, check_folders(&self.rights.folders)).hash(&mut hasher);
        hasher.finish()
    }

    /// Fails if a registered command is a symbolic link that leaves `plugin_directory`.
    pub(crate) async fn check_symlink(&self) -> Result<()> {
        if self.program.is_declared {
            return Ok(());
        }
        let Some(folder) = self.path.parent() else { return Ok(()) };

        let command = &self.program.command;
        let unreadable = |error: std::io::Error| {
            Error::invalid(format!("cannot read the plugin file {}: {error}", self.path.display()))
        };
        let file = tokio::fs::canonicalize(&self.path).await.map_err(unreadable)?;
        if file.starts_with(tokio::fs::canonicalize(folder).await.map_err(unreadable)?) {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "the command {command:?} is a symbolic link that leaves plugin_directory; copy the \
             program into that directory, or declare it in the configuration"
        )))
    }

    /// Fails if the process could get the server's cloud or pod identity, although the namespace of
    /// its mount must not use that identity (`is_denied`).
    pub(crate) fn check_identity(&self, is_denied: bool) -> Result<(), String> {
        if is_denied && self.may_reach_server_identity() {
            return Err("its grants could give a namespace the identity of the server \
                        (disable_server_identity_in_namespaces)"
                .to_owned());
        }
        Ok(())
    }

    /// Reports whether the process could get the credentials of the server's cloud or pod identity.
    /// Each folder or environment variable that the plugin is given counts, whatever it contains.
    fn may_reach_server_identity(&self) -> bool {
        let ProgramRights { is_trusted, has_all_ports, ports, folders, variables, .. } =
            &self.rights;
        *is_trusted
            || *has_all_ports
            || ports.contains(&METADATA_PORT)
            || !(folders.is_empty() && variables.is_empty() && self.program.env.is_empty())
    }
}
