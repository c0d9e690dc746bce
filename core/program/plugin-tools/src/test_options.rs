//! Options of `plugin test`.

use std::{env, path::PathBuf, time::Duration};

use conformance::{Class, Options, ProgressLines};

use crate::error::{Error, Result};

/// Options of a test run of the conformance suite.
#[derive(Clone, Debug, Default)]
pub struct TestOptions {
    /// Length of the run of the conformance suite: `quick`, `full` or `soak`.
    pub class: Option<String>,
    /// Seed for random numbers, to repeat a run of the conformance suite.
    pub seed: Option<u64>,
    /// Conformance cases (`S01`) or groups (`S`) to run; all if empty.
    pub only: Vec<String>,
    /// Conformance cases or groups that may fail, each with the reason.
    pub exceptions: Vec<(String, String)>,
    /// Whether the provider loses its data when it is closed.
    pub volatile: bool,
    /// Lease time for HA locks in the conformance tests.
    pub ttl: Option<Duration>,
    /// Setting with the address of the provider's service, for tests of network faults.
    pub address_setting: Option<String>,
    /// Name of the provider setting that holds the password for its service.
    pub password_setting: Option<String>,
    /// Maximum number of connections that the provider opens.
    pub connections_max: Option<usize>,
    /// Shell command that stops the provider's service in an orderly way.
    pub stop_command: Option<String>,
    /// Shell command that kills the provider's service.
    pub kill_command: Option<String>,
    /// Shell command that starts the provider's service again.
    pub start_command: Option<String>,
    /// Shell command that rotates the key of a seal in its service, or `none` if the service cannot.
    pub rotate_command: Option<String>,
    /// Shell command that disables the key of a seal in its service.
    pub disable_command: Option<String>,
    /// Shell command that enables the key again.
    pub enable_command: Option<String>,
    /// Directory with the blobs of each version of a seal.
    pub blobs: Option<PathBuf>,
    /// Whether the author says that the provider uses no service.
    pub no_service: bool,
    /// Whether three real nodes use the provider during faults, after the other cases.
    pub cluster: bool,
    /// Receiver of a line for each step of the run.
    pub progress: ProgressLines,
    /// Names and values of the flags for the output, which the command for a deciding run repeats.
    pub output_flags: Vec<(&'static str, String)>,
}

impl TestOptions {
    /// Reports whether the author says that the seal's service cannot rotate its key.
    pub(crate) fn has_fixed_key(&self) -> bool {
        self.rotate_command.as_deref() == Some("none")
    }

    /// Returns the shell command that rotates the key of a seal.
    pub(crate) fn rotation(&self) -> Option<&str> {
        self.rotate_command.as_deref().filter(|_| !self.has_fixed_key())
    }

    /// Reports whether the author has chosen the class, with the flag or the environment variable.
    pub(crate) fn names_class(&self) -> bool {
        let is_class = |word: String| word.parse::<Class>().is_ok();
        self.class.is_some() || env::var("CONFORMANCE_CLASS").is_ok_and(is_class)
    }

    /// Returns the class of the run. `suite` has the selected cases, and the class from the
    /// environment variables.
    pub(crate) fn class_of_run(&self, suite: &Options) -> Result<Class> {
        if let Some(word) = &self.class {
            return word.parse().map_err(|error| Error::new(format!("-class={word}: {error}")));
        }
        if self.names_class() {
            return Ok(suite.class);
        }

        // A run that cannot say "yes" may be quick. But a seed repeats a case only in the same class.
        let cannot_decide = self.volatile || (!suite.only.is_empty() && self.seed.is_none());
        Ok(if cannot_decide { suite.class } else { Class::Full })
    }
}
