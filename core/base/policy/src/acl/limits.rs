//! The intersection of access control lists.
//!
//! A list can have *limits*: further lists that must also allow each request, such as the list of a
//! token's creator. Lists cannot be merged into one table for this, because a rule of one list
//! would outrank a rule of another.
//!
//! The other modules judge by the *own* table of a list. This module combines their results.

use crate::{AccessRequest, Acl, Capability, Grant, ListFilter, Refusal, Spellings};

impl Acl {
    /// Returns a list that allows only what both this list and `limit` allow.
    #[must_use]
    pub fn limited_by(mut self, limit: &Self) -> Self {
        // The root policy refuses nothing.
        if limit.is_root() {
            return self;
        }
        // `is_root` looks only at the own table, so a root table must have no limits.
        if self.is_root() {
            return limit.clone();
        }

        self.limits.extend(limit.lists().map(|list| Self { limits: Vec::new(), ..list.clone() }));
        self
    }

    /// Returns this list, followed by its limits. A limit has no limits of its own.
    pub(super) fn lists(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.limits)
    }

    /// Decides a request to a path that needs a token.
    pub(crate) fn evaluate(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
    ) -> Result<Grant, Refusal> {
        let mut grant = self.evaluate_own(request, spellings)?;
        for limit in &self.limits {
            grant.narrow(limit.evaluate_own(request, spellings)?);
        }
        Ok(grant)
    }

    /// Returns the first limit that refuses a request which the own rules allow.
    pub fn refusing_limit(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
    ) -> Option<&Self> {
        let refuses = |list: &Self| list.evaluate_own(request, spellings).is_err();
        self.limits.iter().find(|limit| refuses(limit)).filter(|_| !refuses(self))
    }

    /// Reports whether any rule has the capability `deny`.
    pub fn has_denials(&self) -> bool {
        self.lists().any(Self::own_has_denials)
    }

    /// Reports whether any rule can reject a request to a [`Twin`](crate::Twin) of its path, which
    /// is another path to the same object.
    pub fn affects_twins(&self) -> bool {
        self.own_affects_twins() || self.limits.iter().any(Self::own_affects_twins)
    }

    /// Reports whether a rule with the capability `deny` applies to a path.
    pub fn denies(&self, path: &str, capability: Capability) -> bool {
        self.lists().any(|list| list.own_denies(path, capability))
    }

    /// Reports whether a rule denies an object that an allowed request to `requested` reaches, such
    /// as an entry of a list. `spellings` are those of `object`.
    pub fn denies_through(&self, requested: &str, object: &str, spellings: &Spellings) -> bool {
        self.lists().any(|list| list.own_denies_through(requested, object, spellings))
    }

    /// Returns the sorted names of the capabilities on a path, or `["root"]`, or `["deny"]`.
    pub fn capabilities(&self, path: &str) -> Vec<&'static str> {
        let mut names = self.own_capabilities(path);
        for limit in &self.limits {
            let allowed = limit.own_capabilities(path);
            names.retain(|name| allowed.contains(name));
        }

        if names.is_empty() { vec![Capability::Deny.name()] } else { names }
    }

    /// Reports whether a capability that [`capabilities`](Self::capabilities) names also holds in
    /// the other spellings of the path, and no rule denies a twin.
    pub fn keeps(&self, path: &str, capability: Capability, spellings: &Spellings) -> bool {
        self.lists().all(|list| list.own_keeps(path, capability, spellings))
    }

    /// Reports whether this list and each of its limits allow something in a folder such as `kv/`.
    pub fn grants_below(&self, prefix: &str) -> bool {
        self.lists().all(|list| list.own_grants_below(prefix))
    }

    /// Reports whether a filtered list response may show a key to the caller. The caller must be
    /// allowed to read the entry, or to list the folder. `spellings` are those of `listed`.
    pub fn shows(
        &self,
        filter: &ListFilter,
        listed: &str,
        key: &str,
        spellings: &Spellings,
    ) -> bool {
        filter
            .all()
            .all(|filter| self.lists().all(|list| list.own_shows(filter, listed, key, spellings)))
    }
}
