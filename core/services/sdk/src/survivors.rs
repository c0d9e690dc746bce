//! Declarations of the credentials that survive a revocation, so that its response can name them.

use logical::Pattern;

use crate::{Endpoint, Engine};

/// Warning of a deletion that operators may mistake for a revocation.
pub(crate) const NOT_REVOKED: &str = "This deletion does not revoke the tokens, certificates \
    or secrets that were already issued. They stay valid until they expire or you revoke them.";

impl<E: Engine> Endpoint<E> {
    /// Declares that the endpoint issues credentials which the revocation of leases may not end. A
    /// request that revokes its prefix, or that moves or disables its engine, gets this warning.
    pub fn survives_revocation(&mut self, warning: &'static str) -> &mut Self {
        self.survivor = Some(warning);
        self
    }

    /// Declares that the handler before this call deletes a role, a user or an issuer whose
    /// credentials stay valid. The response then has a warning.
    pub fn revoking_nothing(&mut self) -> &mut Self {
        if let Some(route) = self.routes.last_mut() {
            route.revokes_nothing = true;
        }
        self
    }

    /// Returns the warning of the endpoint, if one of its paths begins with the segments of `prefix`.
    pub(crate) fn survivor_below(&self, prefix: &str) -> Option<&'static str> {
        let is_below = |pattern: &Pattern| {
            let mut own = pattern.0.split('/');
            let mut given = prefix.split_terminator('/');
            given.all(|segment| own.next().is_some_and(|it| it == segment || it.starts_with(':')))
        };
        self.survivor.filter(|_| self.patterns.iter().any(is_below))
    }
}
