//! Warnings about *survivors*: credentials that stay valid after a revocation or a deletion.
//! Endpoints declare them here, so that the response can name them.

use logical::Pattern;

use crate::{Endpoint, Engine};

/// Warning of a deletion that operators may mistake for a revocation.
pub(crate) const NOT_REVOKED: &str = "This deletion does not revoke the tokens, certificates \
    or secrets that were already issued. They stay valid until they expire or you revoke them.";

/// Warning of a deletion that has found nothing, so that the intended object may still grant access.
pub const NOTHING_DELETED: &str =
    "No object matched, so nothing was deleted. Check the namespace and the spelling.";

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
        self.declare(|route| route.revokes_nothing = true)
    }

    /// Sets the warning that the handler before this call gets with performance replication.
    pub fn warning_of_other_clusters(&mut self, warning: &'static str) -> &mut Self {
        self.declare(|route| route.consequences.on_other_clusters = Some(warning))
    }

    /// Makes the deletion before this call warn if it changes no stored value.
    pub fn warning_if_absent(&mut self) -> &mut Self {
        self.declare(|route| route.consequences.if_absent = Some(NOTHING_DELETED))
    }

    /// Declares that the handler before this call stores data in the cubbyhole of the caller's token.
    pub fn filling_cubbyhole(&mut self) -> &mut Self {
        self.declare(|route| route.consequences.fills_cubbyhole = true)
    }

    /// Returns the warning of the endpoint, if one of its paths begins with the segments of `prefix`.
    pub(crate) fn survivor_below(&self, prefix: &str) -> Option<&'static str> {
        let warning = self.survivor?;
        self.patterns.iter().any(|&pattern| is_below(pattern, prefix)).then_some(warning)
    }
}

/// Reports whether a path of the pattern can begin with the segments of `prefix`.
fn is_below(pattern: Pattern, prefix: &str) -> bool {
    let mut own = pattern.0.split('/');
    let mut given = prefix.split_terminator('/');
    given.all(|segment| own.next().is_some_and(|it| it == segment || it.starts_with(':')))
}
