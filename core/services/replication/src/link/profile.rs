//! The profile of a node: the facts that decide whether it could replace the active node.
//!
//! Heartbeats carry profiles, and all releases accept heartbeats of 64 KiB. The crate `supervision`
//! creates and compares profiles (`readiness.rs`).
//!
//! A *probe* tests whether a node can use something that it would need as the active node, such as
//! a database or an audit device.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// Maximum number of characters of a name or value.
const NAME_MAX: usize = 200;
/// Maximum number of characters of a sentence.
const SENTENCE_MAX: usize = 600;

/// What a node says about itself. It contains no secrets.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Profile {
    /// The compared settings of the configuration file.
    pub settings: BTreeMap<String, String>,
    /// A summary of each `audit` stanza, by name.
    pub audit_devices: BTreeMap<String, String>,
    /// Names of the `seal` stanzas for auto-unseal.
    pub auto_seals: Vec<String>,
    /// Names of the stored Shamir seals.
    pub shamir_seals: Vec<String>,
    /// Whether the storage backend loses its data at a restart.
    pub is_volatile: bool,
    /// The size of the cluster. Only an active node reports it, and only to other clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<ClusterSize>,
    /// Names of the snapshot schedules. Only an active node knows them.
    pub schedules: Vec<String>,
    /// The `api_addr`, which is the default OIDC issuer.
    pub api_address: String,
    /// API path of an object that uses the default OIDC issuer. Only an active node looks for one.
    pub default_issuer: Option<String>,
    /// Digest of the stored settings that the probes have tried. `None` while there is no current result.
    pub tried: Option<String>,
    /// Why a part of the check is missing.
    pub untried: Option<String>,
    /// The first failures.
    pub failures: Vec<Failure>,
    /// Number of further failures that did not fit.
    pub omitted: usize,
    /// The last request of this active node to its standbys and secondaries.
    pub asked: ProbeRequest,
    /// The last request for which this standby has repeated its probes.
    pub answered: ProbeRequest,
}

/// The nodes of a cluster that count for a failover.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ClusterSize {
    /// Number of voters of a clustered storage, or else of unsealed nodes.
    pub nodes: usize,
    /// Number of nodes that an automatic failover needs. `None` without an HA lock.
    pub needed: Option<usize>,
}

/// The counters that an active node raises to make other nodes repeat their probes. A later request
/// of the same node is greater. Heartbeats carry the counters as the halves of one number.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(from = "u64", into = "u64")]
pub struct ProbeRequest {
    /// Counts the requests to repeat all probes.
    pub fresh_rounds: u32,
    /// Counts the requests to search for new and changed probes.
    pub scans: u32,
}

/// What fails on a node, or differs between two nodes.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DifferenceKind {
    /// An audit device fails.
    Audit,
    /// The `audit` stanzas differ.
    AuditStanza,
    /// A database cannot be reached.
    Database,
    /// A cluster has no emergency seal.
    EmergencySeal,
    /// The files of a service account cannot be read.
    File,
    /// The default OIDC issuer differs.
    Issuer,
    /// An LDAP server cannot be reached.
    Ldap,
    /// A built-in mount cannot be opened.
    Mount,
    /// A cluster has no `audit` stanza.
    NoAudit,
    /// A cluster has no snapshot schedule.
    NoSnapshots,
    /// A failure has no description, because the profile is full.
    #[default]
    Omitted,
    /// The node cannot serve.
    Outage,
    /// An external plugin does not start.
    Plugin,
    /// A seal fails, or the `seal` stanzas differ.
    Seal,
    /// A seal has a retired key.
    SealKey,
    /// A setting differs.
    Setting,
    /// A standby of the other cluster differs.
    Standby,
    /// The storage backend is not durable.
    Storage,
    /// A kind that only a newer release knows.
    #[serde(untagged)]
    Unknown(String),
}

/// Something that does not work on a node.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Failure {
    /// The kind of what fails.
    pub kind: DifferenceKind,
    /// Name of what fails. It is equal on all nodes.
    pub subject: String,
    /// The cause and the remedy.
    pub cause: String,
}

impl Profile {
    /// Makes all texts printable, and limits the JSON form to 32 KiB.
    #[must_use]
    pub fn bounded(&self) -> Self {
        let name = |text: &String| clean(text, NAME_MAX);
        let pair = |(key, value): (&String, &String)| (name(key), name(value));
        let failures: Vec<Failure> =
            take_within_bytes(self.failures.iter().map(Failure::bounded), 8 << 10).collect();

        Self {
            settings: take_within_bytes(self.settings.iter().map(pair), 10 << 10).collect(),
            audit_devices: take_within_bytes(self.audit_devices.iter().map(pair), 4 << 10)
                .collect(),
            auto_seals: take_within_bytes(self.auto_seals.iter().map(name), 1 << 10).collect(),
            shamir_seals: take_within_bytes(self.shamir_seals.iter().map(name), 1 << 10).collect(),
            schedules: take_within_bytes(self.schedules.iter().map(name), 1 << 10).collect(),
            api_address: name(&self.api_address),
            default_issuer: self.default_issuer.as_ref().map(name),
            tried: self.tried.as_ref().map(name),
            untried: self.untried.as_ref().map(|text| clean(text, NAME_MAX * 2)),
            omitted: self.omitted.saturating_add(self.failures.len() - failures.len()),
            failures,
            ..*self
        }
    }

