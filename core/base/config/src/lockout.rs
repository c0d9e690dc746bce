//! The `user_lockout` stanzas, and the variable that disables the lockout.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    env::Environment,
    error::Result,
    section::{self, Section},
};

/// The types of auth methods that lock out users.
const KINDS: [&str; 3] = ["approle", "ldap", "userpass"];
/// Label of the stanza for all types.
const ALL: &str = "all";

/// The server's rules for locking out users after failed logins.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct UserLockout {
    /// Rules by the type of the auth method. They include those of the stanza `all`.
    pub by_kind: BTreeMap<&'static str, LockoutStanza>,
    /// Whether the environment disables the lockout, also for mounts with rules of their own.
    pub is_disabled: bool,
}

/// The settings of a `user_lockout` stanza. `None` stands for the default.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct LockoutStanza {
    /// Number of failed logins after which a user is locked out.
    pub threshold: Option<u64>,
    /// Duration of the lockout.
    pub duration: Option<Duration>,
    /// Time without a failed login after which the count begins anew.
    pub counter_reset: Option<Duration>,
    /// Whether users are never locked out.
    pub is_disabled: Option<bool>,
}

impl LockoutStanza {
    /// Fills the missing settings from another stanza.
    fn or(self, other: Self) -> Self {
        Self {
            threshold: self.threshold.or(other.threshold),
            duration: self.duration.or(other.duration),
            counter_reset: self.counter_reset.or(other.counter_reset),
            is_disabled: self.is_disabled.or(other.is_disabled),
        }
    }
}

/// Reads the stanzas. The settings of a later stanza override those of an earlier one.
pub(crate) fn read(root: &mut Section<'_>, env: Environment<'_>) -> Result<UserLockout> {
    let mut stanzas = BTreeMap::<String, LockoutStanza>::new();
    for mut section in root.sections("user_lockout", 1)? {
        let label = section.label(0).to_lowercase();
        if label != ALL && !KINDS.contains(&label.as_str()) {
            let problem =
                format!("must have the type all, approle, ldap or userpass, not {label:?}");
            return Err(section.error("user_lockout", problem));
        }

        let stanza = LockoutStanza {
            threshold: section.count("lockout_threshold")?.filter(|count| *count > 0),
            duration: section.nonzero_duration("lockout_duration")?,
            counter_reset: section.nonzero_duration("lockout_counter_reset")?,
            is_disabled: section.flag("disable_lockout")?,
        };
        section.refuse_unknown()?;
        let earlier = stanzas.entry(label).or_default();
        *earlier = stanza.or(*earlier);
    }

    let stanza_of = |label: &str| stanzas.get(label).copied().unwrap_or_default();
    Ok(UserLockout {
        by_kind: KINDS.map(|kind| (kind, stanza_of(kind).or(stanza_of(ALL)))).into(),
        is_disabled: env.parsed("DISABLE_USER_LOCKOUT", section::flag)?.unwrap_or(false),
    })
}
