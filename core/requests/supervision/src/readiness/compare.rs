//! Compares the profile of a candidate with that of the active node.

use std::collections::{BTreeMap, BTreeSet};

use audit::DeclaredDevice;
use logical::duration;
use replication::link::{DifferenceKind as Kind, Profile};
use sys::{Difference, Fault, Readiness, ReadinessState};

/// Value of a stanza that a node does not have.
const MISSING: &str = "missing";
const DEFAULT_TTL: &str = "default_lease_ttl";
const MAX_TTL: &str = "max_lease_ttl";

/// The kind of node that may replace the active node.
#[derive(Clone, Copy, Eq, PartialEq)]
pub enum Candidate {
    /// A node of the same cluster, which shares its storage, seals and schedules.
    Standby,
    /// A DR secondary, such as the target of a move.
    Dr,
    /// A performance secondary, which has its own issuer and may have other mounts.
    Performance,
    /// A cluster that has replaced its primary. Its settings are the valid ones now.
    Promoted,
}

/// Collects the differences between a candidate and the active node.
struct Comparison<'a> {
    candidate: Candidate,
    active: &'a Profile,
    /// The profile of the candidate.
    own: &'a Profile,
    /// The name of the candidate in sentences.
    who: &'a str,
    /// The name of the active node in sentences.
    other: &'a str,
    found: Vec<Difference>,
}

/// Returns what would change if the node with the profile `own` replaced the `active` one. `who`
/// names the candidate in sentences.
pub fn compare(active: &Profile, own: &Profile, kind: Candidate, who: &str) -> Readiness {
    let other = match kind {
        Candidate::Standby => "the active node",
        Candidate::Dr | Candidate::Performance => "the primary",
        Candidate::Promoted => "the former primary",
    };
    let mut comparison = Comparison { candidate: kind, active, own, who, other, found: Vec::new() };

    let mut would_fail = false;
    if kind != Candidate::Promoted {
        would_fail = comparison.add_failures();
        comparison.compare_settings();
    }
    match kind {
        Candidate::Standby => {
            comparison.compare_stanzas(Kind::AuditStanza, audit_stanzas);
            comparison.compare_stanzas(Kind::Seal, seal_stanzas);
        }
        _ => comparison.add_missing_protections(),
    }

    if matches!(kind, Candidate::Dr | Candidate::Performance) {
        comparison.add_weaker_protections();
    }
    let has_same_data = matches!(kind, Candidate::Standby | Candidate::Dr);
    if has_same_data {
        comparison.compare_issuer();
    }

    let reason = if own.untried.is_some() {
        own.untried.clone()
    } else if own.tried.is_none() || (has_same_data && own.tried != active.tried) {
        Some("the probes have no result for the current mounts yet".to_owned())
    } else {
        None
    };
    let state = if would_fail {
        ReadinessState::NotReady
    } else if !comparison.found.is_empty() {
        ReadinessState::Differs
    } else if reason.is_some() {
        ReadinessState::NotChecked
    } else {
        ReadinessState::Ready
    };
    Readiness { state, reason, differences: comparison.found }
}

fn audit_stanzas(profile: &Profile) -> BTreeMap<String, String> {
    let devices = profile.audit_devices.iter();
    devices.map(|(name, it)| (format!("audit \"{name:.100}\""), format!("set ({it})"))).collect()
}

fn seal_stanzas(profile: &Profile) -> BTreeMap<String, String> {
    let seals = profile.auto_seals.iter();
    seals.map(|name| (format!("seal \"{name:.100}\""), "set".to_owned())).collect()
}

/// Reports whether a lower `max_lease_ttl` of one node has also lowered its `default_lease_ttl`.
fn max_ttl_explains_default(active: &Profile, own: &Profile) -> bool {
    let values = |name: &str| {
        [active, own].map(|it| it.settings.get(name).and_then(|text| duration::parse(text).ok()))
    };
    let [Some(active_max), Some(own_max)] = values(MAX_TTL) else { return false };
    let [active_default, own_default] = values(DEFAULT_TTL);

    // True if the maximums differ, and the lower default equals the lower maximum.
    active_max != own_max && active_default.min(own_default) == Some(active_max.min(own_max))
}

