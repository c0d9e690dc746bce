//! Logins that have passed their first factor, and wait for their codes.

use std::collections::BTreeMap;

use logical::{Error, Login, Memo, MfaUser};
use otp::Key;
use sdk::LockedText;
use serde::{Deserialize, Serialize};

use crate::{Link, Profile, tickets::Tickets};

/// Maximum number of pending logins of one entity. A further login replaces the oldest one.
const LOGINS_PER_ENTITY_MAX: usize = 8;

/// The stored pending logins. The ID of a ticket is the `mfa_request_id` that the client gets.
pub(super) const PENDING: Tickets<PendingLogin> =
    Tickets::new("mfa/pending/", LOGINS_PER_ENTITY_MAX);

/// A login whose first factor was accepted.
#[derive(Clone, Default, Deserialize, Serialize)]
pub struct PendingLogin {
    /// The terms of the token, with its entity.
    pub login: Login,
    /// Path of the login within its namespace.
    pub path: String,
    /// Accessor of the auth method.
    pub accessor: String,
    /// Type of the auth method.
    pub kind: String,
    /// Names of the enforcements that applied at the first step.
    pub(super) enforcements: Vec<String>,
    /// The login's `renewal_secret`, encrypted with the ID of the ticket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) renewal_secret: Option<LockedText>,
    /// The keys of self-enrolment, by the ID of their method.
    #[serde(default)]
    pub(super) new_keys: BTreeMap<String, Key>,
    /// ID and external groups of the user's alias at the first step.
    #[serde(default)]
    pub(super) alias: Option<AliasState>,
    /// IDs of the entities that the user has under other names in this auth method.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_entities: Vec<String>,
    /// The CLI flag that selects the login's namespace ([`logical::Namespace::flag`]), for the
    /// commands that errors suggest.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace_flag: String,
}

/// The ID of an alias, and its external groups. It is stored as a JSON array.
type AliasState = (String, BTreeMap<String, String>);

/// Memo key under which a request keeps its [`MfaUser`] for the audit log.
#[derive(PartialEq)]
pub(super) struct MfaUserKey;

impl PendingLogin {
    /// Describes a login at the auth method with this accessor and type.
    pub fn new(login: Login, path: &str, accessor: &str, kind: &str) -> Self {
        Self {
            login,
            path: path.to_owned(),
            accessor: accessor.to_owned(),
            kind: kind.to_owned(),
            ..Self::default()
        }
    }

    /// Names the user in the audit entry of the response, whatever the result of the request is.
    pub(super) fn note_user(&self, memo: &Memo) {
        let display_name = self.login.display_name.clone();
        let entity_id = self.login.entity_id.clone();
        memo.insert(MfaUserKey, MfaUser { display_name, entity_id, has_passed: false });
    }

    /// Returns the ID and the external groups of the entity's alias in the auth method of this
    /// login.
    pub(super) fn alias_state_in(&self, profile: &Profile) -> Option<AliasState> {
        let alias = profile.entity.alias(&self.accessor)?;
        Some((alias.id.clone(), alias.groups.clone()))
    }

    /// Reports whether the login's own alias has exactly this name.
    pub(crate) fn has_alias(&self, name: &str) -> bool {
        self.login.alias.as_ref().is_some_and(|it| it.name == name)
    }

    /// Returns what this login reports about its user: the alias name, the metadata and the groups.
    /// Returns `None` if the login has no alias.
    pub(crate) fn link(&self) -> Option<Link> {
        let link = Link::of_login(&self.accessor, &self.login)?;
        Some(Link { namespace_flag: self.namespace_flag.clone(), ..link })
    }
}

pub(super) fn unknown_request() -> Error {
    Error::invalid(
        "invalid request ID; it has expired or belongs to another namespace, so log in again",
    )
}

#[cfg(test)]
mod tests {
    use super::PendingLogin;

    #[test]
    fn a_stored_login_with_several_names_opens() {
        let stored = r#"{"login":{"alias_candidates":[{"name":"ada"}],"path":"login/ada"},
            "path":"auth/ldap/login/ada","accessor":"auth_ldap_1","kind":"ldap",
            "enforcements":["all"],"new_keys":{},"alias":null,"other_entities":["second"]}"#;
        let pending: PendingLogin = serde_json::from_str(stored).unwrap();
        assert_eq!(pending.other_entities, ["second"]);
        assert_eq!(pending.login.alias_candidates[0].name, "ada");
        assert_eq!(pending.login.path.as_deref(), Some("login/ada"));
    }
}
