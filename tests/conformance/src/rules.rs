//! The sentences of the three contracts, each with the cases that test it.
//!
//! A report lists each sentence that its run has not tested completely. `rules/tests.rs` compares
//! the tables with the doc comments of `plugin-api`, and with the faulty providers in
//! `tests/canaries`.

use crate::report::{CaseOutcome, Report, UntestedRule};

mod ha_lock;
mod seal;
mod storage;
#[cfg(test)]
mod tests;

/// Name and rules of each contract.
const CONTRACTS: [(&str, &[Rule]); 3] =
    [("storage", storage::RULES), ("ha-lock", ha_lock::RULES), ("seal", seal::RULES)];

/// Reason for a rule whose cases the options exclude.
pub(crate) const NOT_SELECTED: &str =
    "their cases were not selected; run without -only and CONFORMANCE_ONLY";

/// Reason for the rules of a clustered storage backend that only several nodes can test.
pub const ONE_NODE: &str = "replication, elections, membership and snapshots need the cases N01 \
                            to N04; run plugin test with -cluster";

/// One or more sentences of a contract.
struct Rule {
    text: &'static str,
    /// IDs of the cases that test the rule, separated by spaces.
    cases: &'static str,
    /// Names of the faulty providers that break the rule, separated by spaces.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the tests of the tables read it"))]
    canaries: &'static str,
    /// Reason why no case tests the rule. It completes "Not tested, because".
    gap: Option<&'static str>,
}

impl Rule {
    const fn tested(text: &'static str, cases: &'static str, canaries: &'static str) -> Self {
        Self { text, cases, canaries, gap: None }
    }

    const fn untested(text: &'static str, why: &'static str) -> Self {
        Self { gap: Some(why), ..Self::note(text) }
    }

    /// Returns sentences that demand nothing of a provider.
    const fn note(text: &'static str) -> Self {
        Self::tested(text, "", "")
    }

    /// Returns one entry for each reason why a run has not tested the rule completely.
    fn gaps(&self, contract: &'static str, report: &Report) -> Vec<UntestedRule> {
        let entry =
            |why: &str, cases| UntestedRule { contract, text: self.text, why: why.into(), cases };
        let mut gaps: Vec<_> = self.gap.map(|why| entry(why, Vec::new())).into_iter().collect();
        for id in self.cases.split_whitespace() {
            let why = match report.cases.iter().find(|it| it.id == id).map(|it| &it.outcome) {
                None => NOT_SELECTED,
                Some(CaseOutcome::Skip(why)) => why.as_str(),
                Some(_) => continue,
            };
            match gaps.iter_mut().find(|gap| gap.why == why) {
                Some(gap) => gap.cases.push(id),
                None => gaps.push(entry(why, vec![id])),
            }
        }
        gaps
    }
}

/// Returns the rules that the run of one contract has not tested completely.
pub(crate) fn untested(report: &Report) -> Vec<UntestedRule> {
    let Some((contract, rules)) = CONTRACTS.into_iter().find(|it| it.0 == report.contract) else {
        return Vec::new();
    };
    let is_clustered = report.capabilities.is_some_and(|it| it.clustered);
    let rules = rules.iter().chain(storage::CLUSTERED.iter().filter(|_| is_clustered));
    rules.flat_map(|rule| rule.gaps(contract, report)).collect()
}

/// Records that the storage case `D01` has passed without a kill of a process.
pub(crate) fn add_missing_kill(report: &mut Report) {
    let gaps = storage::NO_KILL.gaps("storage", report);
    report.untested_rules.extend(gaps);
}
