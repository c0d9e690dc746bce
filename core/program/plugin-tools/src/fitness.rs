//! Decides from the results of a run what the provider is fit for, and lists what was not tested.
//!
//! A provider is fit for a [`Use`] if no relevant case has failed, and the run has caused all
//! [`FAULTS`] that the use depends on. A skipped case means that its fault was not caused.
//! `docs/reference/plugins/conformance.md` explains the letters in the IDs of cases, such as `H`
//! for the HA lock.

use conformance::{CaseOutcome, Fit, Fitness, Report};

#[cfg(test)]
mod tests;

/// What is known about the provider and the run, beside the results of the cases.
#[derive(Clone, Copy, Default)]
pub(crate) struct Facts {
    /// The provider keeps its data in memory.
    pub(crate) is_volatile: bool,
    /// The provider may use a service. Otherwise faults of a service or of the network do not apply.
    pub(crate) has_service: bool,
    /// Only selected cases have run.
    pub(crate) is_partial: bool,
    /// The storage backend declares that only one process can open it.
    pub(crate) is_local: bool,
    /// The case `D01` has killed no process.
    pub(crate) lacks_kill: bool,
}

/// A way to use a provider. Each use also depends on the faults of the uses before it.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Use {
    OneNode,
    SeveralSeals,
    Cluster,
}

/// A fault that a run causes only with certain flags or providers.
struct Fault {
    name: &'static str,
    remedy: &'static str,
    /// Whether the fault exists only for a provider with a service.
    needs_service: bool,
    /// The cases that cause the fault, each with the least demanding use that depends on it.
    cases: &'static [(&'static str, Use)],
}

const KILL: &str = "a kill of the process that runs the provider";
const ADD_CLUSTER: &str = "add -cluster";
const LATE_WRITES: &str = "writes that the kernel, a proxy or the service delays by more than 5 s; \
                           without batches and checks, a cluster uses the timed write gate, which \
                           assumes none";

const FAULTS: [Fault; 5] = [
    Fault {
        name: "opening the provider again",
        remedy: "it must keep its data, and run without -volatile",
        needs_service: false,
        cases: &[("D01", Use::OneNode), ("D03", Use::OneNode), ("H13", Use::Cluster)],
    },
    Fault {
        name: "a second instance on the same data",
        remedy: "the provider must allow one",
        needs_service: false,
        cases: &[("S05", Use::Cluster), ("H20", Use::Cluster)],
    },
    Fault {
        name: "faults of the network",
        remedy: "add -address-setting, or -no-service if there is no service",
        needs_service: true,
        cases: &[
            ("F05", Use::OneNode),
            ("F15", Use::OneNode),
            ("F18", Use::OneNode),
            ("H14", Use::Cluster),
            ("H15", Use::Cluster),
            ("K17", Use::OneNode),
        ],
    },
    Fault {
        name: "a crash of the service",
        remedy: "add -kill-command and -start-command",
        needs_service: true,
        cases: &[("D05", Use::OneNode), ("H17", Use::Cluster), ("K16", Use::OneNode)],
    },
    Fault {
        name: "three real nodes under faults",
        remedy: ADD_CLUSTER,
        needs_service: false,
        cases: &[("N01", Use::Cluster)],
    },
];

/// Cases that open one node's data twice, or reopen its lock. Neither happens to a clustered
/// backend, so it may skip them.
const OF_SHARED_DATA: [&str; 3] = ["S05", "H13", "H20"];

/// Cases that no use depends on, because `plugin test` cannot always cause their faults.
const OPTIONAL: [(&[&str], &str); 4] = [
    (&["D04", "H11"], "an orderly restart of the service; add -stop-command and -start-command"),
    (&["F06"], "a wrong password; add -password-setting"),
    (&["F07"], "a certificate with a wrong name"),
    (&["Y06", "H12"], "changes of the clock"),
];

/// Returns the conclusion from a report.
pub(crate) fn of(report: &Report, facts: Facts) -> Fitness {
    let has = |contract| report.contract.split(',').any(|tested| tested == contract);
    let mut uses = Vec::new();
    if has("storage") || has("seal") {
        uses.push(("one node", fit(report, facts, Use::OneNode)));
    }
    if has("seal") {
        uses.push(("one of several seals", fit(report, facts, Use::SeveralSeals)));
    }
    uses.push(("a cluster", fit(report, facts, Use::Cluster)));

    let untested = if facts.is_partial { Vec::new() } else { untested(report, facts) };
    Fitness { uses, untested }
}

