//! Starts programs without a server, for `operator diagnose` and `plugin doctor`.

use std::{fmt, path::Path, sync::Arc, time::Duration};

use config::ProgramRights;
use logical::{MountInfo, Program, ProgramKind};

use crate::{
    ExternalPlugins, launch_spec::LaunchSpec, shared_state::SharedState, start_error::StartError,
};

/// A program of the configuration. It is displayed like the head of its stanza.
pub struct DeclaredPlugin {
    shared: Arc<SharedState>,
    launch: LaunchSpec,
}

impl DeclaredPlugin {
    /// Returns the declared programs of all kinds.
    pub fn all(plugins: &ExternalPlugins) -> Vec<Self> {
        let declared = |launch| Self { shared: Arc::clone(&plugins.0), launch };
        plugins.launches().into_iter().map(declared).collect()
    }

    /// Returns the programs whose stanzas name this file. If there are none, returns the programs
    /// with the same file name, changed to run this file.
    pub fn of_file(plugins: &ExternalPlugins, file: &Path) -> Vec<Self> {
        let real = file.canonicalize().ok();
        let is_same = |it: &Self| real.is_some() && it.launch.path.canonicalize().ok() == real;

        let mut all = Self::all(plugins);
        if all.iter().any(is_same) {
            all.retain(is_same);
        } else {
            all.retain(|it| it.launch.path.file_name() == file.file_name());
        }

        for plugin in &mut all {
            file.clone_into(&mut plugin.launch.path);
        }
        all
    }

    /// Reports whether the stanza lacks `trust = "full"`.
    pub fn is_confined(&self) -> bool {
        !self.launch.rights.is_trusted
    }

    /// Checks the digest of the program, and that its granted paths exist. Blocks, and runs nothing.
    pub fn check_file(&self) -> Result<(), String> {
        self.launch.check_file()
    }

    /// Starts the program as a server does before a new mount. Both results are sentences for a report.
    pub async fn try_out(&self) -> Result<String, String> {
        match self.shared.try_out(self.launch.clone(), MountInfo::default()).await {
            Ok(_) if self.is_confined() => Ok(format!("{self} starts confined")),
            Ok(_) => Ok(format!("{self} starts with full trust")),
            Err(error) => Err(format!("{self} does not start: {}", error.into_cause())),
        }
    }
}

impl fmt::Display for DeclaredPlugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Program { kind, name, version, .. } = &self.launch.program;
        f.write_str(format!("plugin {:?} {name:?} {version}", kind.name()).trim_end())
    }
}

/// Starts a program that has no stanza, confined and without grants. Tries each kind of plugin, and
/// returns the name of the first kind that starts. The error is the cause of the failure.
pub async fn try_undeclared(path: &Path, sha256: &str) -> Result<&'static str, String> {
    let rights = ProgramRights {
        memory_bytes: 1 << 30,
        call_time: Duration::from_secs(30),
        log_lines_per_second: 100,
        ..ProgramRights::default()
    };
    let shared = SharedState::default();

    for kind in [ProgramKind::Secret, ProgramKind::Auth, ProgramKind::Database, ProgramKind::Kms] {
        let program = undeclared_program(kind, sha256);
        let launch =
            LaunchSpec { program, path: path.to_owned(), rights: rights.clone(), restarts: 0 };
        match shared.try_out(launch, MountInfo::default()).await {
            Err(StartError::OtherKind(_)) => {}
            Err(StartError::Failed(cause)) => return Err(cause),
            Ok(_) => return Ok(kind.name()),
        }
    }
    Err("it is a plugin for another product; use one for Vault or OpenBao".to_owned())
}

fn undeclared_program(kind: ProgramKind, sha256: &str) -> Program {
    Program {
        kind,
        name: "undeclared".to_owned(),
        version: String::new(),
        command: String::new(),
        sha256: sha256.to_owned(),
        args: Vec::new(),
        env: Vec::new(),
        is_declared: true,
    }
}