impl Comparison<'_> {
    /// Adds a difference, with the fault that it means for this kind of candidate.
    fn add(&mut self, kind: Kind, subject: &str, message: String) {
        let fault = match (self.candidate, &kind) {
            (Candidate::Standby, Kind::Setting | Kind::AuditStanza | Kind::Seal | Kind::Issuer) => {
                Fault::STANDBY_DIFFERS
            }
            (Candidate::Standby, _) => Fault::STANDBY_NOT_READY,
            (_, kind) if kind.prevents_switch() => Fault::SECONDARY_NOT_READY,
            (_, Kind::NoAudit | Kind::NoSnapshots) => Fault::SECONDARY_DUTIES,
            _ => Fault::SECONDARY_DIFFERS,
        };
        self.found.push(Difference { kind, finding: fault.about(subject, message) });
    }

    /// Adds what fails only on the candidate. Reports whether requests would fail. A failing seal
    /// of the candidate, or a difference of one of its standbys, does not count for that.
    fn add_failures(&mut self) -> bool {
        let Self { active, own, who, .. } = *self;
        for failure in own.failures_beyond(active) {
            self.add(failure.kind.clone(), &failure.subject, failure.sentence(who));
        }
        if own.omitted > active.omitted {
            let text =
                format!("{} more checks fail on {who}; repair the others first", own.omitted);
            self.add(Kind::Omitted, "", text);
        }

        self.found.iter().any(|it| !matches!(it.kind, Kind::Seal | Kind::Standby))
    }

    fn compare_value(&mut self, kind: Kind, name: &str, expected: &str, value: &str) {
        let Self { who, other, .. } = *self;
        if value != expected {
            let text = format!(
                "{name} is {value} on {who}, but {expected} on {other}; give both nodes the same setting"
            );
            self.add(kind, name, text);
        }
    }

    /// Adds the settings that differ. Skips a setting that one node does not report, because it is
    /// unknown to that release or does not apply to that node.
    fn compare_settings(&mut self) {
        let Self { active, own, .. } = *self;
        for (name, expected) in &active.settings {
            if name == DEFAULT_TTL && max_ttl_explains_default(active, own) {
                continue;
            }

            self.compare_value(
                Kind::Setting,
                name,
                expected,
                own.settings.get(name).unwrap_or(expected),
            );
        }
    }

    /// Adds the stanzas that differ, or that only one node has. `of` returns the stanzas of a
    /// profile.
    fn compare_stanzas(&mut self, kind: Kind, of: fn(&Profile) -> BTreeMap<String, String>) {
        let active = of(self.active);
        let own = of(self.own);
        for name in active.keys().chain(own.keys()).collect::<BTreeSet<_>>() {
            let [expected, value] =
                [&active, &own].map(|it| it.get(name).map_or(MISSING, String::as_str));
            self.compare_value(kind.clone(), name, expected, value);
        }
    }

    /// Adds the kinds of protection that the candidate lacks entirely: snapshots, audit devices and
    /// emergency seals. Their names may differ, because each cluster has its own destinations and
    /// keys.
    fn add_missing_protections(&mut self) {
        let Self { active, own, .. } = *self;
        if own.schedules.is_empty() {
            let text = "snapshot schedule, so it makes no backups; create one at \
                        sys/storage/raft/snapshot-auto/config/";
            self.add_missing(Kind::NoSnapshots, &active.schedules, text);
        }

        if own.audit_devices.is_empty() {
            let text = "audit device in its configuration; add an audit stanza, and send SIGHUP";
            let devices: Vec<String> = active.audit_devices.keys().cloned().collect();
            self.add_missing(Kind::NoAudit, &devices, text);
        }

        let both_are_auto = !active.auto_seals.is_empty() && !own.auto_seals.is_empty();
        if both_are_auto && own.shamir_seals.is_empty() {
            let text = "emergency seal, so no emergency keys can unseal it; run \"strongroom \
                        operator seals create emergency\" on it";
            self.add_missing(Kind::EmergencySeal, &active.shamir_seals, text);
        }
    }

    /// Adds a protection that the candidate lacks, if the active node has some with these `names`.
    /// `text` completes the sentence "the candidate has no …".
    fn add_missing(&mut self, kind: Kind, names: &[String], text: &str) {
        if names.is_empty() {
            return;
        }

        let Self { who, other, .. } = *self;
        let names = names.join(", ");
        let note = format!("Replication does not copy those of {other} ({names})");
        self.add(kind, &names, format!("{who} has no {text}. {note}"));
    }

    /// Adds the differences that make the storage, the seals or the audit log of the candidate less
    /// safe.
    fn add_weaker_protections(&mut self) {
        let Self { active, own, who, other, .. } = *self;
        if own.is_volatile && !active.is_volatile {
            let text = format!(
                "{who} has an in-memory storage backend, and loses all data when it stops; give it \
                 a durable storage backend"
            );
            self.add(Kind::Storage, "inmem", text);
        }

        let count = own.auto_seals.len();
        let expected = active.auto_seals.len();
        if count < expected {
            let seals = if count == 1 { "seal" } else { "seals" };
            let text = format!(
                "{who} has {count} {seals} for auto-unseal, but {other} has {expected}; add a seal \
                 stanza, or it may stay sealed after a restart"
            );
            self.add(Kind::Seal, "", text);
        }

        let accepted = DeclaredDevice::weak_options(active.audit_devices.values());
        for option in DeclaredDevice::weak_options(own.audit_devices.values()) {
            if !accepted.contains(&option) && !active.audit_devices.is_empty() {
                let text = format!(
                    "an audit stanza of {who} has {option}, unlike those of {other}; change the \
                     option, and send SIGHUP"
                );
                self.add(Kind::AuditStanza, option, text);
            }
        }
    }

    /// Adds a difference if the OIDC issuer derives from `api_addr`, and a failover would change
    /// it.
    fn compare_issuer(&mut self) {
        let Self { active, own, who, other, .. } = *self;
        let expected = active.api_address.trim_end_matches('/');
        if let Some(path) = &active.default_issuer
            && own.api_address.trim_end_matches('/') != expected
        {
            // The text has no address of the candidate, so it is one finding for all standbys.
            let text = format!(
                "the OIDC issuer is {expected} on {other}, but {who} has another api_addr, so \
                 applications would reject new tokens; run \"strongroom write {path} \
                 issuer=https://HOST:PORT\" with an address that does not change"
            );
            self.add(Kind::Issuer, path, text);
        }
    }
}
