//! The options of a conformance run: duration, seed, selected cases and known failures.

use std::{fmt, str::FromStr, sync::Arc};

use crate::random;

/// Size of a conformance run, which sets the amount of data and repetitions.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Class {
    /// A conformance run that takes less than a minute with a local provider.
    #[default]
    Quick,
    /// A conformance run that takes minutes, with more data and more repetitions.
    Full,
    /// A conformance run that takes hours, with ten times as many repetitions as `Full`.
    Soak,
}

/// A known failure of a conformance case. The case runs, and the report shows the reason.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Exception {
    /// ID of the conformance case (`L07`) or group (`L`) that may fail.
    pub id: String,
    /// Reason why the conformance case may fail.
    pub reason: String,
}

/// The options of a conformance run.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of a conformance run, which sets the amount of data and repetitions.
    pub class: Class,
    /// Seed of all random numbers in the conformance run.
    pub seed: u64,
    /// IDs of the conformance cases (`S01`) and groups (`S`) to run. If empty, all cases run.
    pub only: Vec<String>,
    /// Conformance cases that are known to fail, with their reasons.
    pub exceptions: Vec<Exception>,
    /// Receiver of a line for each case that begins.
    pub progress: ProgressLines,
}

/// A function that shows the progress of a run to its user. The default shows nothing.
#[derive(Clone, Default)]
pub struct ProgressLines(Option<Arc<ShowLine>>);

type ShowLine = dyn Fn(&str) + Send + Sync;

impl ProgressLines {
    /// Passes each line to `show`.
    pub fn new(show: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(show)))
    }

    /// Shows a line.
    pub fn show(&self, line: &str) {
        self.0.iter().for_each(|show| show(line));
    }
}

impl fmt::Debug for ProgressLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProgressLines")
    }
}

/// The error for a conformance run size other than `quick`, `full` and `soak`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct UnknownClass;

impl Options {
    /// Returns options that run all conformance cases, with a new random seed.
    pub fn of(class: Class) -> Self {
        let (only, exceptions, progress) = Default::default();
        Self { class, seed: random::seed(), only, exceptions, progress }
    }

    /// Reads the options from the environment variables `CONFORMANCE_CLASS` (`quick`, `full`,
    /// `soak`), `CONFORMANCE_SEED` and `CONFORMANCE_ONLY` (for example `S,L07`).
    /// `CONFORMANCE_FULL=1` means `CONFORMANCE_CLASS=full`.
    pub fn from_environment() -> Self {
        let variable = |name| std::env::var(name).ok();
        let word = variable("CONFORMANCE_CLASS").and_then(|word| word.parse().ok());
        let full = variable("CONFORMANCE_FULL").map(|_| Class::Full);
        let mut options = Self::of(word.or(full).unwrap_or_default());
        let only = variable("CONFORMANCE_ONLY").unwrap_or_default();
        options.only =
            only.split(',').map(str::trim).filter(|id| !id.is_empty()).map(Into::into).collect();
        options
    }

    /// Returns the key prefix of the conformance run, which ends in `/`.
    pub(crate) fn run_prefix(&self) -> String {
        format!("conformance/{:08x}/", self.seed as u32)
    }

    /// Reports whether a conformance case is selected.
    pub fn selects(&self, id: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|name| matches(name, id))
    }

    /// Returns the reason why a conformance case may fail, if it is a known failure.
    pub(crate) fn exception(&self, id: &str) -> Option<&str> {
        let found = self.exceptions.iter().find(|exception| matches(&exception.id, id));
        found.map(|exception| exception.reason.as_str())
    }
}

/// Reports whether a name is the ID of a conformance case or of its group.
fn matches(name: &str, id: &str) -> bool {
    name == id || (!name.is_empty() && name == id.trim_end_matches(|c: char| c.is_ascii_digit()))
}

impl Class {
    /// Chooses a count by the size of the conformance run: `quick`, `full`, or ten times `full` for
    /// a soak run.
    pub(crate) fn sized(self, quick: usize, full: usize) -> usize {
        match self {
            Self::Quick => quick,
            Self::Full => full,
            Self::Soak => full.saturating_mul(10),
        }
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Quick => "quick",
            Self::Full => "full",
            Self::Soak => "soak",
        })
    }
}

impl FromStr for Class {
    type Err = UnknownClass;

    fn from_str(word: &str) -> Result<Self, UnknownClass> {
        match word {
            "quick" => Ok(Self::Quick),
            "full" => Ok(Self::Full),
            "soak" => Ok(Self::Soak),
            _ => Err(UnknownClass),
        }
    }
}

impl fmt::Display for UnknownClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the class must be quick, full or soak")
    }
}

impl std::error::Error for UnknownClass {}
