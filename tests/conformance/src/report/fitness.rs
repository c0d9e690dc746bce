//! The part of a report that says what the provider is fit for, and what was not tested.

use std::fmt;

use serde_json::{Value, json};

/// The conclusion from all cases of a run.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Fitness {
    /// Possible uses of the provider, such as `a cluster`, each with its result.
    pub uses: Vec<(&'static str, Fit)>,
    /// Faults that the run has not caused, each with the way to test it.
    pub untested: Vec<String>,
}

/// Whether a provider is fit for a use.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Fit {
    /// All cases that the use depends on have passed.
    Yes,
    /// No case has failed, but the use depends on further cases, which the text names. The text
    /// ends with the command that would run them.
    NotShown(String),
    /// The provider must not be used so, for this reason.
    No(String),
}

impl Fit {
    /// Returns the result as a word, and its reason.
    fn parts(&self) -> (&'static str, &str) {
        match self {
            Self::Yes => ("yes", ""),
            Self::NotShown(why) => ("not yet known", why),
            Self::No(why) => ("no", why),
        }
    }
}

impl Fitness {
    /// Returns the uses with their results, for the report in JSON.
    pub(super) fn json(&self) -> Value {
        let entry = |(name, fit): &(&str, Fit)| {
            let (result, why) = fit.parts();
            json!({ "use": name, "result": result, "why": why })
        };
        self.uses.iter().map(entry).collect()
    }

    /// Writes the faults that the run has not caused, after an empty line.
    pub(super) fn write_untested(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.untested.is_empty() {
            writeln!(f)?;
        }
        self.untested.iter().try_for_each(|fault| writeln!(f, "Not tested: {fault}"))
    }

    /// Writes one line for each use.
    pub(super) fn write_verdict(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.uses.iter().try_for_each(|(name, fit)| match fit.parts() {
            (result, "") => writeln!(f, "Fit for {name}: {result}"),
            (result, why) => writeln!(f, "Fit for {name}: {result}, because {why}"),
        })
    }
}

impl fmt::Display for Fitness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_untested(f)?;
        self.write_verdict(f)
    }
}
