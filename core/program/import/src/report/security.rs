//! The parts of the report about security: skips that weaken it, and policies whose meaning changes.

use std::{
    collections::BTreeMap,
    fmt::{self, Display, Formatter},
};

use crate::shown;

/// Maximum number of paths that the report lists for one consequence of skips.
const SKIPS_MAX: usize = 20;
/// Maximum number of policies that the report lists for one change.
const POLICIES_MAX: usize = 1000;

/// Returns what the loss of an item allows that the source does not, if anything. `what` is the name
/// of such items in the report.
pub(super) fn consequence(what: &str) -> Option<&'static str> {
    Some(match what {
        "policies" => "Tokens lose the deny rules and all other limits of these policies.",
        "audit devices" => "These audit devices log nothing. Without a device, nothing is audited.",
        "MFA enforcements" => "These logins do not require MFA.",
        "MFA keys" => {
            "With self-enrolment, whoever has the password of these users can create a key."
        }
        "quotas" => "These quotas no longer limit clients.",
        "revocations" | "revoked issuers" | "revocation lists" => {
            "These revoked certificates are valid again."
        }
        "locked-out users" => "These users can try passwords again.",
        "entities"
        | "entity aliases"
        | "groups"
        | "group aliases"
        | "subgroups"
        | "members of external groups"
        | "memberships across namespaces" => {
            "Users lose the policies that they get through these items, also those that deny, and \
             any duty to use MFA."
        }
        "leases" => "Nothing revokes the secrets of these leases.",
        "static roles" => "Nothing rotates the passwords of these roles.",
        "settings" => "Defaults replace these settings, and may allow more.",
        "buckets" | "damaged entries" | "unknown entries" => {
            "These unreadable entries may hold a revocation or another restriction."
        }
        _ => return None,
    })
}

/// Items by the sentence that applies to them.
#[derive(Debug, Default)]
struct Findings(BTreeMap<&'static str, Items>);

#[derive(Debug, Default)]
struct Items {
    listed: Vec<String>,
    unlisted: u64,
}

impl Findings {
    fn add(&mut self, sentence: &'static str, item: String, listed_max: usize) {
        let items = self.0.entry(sentence).or_default();
        if items.listed.contains(&item) {
            return;
        }
        match items.listed.len() < listed_max {
            true => items.listed.push(item),
            false => items.unlisted += 1,
        }
    }

    fn write(&self, f: &mut Formatter<'_>, heading: &str) -> fmt::Result {
        if !self.0.is_empty() {
            writeln!(f, "\n{heading}")?;
        }
        for (sentence, Items { listed, unlisted }) in &self.0 {
            writeln!(f, "\n  {sentence}")?;
            listed.iter().try_for_each(|item| writeln!(f, "    {item}"))?;
            if *unlisted > 0 {
                writeln!(f, "    and {unlisted} more")?;
            }
        }
        Ok(())
    }
}

/// The items that stay behind, or cannot move, and whose loss weakens security.
#[derive(Debug, Default)]
pub(super) struct WeakeningSkips(Findings);

impl WeakeningSkips {
    /// Adds an item, unless the loss of such items is harmless.
    pub(super) fn add(&mut self, what: &str, path: &str) {
        if let Some(sentence) = consequence(what) {
            self.0.add(sentence, shown(path), SKIPS_MAX);
        }
    }
}

impl Display for WeakeningSkips {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0.write(f, "WARNING! Leaving these items behind weakens security:")
    }
}

/// The policies that move with their text, but may decide otherwise.
#[derive(Debug, Default)]
pub(super) struct ChangedPolicies(Findings);

impl ChangedPolicies {
    pub(super) fn add(&mut self, change: &'static str, path: &str, line: u32) {
        self.0.add(change, format!("{}, line {line}", shown(path)), POLICIES_MAX);
    }
}

impl Display for ChangedPolicies {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0.write(
            f,
            "The meaning of these policies changes. Check that clients keep their access:",
        )
    }
}
