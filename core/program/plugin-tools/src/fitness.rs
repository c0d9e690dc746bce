//! Decides from the results of a run what the provider is fit for, and lists what was not tested.
//!
//! A provider is fit for a [`Use`] only after a deciding run: one of the class `full` or `soak`,
//! with all cases. Each case that the use depends on must have passed. A skipped case counts
//! against the verdict, unless its own reason shows that the use does not need it.
//! `docs/reference/plugins/conformance.md` explains the letters in the IDs of cases, such as `H`
//! for the HA lock.

use conformance::{Case, CaseOutcome, Class, Fit, Fitness, Lack, Report};

pub(crate) use self::command::Invocation;

mod command;
#[cfg(test)]
mod tests;

/// What is known about the provider and the run, beside the results of the cases.
#[derive(Clone, Copy, Default)]
pub(crate) struct Facts {
    /// The provider may use a service. Otherwise faults of a service or of the network do not apply.
    pub(crate) has_service: bool,
    /// The storage backend declares that only one process can open it.
    pub(crate) is_local: bool,
    /// The case `D01` has killed no process.
    pub(crate) lacks_kill: bool,
    /// The address of the service is an HTTPS URL, so the provider must handle HTTP errors.
    pub(crate) uses_https: bool,
}

/// A way to use a provider.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Use {
    OneNode,
    SeveralSeals,
    Cluster,
}

/// A finished run.
struct Run<'a> {
    report: &'a Report,
    facts: Facts,
    invocation: &'a Invocation<'a>,
}

const LATE_WRITES: &str = "writes that the kernel, a proxy or the service delays by more than 5 s; \
                           without batches and checks, a cluster uses the timed write gate, which \
                           assumes none";

/// Returns the conclusion from a report.
pub(crate) fn of(report: &Report, facts: Facts, invocation: &Invocation<'_>) -> Fitness {
    let run = Run { report, facts, invocation };
    let mut uses = Vec::new();
    if run.serves_one_node() {
        uses.push(("one node", run.fit(Use::OneNode)));
    }
    if run.has_tested("seal") {
        uses.push(("one of several seals", run.fit(Use::SeveralSeals)));
    }
    uses.push(("a cluster", run.fit(Use::Cluster)));

    let untested = if report.is_partial { Vec::new() } else { run.untestable() };
    Fitness { uses, untested }
}

