//! The readiness of the standbys, as the active node sees it.

use std::collections::BTreeMap;

use logical::duration;
use replication::link::{DifferenceKind, Profile, supported_format};
use sys::{Condition, Difference, Fault, HaNode, Readiness, ReadinessState};

use super::compare::{Candidate, MISSING, compare, stanzas};
use crate::{facts::Facts, readiness};

/// Maximum number of conditions about one standby.
const CONDITIONS_MAX: usize = 8;

/// Compares a standby with this active node.
pub(crate) fn readiness_of(facts: &Facts, standby: &HaNode) -> Readiness {
    let own = readiness::profile(facts);
    let mut readiness = match &standby.profile {
        Some(profile) => compare(&own, profile, Candidate::Standby, "the standby"),
        None => {
            let own = settings_for_older_releases(facts, &own);
            let theirs = partial(standby.settings.as_ref().unwrap_or(&own));
            compare(&partial(&own), &theirs, Candidate::Standby, "the standby")
        }
    };

    if let Some(format) = missing_format(facts, standby) {
        readiness.state = ReadinessState::NotReady;
        let message = format!(
            "the standby cannot become active, because its release lacks data format {format}; \
             upgrade or stop it"
        );
        let kind = DifferenceKind::Outage;
        let subject = "data format".to_owned();
        readiness.differences.insert(0, Difference { kind, subject, message });
    }
    readiness
}

/// Returns the data format of the cluster, if the release of a standby lacks it.
pub(crate) fn missing_format(facts: &Facts, standby: &HaNode) -> Option<u32> {
    let format = facts.state.load().active()?.format.get();
    (supported_format(standby.data_format, &standby.version) < format).then_some(format)
}

/// Returns a condition for each difference of a standby.
pub fn conditions(facts: &Facts) -> Vec<Condition> {
    let mut all = Vec::new();
    for standby in facts.current_standbys() {
        let Readiness { state, differences, .. } = readiness_of(facts, &standby);
        let fault = match state {
            ReadinessState::NotReady if facts.may_become_active(&standby) => {
                Fault::STANDBY_NOT_READY
            }
            _ => Fault::STANDBY_DIFFERS,
        };
        let subject = format!("Standby {}", standby.api_address);
        let shown = differences.iter().take(CONDITIONS_MAX);
        all.extend(shown.map(|it| fault.about(subject.as_str(), &it.message)));
    }
    all
}

/// Logs the differences of a standby that its previous heartbeat did not show.
pub(crate) fn warn_of_differences(facts: &Facts, standby: &HaNode, before: Option<&HaNode>) {
    if before.is_some_and(|it| it.profile == standby.profile && it.settings == standby.settings) {
        return;
    }
    let known = before.map(|it| readiness_of(facts, it).differences).unwrap_or_default();
    for new in readiness_of(facts, standby).differences {
        if !known.iter().any(|it| it.kind == new.kind && it.subject == new.subject) {
            let text = new.message;
            tracing::warn!(
                standby = standby.api_address,
                "a failover would change the service: {text}"
            );
        }
    }
}

/// Returns the settings that releases without profiles compare, in their spelling.
pub(crate) fn settings_for_older_releases(
    facts: &Facts,
    own: &Profile,
) -> BTreeMap<String, String> {
    let (settings, audit) = (&facts.settings, &facts.settings.audit_restrictions);
    let keys = [
        ("default_lease_ttl", duration::text(settings.ttls.default)),
        ("max_lease_ttl", duration::text(settings.ttls.max)),
        ("raw_storage_endpoint", settings.sys.raw.to_string()),
        ("unsafe_allow_api_audit_creation", audit.allowed.to_string()),
        ("unsafe_allow_api_audit_log_raw", audit.raw.to_string()),
        ("audit_destinations", format!("{} entries", audit.destinations.len())),
        ("audit_directory", if audit.folder.is_some() { "set" } else { MISSING }.to_owned()),
    ];
    keys.into_iter().map(|(key, value)| (key.to_owned(), value)).chain(stanzas(own)).collect()
}

/// Converts the settings in the heartbeat of an older release.
pub(super) fn partial(settings: &BTreeMap<String, String>) -> Profile {
    let mut profile = Profile { is_partial: true, ..Profile::default() };
    for (key, value) in settings {
        match key.trim_end_matches('"').split_once(" \"") {
            Some(("seal", name)) => profile.auto_seals.push(name.to_owned()),
            Some((_, name)) => {
                let summary = value.trim_start_matches("set (").trim_end_matches(')');
                profile.audit_devices.insert(name.to_owned(), summary.to_owned());
            }
            None => drop(profile.settings.insert(key.clone(), value.clone())),
        }
    }
    profile.bounded()
}
