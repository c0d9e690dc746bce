//! The readiness of the standbys, as the active node sees it.

use replication::link::{DifferenceKind, Profile, check_release};
use sys::{Difference, Fault, Finding, HaNode, Readiness, ReadinessState};

use super::compare::{Candidate, compare};
use crate::{facts::Facts, readiness};

/// Compares a standby with this active node.
pub(crate) fn readiness_of(facts: &Facts, standby: &HaNode) -> Readiness {
    if let Some(problem) = release_problem(facts, standby) {
        let finding = Fault::STANDBY_NOT_READY.about("release", format!("the standby {problem}"));
        let differences = vec![Difference { kind: DifferenceKind::Outage, finding }];
        return Readiness { state: ReadinessState::NotReady, reason: None, differences };
    }

    let unknown = Profile::default();
    let profile = standby.profile.as_deref().unwrap_or(&unknown);
    compare(&readiness::profile(facts), profile, Candidate::Standby, "the standby")
}

/// Returns why the release of a standby must not replace this active node. The text completes a
/// sentence that begins with the standby.
pub(crate) fn release_problem(facts: &Facts, standby: &HaNode) -> Option<String> {
    if let Err(problem) = check_release(&standby.version) {
        return Some(problem);
    }

    let format = facts.state.load().active()?.format.get();
    (standby.data_format < format).then(|| {
        format!(
            "cannot become active, because its release lacks data format {format}; upgrade or stop it"
        )
    })
}

/// Returns a condition for each difference of a standby.
pub fn conditions(facts: &Facts) -> Vec<Finding> {
    let mut all = Vec::new();
    for standby in facts.current_standbys() {
        for Difference { finding, .. } in readiness_of(facts, &standby).differences {
            let is_unready =
                finding.is(Fault::STANDBY_NOT_READY) && facts.may_become_active(&standby);
            let fault = if is_unready { Fault::STANDBY_NOT_READY } else { Fault::STANDBY_DIFFERS };
            all.push(fault.because(finding.message()).on(&standby.name));
        }
    }
    all
}

/// Logs the differences of a standby that its previous heartbeat did not show.
pub(crate) fn warn_of_differences(facts: &Facts, standby: &HaNode, before: Option<&HaNode>) {
    if before.is_some_and(|it| it.profile == standby.profile) {
        return;
    }

    let known = before.map(|it| readiness_of(facts, it).differences).unwrap_or_default();
    for new in readiness_of(facts, standby).differences {
        if !known.iter().any(|it| it.kind == new.kind && it.finding.subject == new.finding.subject)
        {
            let text = new.finding.message();
            tracing::warn!(standby = standby.name, "a failover would change the service: {text}");
        }
    }
}