    /// Returns the failures that the `active` node does not have too. Failures of the kinds
    /// `Outage`, `Seal` and `Standby` are always returned.
    pub fn failures_beyond<'a>(&'a self, active: &'a Self) -> impl Iterator<Item = &'a Failure> {
        self.failures.iter().filter(|own| {
            // Equal names of seals and standbys mean different things in two clusters.
            matches!(
                own.kind,
                DifferenceKind::Outage | DifferenceKind::Seal | DifferenceKind::Standby
            ) || !active.failures.iter().any(|it| it.kind == own.kind && it.subject == own.subject)
        })
    }

    /// Returns the part of its primary's profile that a secondary stores. The parts that change
    /// often are left out, so that heartbeats rarely cause a write.
    pub(super) fn stable_part(&self) -> Self {
        let mut stable = Self {
            size: None,
            tried: None,
            untried: None,
            asked: ProbeRequest::NONE,
            answered: ProbeRequest::NONE,
            ..self.clone()
        };

        stable.failures.iter_mut().for_each(|failure| failure.cause.clear());
        stable
    }
}

impl ProbeRequest {
    /// The value before the first request.
    pub const NONE: Self = Self { fresh_rounds: 0, scans: 0 };
}

impl From<u64> for ProbeRequest {
    fn from(number: u64) -> Self {
        Self { fresh_rounds: (number >> 32) as u32, scans: number as u32 }
    }
}

impl From<ProbeRequest> for u64 {
    fn from(request: ProbeRequest) -> Self {
        (Self::from(request.fresh_rounds) << 32) | Self::from(request.scans)
    }
}

impl DifferenceKind {
    /// Reports whether this kind prevents a planned switch. A database does not, because it may be
    /// switched together with the cluster.
    pub fn prevents_switch(&self) -> bool {
        matches!(self, Self::Outage | Self::Audit | Self::Mount | Self::Plugin)
    }
}

impl fmt::Display for DifferenceKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}

impl Failure {
    /// Creates a failure.
    pub fn new(kind: DifferenceKind, subject: &str, cause: &str) -> Self {
        Self { kind, subject: subject.to_owned(), cause: cause.to_owned() }
    }

    /// Makes the texts printable, and limits their lengths.
    fn bounded(&self) -> Self {
        let kind = match &self.kind {
            DifferenceKind::Unknown(kind) => DifferenceKind::Unknown(clean(kind, NAME_MAX)),
            known => known.clone(),
        };
        Self {
            kind,
            subject: clean(&self.subject, NAME_MAX),
            cause: clean(&self.cause, SENTENCE_MAX),
        }
    }

    /// Describes the failure of the node `who`, such as "the standby".
    pub fn sentence(&self, who: &str) -> String {
        let Self { kind, subject, cause } = self;
        let fails = |noun: &str| format!("the {noun} {subject} fails on {who}: {cause}");
        match kind {
            DifferenceKind::Outage => format!("{who} cannot serve: {cause}"),
            DifferenceKind::Standby => {
                format!("{who} has a standby, {subject}, that differs: {cause}")
            }
            DifferenceKind::SealKey => {
                format!("the seal \"{subject}\" is outdated on {who}: {cause}")
            }
            DifferenceKind::Audit => fails("audit device"),
            DifferenceKind::Database => fails("database connection"),
            DifferenceKind::Ldap => fails("LDAP server of"),
            DifferenceKind::File => fails("service account of"),
            other => fails(&other.to_string()),
        }
    }
}

fn clean(text: &str, chars_max: usize) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(chars_max).collect()
}

/// Returns the first items whose JSON fits into `room` bytes.
fn take_within_bytes<T: Serialize>(
    items: impl Iterator<Item = T>,
    room: usize,
) -> impl Iterator<Item = T> {
    let mut used = 0;
    items.take_while(move |item| {
        used += serde_json::to_vec(item).map_or(room, |json| json.len()) + 1;
        used <= room
    })
}

#[cfg(test)]
mod tests {
    use super::{DifferenceKind, Failure, ProbeRequest, Profile};

    #[test]
    fn counters_and_kinds_keep_their_form_in_heartbeats() {
        let json = r#"{"asked":8589934595,"failures":[{"kind":"seal-key"},{"kind":"newer"}]}"#;
        let profile: Profile = serde_json::from_str(json).unwrap();
        assert_eq!(profile.asked, ProbeRequest { fresh_rounds: 2, scans: 3 });
        assert_eq!(profile.failures[0].kind, DifferenceKind::SealKey);
        assert_eq!(profile.failures[1].kind.to_string(), "newer");

        let sent = serde_json::to_value(profile.bounded()).unwrap();
        assert_eq!(sent["asked"], 8_589_934_595_u64);
        assert_eq!(sent["failures"][1]["kind"], "newer");
    }

    #[test]
    fn the_largest_profile_leaves_half_of_a_heartbeat() {
        let long = "\u{1f511}".repeat(1000);
        let names = || (0..500).map(|number| format!("\u{1b}\"{number}\\"));
        let profile = Profile {
            settings: names().zip(names()).collect(),
            audit_devices: names().zip(names()).collect(),
            auto_seals: names().collect(),
            shamir_seals: names().collect(),
            schedules: names().collect(),
            api_address: long.clone(),
            default_issuer: Some(long.clone()),
            tried: Some(long.clone()),
            untried: Some(long.clone()),
            failures: names()
                .map(|name| Failure::new(DifferenceKind::Plugin, &name, &long))
                .collect(),
            ..Profile::default()
        };
        let bounded = profile.bounded();
        let json = serde_json::to_string(&bounded).unwrap();
        assert!(json.len() <= 32 << 10 && !json.contains("u001b"), "{}", json.len());
        assert_eq!(bounded.failures.len() + bounded.omitted, 500);
        assert_eq!(bounded.bounded(), bounded);
    }
}
