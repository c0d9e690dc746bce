//! The `plugin` stanzas of the configuration that concern external programs.
//!
//! A stanza *declares* a program by naming its file. With `api_registration`, it makes a plugin
//! *registrable*: clients may register programs under its name, which get the stanza's rights.

use std::path::PathBuf;

use config::{Config, ProgramRights, ProgramStanza};
use logical::{Error, Program, ProgramKind, Result};

use crate::launch_spec::LaunchSpec;

/// Minimum value of the limit `memory`. A lower one is a mistake, because no plugin could start.
const MEMORY_BYTES_MIN: u64 = 16 << 20;

#[derive(Default)]
pub(crate) struct Stanzas {
    /// The setting `plugin_directory`.
    pub(crate) folder: Option<PathBuf>,
    /// All declared programs, also those of seals.
    pub(crate) declared: Vec<LaunchSpec>,
    pub(crate) registrable: Vec<Registrable>,
}

/// A plugin whose stanza has `api_registration`.
pub(crate) struct Registrable {
    pub(crate) kind: ProgramKind,
    pub(crate) name: String,
    pub(crate) rights: ProgramRights,
}

impl Stanzas {
    pub(crate) fn read(config: &Config) -> Result<Self, String> {
        let mut stanzas = Self { folder: config.plugin_directory.clone(), ..Self::default() };
        for stanza in &config.programs {
            let ProgramStanza { location, kind, name, .. } = stanza;
            stanzas
                .add(stanza)
                .map_err(|why| format!("{location}: plugin {kind:?} {name:?}: {why}"))?;
        }
        Ok(stanzas)
    }

    pub(crate) fn find_registrable(&self, kind: ProgramKind, name: &str) -> Option<&Registrable> {
        self.registrable.iter().find(|it| it.kind == kind && it.name == name)
    }

    fn add(&mut self, stanza: &ProgramStanza) -> Result<()> {
        let kind =
            ProgramKind::from_name(&stanza.kind).ok_or_else(|| Error::invalid("unknown kind"))?;
        Program::check_name(&stanza.name)?;
        if stanza.rights.memory_bytes < MEMORY_BYTES_MIN {
            return Err(Error::invalid("the limit memory must be at least 16MiB; name its unit"));
        }

        if stanza.api_registration {
            self.add_registrable(kind, stanza)?;
        }
        self.add_declared(kind, stanza)
    }

    fn add_registrable(&mut self, kind: ProgramKind, stanza: &ProgramStanza) -> Result<()> {
        if kind == ProgramKind::Kms {
            return Err(Error::invalid("a seal is not in the catalog; remove api_registration"));
        }
        if self.folder.is_none() {
            return Err(Error::invalid("api_registration needs plugin_directory"));
        }
        if self.find_registrable(kind, &stanza.name).is_some() {
            return Err(Error::invalid("only one of its stanzas may have api_registration"));
        }

        self.registrable.push(Registrable {
            kind,
            name: stanza.name.clone(),
            rights: stanza.rights.clone(),
        });
        Ok(())
    }

    /// Adds the program of a stanza, if the stanza names a file.
    fn add_declared(&mut self, kind: ProgramKind, stanza: &ProgramStanza) -> Result<()> {
        let Some((command, sha256)) = stanza.file.clone() else { return Ok(()) };
        let name = stanza.name.clone();
        let version = Program::parse_version(&stanza.version)?;

        // A mount chooses its plugin by name and version, but a seal only by name.
        let is_same = |LaunchSpec { program: it, .. }: &LaunchSpec| {
            it.kind == kind
                && it.name == name
                && (it.version == version || kind == ProgramKind::Kms)
        };
        if self.declared.iter().any(is_same) {
            let what = if kind == ProgramKind::Kms { "name" } else { "version" };
            return Err(Error::invalid(format!(
                "an earlier stanza has this {what}; give each its own"
            )));
        }

        let path = self.folder.clone().unwrap_or_default().join(&command);
        let program = Program {
            kind,
            name,
            version,
            command,
            sha256,
            args: stanza.args.clone(),
            env: stanza.env.clone(),
            is_declared: true,
        };
        program.check()?;
        self.declared.push(LaunchSpec {
            program,
            path,
            rights: stanza.rights.clone(),
            restarts: 0,
        });
        Ok(())
    }
}