/// Returns the IDs of the failed or excused cases that a use depends on.
fn failed_cases(report: &Report, wanted: Use) -> Vec<&str> {
    // A single node uses no HA lock, so the cases `H` count only for a cluster. The cases `N`
    // always count, because their failure can mean lost data.
    let counts = |id: &str| wanted == Use::Cluster || !id.starts_with('H');
    // A case with a warning has found a mistake that the server tolerates.
    let cases = report.cases.iter().filter(|case| counts(case.id) && case.warning().is_none());
    let failed = cases
        .filter(|case| matches!(case.outcome, CaseOutcome::Fail(_) | CaseOutcome::Excused { .. }));
    failed.map(|case| case.id).collect()
}

/// Returns the verdict for one use. A reason against the use takes precedence over a gap in the
/// run.
fn fit(report: &Report, facts: Facts, wanted: Use) -> Fit {
    let failed = failed_cases(report, wanted);
    let mut missing: Vec<&str> =
        skipped_faults(report, facts, wanted).map(|fault| fault.name).collect();
    if lacks_kill(report, facts) {
        missing.push(KILL);
    }

    if !failed.is_empty() {
        Fit::No(format!("{} failed", failed.join(", ")))
    } else if facts.is_volatile {
        Fit::No("the provider keeps its data in memory (-volatile)".into())
    } else if wanted == Use::Cluster && facts.is_local {
        Fit::No("only one process can open a local storage backend".into())
    } else if facts.is_partial {
        Fit::NotShown("only selected cases ran".into())
    } else if !missing.is_empty() {
        Fit::NotShown(format!("the run lacks {}", missing.join(", ")))
    } else if wanted == Use::SeveralSeals && facts.has_service && is_skipped(report, "K07") {
        Fit::NotShown("the run lacks an outage of the service (K07)".into())
    } else {
        Fit::Yes
    }
}

/// Reports whether the nodes store the data themselves.
fn is_clustered(report: &Report) -> bool {
    report.capabilities.is_some_and(|it| it.clustered)
}

/// Reports whether the run has tested a storage, but has killed no process that used it. Only the
/// report of a storage has capabilities, and both `D01` and `N01` kill a process.
fn lacks_kill(report: &Report, facts: Facts) -> bool {
    report.capabilities.is_some() && facts.lacks_kill && is_skipped(report, "N01")
}

/// Returns the faults that a use depends on and that the run has not caused.
fn skipped_faults(
    report: &Report,
    facts: Facts,
    wanted: Use,
) -> impl Iterator<Item = &'static Fault> {
    let is_missing = move |(id, from): &(&str, Use)| {
        let is_needless = is_clustered(report) && OF_SHARED_DATA.contains(id);
        *from <= wanted && !is_needless && is_skipped(report, id)
    };
    let applies = move |fault: &&Fault| facts.has_service || !fault.needs_service;
    FAULTS.iter().filter(applies).filter(move |fault| fault.cases.iter().any(is_missing))
}

/// Reports whether a case of the tested contracts was skipped. `N01` is in the report only if it
/// has run.
fn is_skipped(report: &Report, id: &str) -> bool {
    match report.cases.iter().find(|case| case.id == id) {
        Some(case) => matches!(case.outcome, CaseOutcome::Skip(_)),
        None => id == "N01",
    }
}

/// Returns a line for each fault that the run has not caused.
fn untested(report: &Report, facts: Facts) -> Vec<String> {
    // A local backend cannot serve a cluster, so the faults of a cluster are not listed for it.
    let testable = if facts.is_local { Use::OneNode } else { Use::Cluster };
    let faults = skipped_faults(report, facts, testable);
    // A plugin need not declare its placement, but S05 shows whether instances share the data.
    let is_unshared = facts.is_volatile || (is_skipped(report, "S05") && !is_clustered(report));
    let lines = faults.map(|fault| match fault.remedy {
        ADD_CLUSTER if is_unshared => format!("{}; they need shared data", fault.name),
        remedy => format!("{}; {remedy}", fault.name),
    });
    let mut all: Vec<String> = lines.collect();

    if facts.has_service {
        let skipped =
            OPTIONAL.iter().filter(|(ids, _)| ids.iter().any(|id| is_skipped(report, id)));
        all.extend(skipped.map(|(_, text)| (*text).to_owned()));
        all.push("a failover within the service".to_owned());
    }

    // The remaining faults concern only a storage.
    if report.capabilities.is_some() {
        if is_clustered(report) {
            all.push("a network partition between the nodes".to_owned());
        }
        if testable == Use::Cluster
            && !is_unshared
            && !is_clustered(report)
            && report.capabilities.is_some_and(storage::needs_write_gate)
        {
            all.push(LATE_WRITES.to_owned());
        }
        if lacks_kill(report, facts) {
            all.push(format!("{KILL}; D01 must pass, and -config must not be a pipe"));
        }
        all.push(
            "a loss of power; a killed process keeps what it has not synced to disk".to_owned(),
        );
    }
    all
}
