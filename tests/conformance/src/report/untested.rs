//! The part of a report that lists the sentences of the contracts which the run has not tested.

use std::fmt;

use crate::rules::NOT_SELECTED;

/// Sentences of a contract that a run has not tested, or only in part.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct UntestedRule {
    /// `storage`, `ha-lock` or `seal`.
    pub contract: &'static str,
    /// The sentences, as the contract has them.
    pub text: &'static str,
    /// The reason, with the option that enables the cases if there is one.
    pub why: String,
    /// IDs of the cases that did not run. Empty if the suite has no such case.
    pub cases: Vec<&'static str>,
}

impl fmt::Display for UntestedRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.contract, self.text)?;
        if self.cases.is_empty() { Ok(()) } else { write!(f, " ({})", self.cases.join(", ")) }
    }
}

/// Writes the rules, grouped by their reason. Rules whose cases were not selected are only counted,
/// so that the report of a single case stays short.
pub(super) fn write(f: &mut fmt::Formatter<'_>, rules: &[UntestedRule]) -> fmt::Result {
    let mut left: Vec<&UntestedRule> = rules.iter().collect();
    if !left.is_empty() {
        writeln!(f)?;
    }
    while let Some(UntestedRule { why, .. }) = left.first().copied() {
        let mut group = left.iter().filter(|rule| rule.why == *why);
        if why == NOT_SELECTED {
            writeln!(f, "Not tested: {} rules, because {why}", group.count())?;
        } else {
            writeln!(f, "Not tested, because {why}:")?;
            group.try_for_each(|rule| writeln!(f, "  {rule}"))?;
        }
        left.retain(|rule| rule.why != *why);
    }
    Ok(())
}