impl Run<'_> {
    /// Returns the verdict for one use. A reason against the use takes precedence over a gap in the
    /// run.
    fn fit(&self, wanted: Use) -> Fit {
        if let Some(why) = self.objection(wanted) {
            return Fit::No(why);
        }

        let gaps = self.gaps(wanted);
        let why = if self.report.is_partial {
            "only selected cases ran".to_owned()
        } else if self.report.class == Class::Quick {
            // Without `-class`, the reason for skipping the real server also makes a run quick.
            let mut server = self.cases(wanted).filter(|case| case.id == "R01");
            let gap = server.find_map(|case| self.gap(case, wanted));
            format!(
                "the run was quick{}",
                gap.map(|it| format!(", and lacks {it}")).unwrap_or_default()
            )
        } else if !gaps.is_empty() {
            format!("the run lacks {}", gaps.join(", "))
        } else {
            return Fit::Yes;
        };
        Fit::NotShown(why + &command::advice(self, wanted))
    }

    /// Returns the reason why the provider must not be used in this way, if the run has found one.
    fn objection(&self, wanted: Use) -> Option<String> {
        // A case with a warning has found a mistake that the server tolerates.
        let failed = self.cases(wanted).filter(|case| {
            matches!(case.outcome, CaseOutcome::Fail(_) | CaseOutcome::Excused { .. })
                && case.warning().is_none()
        });
        let failed: Vec<&str> = failed.map(|case| case.id).collect();

        if !failed.is_empty() {
            Some(format!("{} failed", failed.join(", ")))
        } else if self.invocation.options.volatile {
            Some("the provider keeps its data in memory (-volatile)".into())
        } else if wanted != Use::Cluster {
            None
        } else if self.facts.is_local {
            Some("only one process can open a local storage backend".into())
        } else {
            let why = "no second instance shares the data; a shared backend may need ha_enabled";
            self.is_exclusive().then(|| why.into())
        }
    }

    /// Returns what the run lacks for a use, each gap once.
    fn gaps(&self, wanted: Use) -> Vec<String> {
        let mut gaps = Vec::new();
        for gap in self.cases(wanted).filter_map(|case| self.gap(case, wanted)) {
            if !gaps.contains(&gap) {
                gaps.push(gap);
            }
        }

        if self.has_tested("storage") && self.facts.lacks_kill {
            gaps.push("a kill of the process that runs the provider".into());
        }

        // These cases are in the report only if the run has reached them.
        let is_absent = |id| self.report.cases.iter().all(|case| case.id != id);
        if self.serves_one_node() && is_absent("R01") {
            gaps.push("a real server".into());
        }
        if wanted == Use::Cluster && is_absent("N01") {
            gaps.push("three real nodes under faults".into());
        }
        gaps
    }

    /// Returns what the run lacks for a case, if the case was skipped and the use needs it.
    fn gap(&self, case: &Case, wanted: Use) -> Option<String> {
        let Facts { has_service, uses_https, .. } = self.facts;
        let (lack, why) = case.lack()?;

        let (is_needed, name) = match lack {
            Lack::Network => (has_service, "faults of the network"),
            Lack::PlainHttp => (uses_https, "HTTP errors (test with an http:// address)"),
            Lack::Crash => (has_service, "a crash of the service"),
            Lack::Rotation => {
                let has_rotation = has_service && !self.invocation.options.has_fixed_key();
                (has_rotation, "a rotation of the key")
            }
            Lack::SealOutage => {
                (wanted == Use::SeveralSeals, "an outage that the seal reports (K07)")
            }
            // One node opens one instance, and `is_exclusive` decides this for a cluster.
            Lack::SecondInstance => return None,
            _ => return Some(format!("{} ({why})", case.id)),
        };
        is_needed.then(|| name.to_owned())
    }

    /// Returns the cases that a use depends on. A single node uses no HA lock. The cases `N` always
    /// count, because their failure can mean lost data.
    fn cases(&self, wanted: Use) -> impl Iterator<Item = &Case> {
        let counts = move |case: &&Case| wanted == Use::Cluster || !case.id.starts_with('H');
        self.report.cases.iter().filter(counts)
    }

    fn has_tested(&self, contract: &str) -> bool {
        self.report.contract.split(',').any(|tested| tested == contract)
    }

    /// Reports whether the provider is more than an HA lock.
    fn serves_one_node(&self) -> bool {
        self.has_tested("storage") || self.has_tested("seal")
    }

    /// Reports whether the nodes store the data themselves.
    fn is_clustered(&self) -> bool {
        self.report.capabilities.is_some_and(|it| it.clustered)
    }

    /// Reports whether nodes would have to share the provider's data, and a second instance cannot.
    fn is_exclusive(&self) -> bool {
        let mut lacks = self.report.cases.iter().filter_map(Case::lack);
        !self.is_clustered() && lacks.any(|(lack, _)| lack == Lack::SecondInstance)
    }

    /// Returns a line for each fault that no run can cause.
    fn untestable(&self) -> Vec<String> {
        let Facts { has_service, is_local, .. } = self.facts;
        let is_shared = !is_local
            && !self.invocation.options.volatile
            && !self.is_clustered()
            && !self.is_exclusive();
        let used = self.report.capabilities.map(storage::used_by_new_cluster);
        let is_gated = is_shared && used.is_some_and(storage::needs_write_gate);

        let faults = [
            (has_service, "a certificate with a wrong name"),
            (has_service, "changes of the clock"),
            (has_service, "a failover within the service"),
            (self.is_clustered(), "a network partition between the nodes"),
            (is_gated, LATE_WRITES),
            (
                self.has_tested("storage"),
                "a loss of power; a killed process keeps what it has not synced to disk",
            ),
        ];
        let faults = faults.into_iter().filter(|(applies, _)| *applies);
        faults.map(|(_, fault)| fault.to_owned()).collect()
    }
}
