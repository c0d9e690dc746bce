//! The profile of a node: the facts that decide whether it could replace the active node.
//!
//! Heartbeats carry profiles, and all releases accept heartbeats of 64 KiB. The crate `node` creates
//! and compares profiles (`readiness.rs`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Maximum number of characters of a name or value.
const NAME_MAX: usize = 200;
/// Maximum number of characters of a sentence.
const SENTENCE_MAX: usize = 600;

/// What a node says about itself. It contains no secrets.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Profile {
    /// Whether this is only the part that an older release reports.
    #[serde(skip)]
    pub is_partial: bool,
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
    /// Number that an active node raises to make its standbys and secondaries repeat their probes.
    pub asked: u64,
    /// The last such number for which this standby has repeated its probes.
    pub answered: u64,
}

/// Something that does not work on a node.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Failure {
    /// The kind of the probe, such as "plugin", or else "outage", "seal" or "standby".
    pub kind: String,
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
        let failures = self.failures.iter().map(|it| Failure {
            kind: name(&it.kind),
            subject: name(&it.subject),
            cause: clean(&it.cause, SENTENCE_MAX),
        });
        let failures: Vec<Failure> = fit(failures, 8 << 10).collect();
        Self {
            settings: fit(self.settings.iter().map(pair), 10 << 10).collect(),
            audit_devices: fit(self.audit_devices.iter().map(pair), 4 << 10).collect(),
            auto_seals: fit(self.auto_seals.iter().map(name), 1 << 10).collect(),
            shamir_seals: fit(self.shamir_seals.iter().map(name), 1 << 10).collect(),
            schedules: fit(self.schedules.iter().map(name), 1 << 10).collect(),
            api_address: name(&self.api_address),
            default_issuer: self.default_issuer.as_ref().map(name),
            tried: self.tried.as_ref().map(name),
            untried: self.untried.as_ref().map(|text| clean(text, NAME_MAX * 2)),
            omitted: self.omitted.saturating_add(self.failures.len() - failures.len()),
            failures,
            ..*self
        }
    }

    /// Returns the failures that the `active` node does not have too.
    pub fn failures_beyond<'a>(&'a self, active: &'a Self) -> impl Iterator<Item = &'a Failure> {
        self.failures.iter().filter(|own| {
            // Equal names of seals and standbys mean different things in two clusters.
            matches!(own.kind.as_str(), "outage" | "seal" | "standby")
                || !active
                    .failures
                    .iter()
                    .any(|it| it.kind == own.kind && it.subject == own.subject)
        })
    }

    /// Returns the part that a secondary stores, which rarely changes.
    pub(super) fn lasting(&self) -> Self {
        let mut lasting =
            Self { tried: None, untried: None, asked: 0, answered: 0, ..self.clone() };
        lasting.failures.iter_mut().for_each(|failure| failure.cause.clear());
        lasting
    }
}

impl Failure {
    /// Creates a failure.
    pub fn new(kind: &str, subject: &str, cause: &str) -> Self {
        Self { kind: kind.to_owned(), subject: subject.to_owned(), cause: cause.to_owned() }
    }

    /// Reports whether a kind of failure prevents a planned switch. A database does not, because it
    /// may be switched together with the cluster.
    pub fn prevents_switch(kind: &str) -> bool {
        matches!(kind, "outage" | "audit" | "mount" | "plugin")
    }

    /// Describes the failure of the node `who`, such as "the standby".
    pub fn sentence(&self, who: &str) -> String {
        let Self { kind, subject, cause } = self;
        let noun = match kind.as_str() {
            "outage" => return format!("{who} cannot serve: {cause}"),
            "standby" => return format!("{who} has a standby, {subject}, that differs: {cause}"),
            "seal-key" => return format!("the seal \"{subject}\" is outdated on {who}: {cause}"),
            "audit" => "audit device",
            "database" => "database connection",
            "ldap" => "LDAP server of",
            "file" => "service account of",
            other => other,
        };
        format!("the {noun} {subject} fails on {who}: {cause}")
    }
}

fn clean(text: &str, most: usize) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(most).collect()
}

/// Returns the first items whose JSON fits into `room` bytes.
fn fit<T: Serialize>(items: impl Iterator<Item = T>, room: usize) -> impl Iterator<Item = T> {
    let mut used = 0;
    items.take_while(move |item| {
        used += serde_json::to_vec(item).map_or(room, |json| json.len()) + 1;
        used <= room
    })
}

#[cfg(test)]
mod tests {
    use super::{Failure, Profile};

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
            failures: names().map(|name| Failure::new("plugin", &name, &long)).collect(),
            ..Profile::default()
        };
        let bounded = profile.bounded();
        let json = serde_json::to_string(&bounded).unwrap();
        assert!(json.len() <= 32 << 10 && !json.contains("u001b"), "{}", json.len());
        assert_eq!(bounded.failures.len() + bounded.omitted, 500);
        assert_eq!(bounded.bounded(), bounded);
    }
}
