//! An account, and the rules by which it passes to another directory entry.
//!
//! A re-created entry has a new ID, and is not recognized. An operator then requests a *rebind*,
//! which lets the new entry take over the account. An [`Opening`] is such a request for one
//! account, and a [`Rebuild`] one for all accounts.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    account,
    directory::{Member, Person},
    names,
};

/// Time after a request to rebind in which an entry can take over an account.
const REBIND_TIME: SignedDuration = SignedDuration::from_hours(30 * 24);

/// A directory entry with its names. The index leads from each bound name to this account.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Account {
    /// Random ID, which outlasts a rebuild of the entry.
    pub(crate) id: String,
    /// The ID of the entry at its last login. See [`account::id`].
    pub(crate) entry: String,
    /// Further IDs of the entry, which releases up to 0.6.0 have accepted. No login adds one.
    other_ids: Vec<String>,
    pub(crate) dn: String,
    /// The login names, oldest first.
    pub(crate) names: Vec<String>,
    /// The names whose entity aliases the account may use, oldest first.
    pub(crate) aliases: Vec<String>,
    /// The alias that was bound last, unless a release up to 0.5.0 has bound it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) newest_alias: Option<String>,
    /// Names that the entry has had without a binding. A revocation by path covers them, because
    /// earlier tokens may have been issued under them.
    pub(crate) seen_names: Vec<String>,
    /// The [`Rebuild::count`] at the last login.
    rebuilds: u64,
    /// The request to rebind this account, unless it has logged in since.
    pub(super) opened: Option<Opening>,
}

/// A request to rebind one account to the entry that logs in under `name`.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Opening {
    pub(super) name: String,
    pub(super) time: Timestamp,
}

/// The requests to rebind all accounts.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Rebuild {
    /// Number of requests so far.
    pub(super) count: u64,
    /// Time of the last request.
    pub(super) last: Timestamp,
}

impl Account {
    pub(super) fn new() -> Self {
        Self { id: hex::encode(crypto::random::bytes::<16>()), ..Self::default() }
    }

    /// Reports whether a name is one of the login names.
    pub(super) fn has_name(&self, name: &str) -> bool {
        self.names.iter().any(|it| names::is_same_alias(it, name))
    }

    /// Reports whether a name is one of the aliases.
    pub(super) fn has_alias(&self, name: &str) -> bool {
        self.aliases.iter().any(|it| names::is_same_alias(it, name))
    }

    /// Reports whether an ID is known to be that of the account's entry.
    pub(crate) fn has_id(&self, id: &str) -> bool {
        self.entry == id || self.other_ids.iter().any(|it| it == id)
    }

    fn has_dn(&self, person: &Person) -> bool {
        names::lower_case(&self.dn) == names::lower_case(&person.dn)
    }

    /// Removes a login name and the alias with the same text. Also forgets all IDs but the last
    /// login's, because one may belong to another entry that an earlier release has taken for a
    /// copy.
    pub(super) fn release(&mut self, name: &str) {
        self.names.retain(|it| !names::is_same_alias(it, name));
        self.aliases.retain(|it| !names::is_same_alias(it, name));

        self.other_ids.clear();
    }

    /// Reports whether a rebind lets an entry take over the account.
    ///
    /// A rebind of all accounts also opens those of departed users. So it does not apply to an
    /// entry that was created later, or whose DN shows that it has only inherited a name.
    pub(super) fn may_pass_to(&self, member: &Member, rebuild: &Rebuild, now: Timestamp) -> bool {
        let applies = |time| rebind_applies(time, &member.person, now);
        let primary = member.primary.as_ref().unwrap_or(&member.typed);
        let has_inherited_name = differ_in_first_value(&self.dn, &member.person.dn);
        let is_successor = self.has_dn(&member.person)
            || (names::has(&self.names, primary) && !has_inherited_name);

        if let Some(opening) = self.opened.as_ref().filter(|it| applies(it.time)) {
            return is_successor
                || names::has(&[primary.clone(), member.typed.clone()], &opening.name);
        }
        is_successor && self.rebuilds < rebuild.count && applies(rebuild.last)
    }

    /// Binds the account to the entry of a login, which ends any rebinding.
    pub(super) fn assign_to(&mut self, person: &Person, rebuild: &Rebuild) {
        // A new or taken-over account starts without further IDs. A known entry keeps its previous
        // ID.
        if !self.has_id(&person.id) {
            self.other_ids.clear();
        } else if self.entry != person.id {
            self.other_ids.insert(0, self.entry.clone());
        }

        // The next owner of a former DN must not find the account.
        let dn = account::id_of_dn(&person.dn);
        let is_former_dn = |id: &String| account::kind(id) == account::DN_KIND && *id != dn;
        self.other_ids.retain(|id| *id != person.id && !is_former_dn(id));

        self.entry.clone_from(&person.id);
        self.dn.clone_from(&person.dn);
        self.rebuilds = rebuild.count;
        self.opened = None;
    }
}

/// Reports whether a rebind that was requested at `time` applies to an entry: the request has not
/// expired, and the entry was not created after it.
fn rebind_applies(time: Timestamp, person: &Person, now: Timestamp) -> bool {
    now.duration_since(time) < REBIND_TIME && person.has_existed_at(time)
}

/// Reports whether two DNs begin with the same attribute, but with different values.
fn differ_in_first_value(one: &str, other: &str) -> bool {
    let (Some(one), Some(other)) = (names::first_component(one), names::first_component(other))
    else {
        return false;
    };
    one.kind.eq_ignore_ascii_case(other.kind)
        && names::lower_case(&one.value) != names::lower_case(&other.value)
}
