//! Support for the nodes of releases whose heartbeats carry a list of settings, but no [`Profile`].
//!
//! The connectivity test also takes its essential settings from [`heartbeat_settings`].

use std::collections::BTreeMap;

use logical::duration;
use replication::link::Profile;
use sys::{HaNode, Readiness};

use crate::{
    facts::Facts,
    readiness::compare::{Candidate, MISSING, audit_stanzas, compare, seal_stanzas},
};

/// Compares a standby that sends no profile with this active node, whose profile is `own`.
pub(crate) fn compare_settings(facts: &Facts, own: &Profile, standby: &HaNode) -> Readiness {
    let own = heartbeat_settings(facts, own);
    let theirs = partial(standby.settings.as_ref().unwrap_or(&own));
    compare(&partial(&own), &theirs, Candidate::Standby, "the standby")
}

/// Reports whether a standby tests its connection while the write gate of the active node is stalled.
/// Releases up to 0.5.0 do not, and their heartbeats have no `lock_fingerprint`.
pub(crate) const fn runs_gate_test(standby: &HaNode) -> bool {
    standby.lock_fingerprint.is_some()
}

/// Returns the settings that releases without profiles compare, in their spelling.
pub(crate) fn heartbeat_settings(facts: &Facts, own: &Profile) -> BTreeMap<String, String> {
    let settings = &facts.settings;
    let audit = &settings.audit_restrictions;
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

/// Converts the settings in the heartbeat of an older release. They have three forms:
///
/// | Key | Value |
/// |---|---|
/// | `seal "<name>"` | `set` |
/// | `audit "<name>"` | `set (<summary>)` |
/// | the name of a setting, such as `max_lease_ttl` | its value |
pub(crate) fn partial(settings: &BTreeMap<String, String>) -> Profile {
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

/// Returns the `audit` and `seal` stanzas by their headings.
pub(crate) fn stanzas(profile: &Profile) -> BTreeMap<String, String> {
    audit_stanzas(profile).into_iter().chain(seal_stanzas(profile)).collect()
}
