//! The changes that the engine makes to a database user.

use jiff::Timestamp;
use sdk::Sensitive;

use crate::{
    failure::{Answer, Failure},
    sql::{Dialect, Filler},
    statements::Statements,
};

/// A change of one user. Each change can be repeated.
pub(crate) struct Change<'a> {
    pub(crate) action: Action<'a>,
    pub(crate) user: &'a str,
    /// The statements of the operator. Without any, the default ones run.
    pub(crate) statements: &'a Statements,
}

#[derive(Clone, Copy)]
pub(crate) enum Action<'a> {
    /// Creates the user, unless it exists.
    Create {
        password: &'a Sensitive,
        expiration: Timestamp,
        /// Whether PostgreSQL gets `expiration` even if the statements set no expiry time.
        limits_validity: bool,
    },
    Renew(Timestamp),
    SetPassword(&'a Sensitive),
    /// Runs the statements even for a missing user, because they may remove more than the user.
    Drop,
    /// Does nothing for a missing user.
    DropIfExists,
}

impl<'a> Change<'a> {
    /// Returns the values of the placeholders.
    pub(crate) fn filler(&self, dialect: Dialect) -> Filler<'a> {
        let expiration = match self.action {
            Action::Create { expiration, .. } | Action::Renew(expiration) => {
                Some(expiration.strftime("%Y-%m-%d %H:%M:%S+0000").to_string())
            }
            Action::SetPassword(_) | Action::Drop | Action::DropIfExists => None,
        };
        Filler { dialect, user: self.user, password: self.password(), expiration }
    }

    pub(crate) fn password(&self) -> Option<&'a str> {
        match self.action {
            Action::Create { password, .. } | Action::SetPassword(password) => {
                Some(password.expose())
            }
            Action::Renew(_) | Action::Drop | Action::DropIfExists => None,
        }
    }

    pub(crate) fn is_drop(&self) -> bool {
        matches!(self.action, Action::Drop | Action::DropIfExists)
    }

    /// Fails unless this change may run while another session keeps the engine's lock. Only a drop
    /// may, because any database user can take that lock, and must not be able to prevent its own
    /// revocation.
    pub(crate) fn check_without_lock(&self) -> Answer<()> {
        let text = "another session keeps the lock for changes of users; try again, or end it";
        if self.is_drop() { Ok(()) } else { Err(Failure::unavailable(text)) }
    }

    /// Returns the start of a sentence about a failure of this change.
    pub(crate) fn error_context(&self) -> String {
        let verb = match self.action {
            Action::Create { .. } => "create",
            Action::Renew(_) => "renew",
            Action::SetPassword(_) => "set the password of",
            Action::Drop | Action::DropIfExists => "drop",
        };
        format!("cannot {verb} the database user {:?}", self.user)
    }
}
