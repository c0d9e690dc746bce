//! Proof of authorization, without which no engine can be called.

use std::{sync::Arc, time::Duration};

use serde_json::{Map, Value};

use crate::{
    AccessRequest, Acl, Capability, ListFilter, ParameterConverter, PathAuth,
    acl::names::{NameCase, NameVerdict, NamedPath},
};

/// Proof that a request is allowed. [`decide`](crate::decide) is the only source of grants.
///
/// ```compile_fail
/// let forged = policy::Grant::default();
/// ```
#[derive(Clone, Debug)]
pub struct Grant {
    policies: Option<Arc<[String]>>,
    root: bool,
    pub(crate) controls_twins: bool,
    /// One entry for each access control list of the caller that denies or restricts anything.
    pub(crate) denials: Vec<Denials>,
    pub(crate) requires_wrapping: bool,
    pub(crate) may_read: bool,
    page_limit: Option<u64>,
    list_filter: Option<Arc<ListFilter>>,
}

/// The data with which a grant checks the other names of an object.
#[derive(Clone, Debug)]
pub(crate) struct Denials {
    /// The list whose own rules are checked. Its limits have their own entries.
    pub(crate) acl: Acl,
    /// The capability of the request.
    pub(crate) capability: Capability,
    /// The patterns of the rules whose restrictions the request violates. Empty until
    /// [`Grant::with_restrictions`] is called.
    pub(crate) violated: Vec<String>,
}

impl Denials {
    fn judge(&self, path: NamedPath<'_>, case: NameCase) -> NameVerdict {
        self.acl.judge_name(path, self.capability, &self.violated, case)
    }

    /// Reports whether a rule with the capability `deny` applies. Violated restrictions do not count.
    fn has_deny_rule(&self, path: NamedPath<'_>) -> bool {
        self.acl.judge_name(path, self.capability, &[], NameCase::Exact) == NameVerdict::Denied
    }

    fn denied_below(&self, folder: &str, names: &[&str]) -> Vec<String> {
        let mut ends = self.acl.denied_ends(folder);
        // A pattern such as `{folder}na*` has no part after the name, but denies all paths below
        // it.
        ends.push("*".to_owned());

        ends.retain(|rest| {
            names.iter().any(|&name| self.has_deny_rule(NamedPath { folder, name, rest }))
        });
        ends
    }
}

impl Grant {
    /// Returns the proof of authorization for a path that needs no token.
    pub(crate) fn unauthenticated() -> Self {
        Self::new(None, None, None)
    }

    /// Returns the grant for a request that the root policy allows.
    pub(crate) fn root(policies: Arc<[String]>) -> Self {
        Self { root: true, ..Self::new(Some(policies), None, None) }
    }

    /// Returns the grant for a request that a policy rule allows.
    pub(crate) fn new(
        policies: Option<Arc<[String]>>,
        page_limit: Option<u64>,
        list_filter: Option<Arc<ListFilter>>,
    ) -> Self {
        Self {
            policies,
            root: false,
            controls_twins: true,
            denials: Vec::new(),
            requires_wrapping: false,
            may_read: true,
            page_limit,
            list_filter,
        }
    }

    /// Adds the conditions of another list's grant for the same request.
    pub(crate) fn narrow(&mut self, other: Self) {
        self.root &= other.root;
        self.controls_twins &= other.controls_twins;
        self.denials.extend(other.denials);
        self.requires_wrapping |= other.requires_wrapping;
        self.may_read &= other.may_read;

        // A page size of 0 means no limit.
        let sizes = self.page_limit.into_iter().chain(other.page_limit);
        self.page_limit = sizes.min_by_key(|size| (*size == 0, *size));

        self.list_filter = match (self.list_filter.take(), other.list_filter) {
            (Some(own), Some(other)) if own != other => Some(Arc::new(own.and(&other))),
            (own, other) => own.or(other),
        };
    }

    /// Reports whether the root policy allowed the request.
    pub fn is_root(&self) -> bool {
        self.root
    }

    /// Reports whether a policy has granted this endpoint on purpose, and not only through a
    /// wildcard.
    ///
    /// That is so if the rule for the request spells out its endpoint, or if the caller has the
    /// same power through the [protecting twins](crate::Twin::is_protecting). The caller then needs
    /// the request's capability on the first twin and `update` on all of them, without parameter
    /// constraints. The result is also true if there are no such twins.
    pub fn controls_twins(&self) -> bool {
        self.controls_twins
    }

    /// Reports whether the caller may get the response only in wrapped form.
    pub fn requires_wrapping(&self) -> bool {
        self.requires_wrapping
    }

    /// Reports whether the caller may also read the path of the request, without wrapping.
    pub fn may_read(&self) -> bool {
        self.may_read
    }

    /// Reports whether [`denies_other_name`](Self::denies_other_name) can return `true`.
    pub fn has_denials(&self) -> bool {
        !self.denials.is_empty()
    }

    /// Reports whether a rule denies the path `{folder}{name}/{rest}` by one of an object's `names`,
    /// which only the handler knows. A rule that allows it by the name `sent` is an exception.
    pub fn denies_other_name(&self, folder: &str, sent: &str, names: &[&str], rest: &str) -> bool {
        self.denials.iter().any(|denials| {
            let judge =
                |name: &str| denials.judge(NamedPath { folder, name, rest }, NameCase::Exact);

            judge(sent) != NameVerdict::Allowed
                && names.iter().any(|&name| name != sent && judge(name) == NameVerdict::Denied)
        })
    }

    /// Reports whether a rule denies one of an object's paths, in any case of its name. Each path is
    /// a folder and a name. A rule that allows the name in the folder of `requested` is an exception.
    pub fn denies_in_any_case(&self, requested: &str, paths: &[(String, &str)]) -> bool {
        self.denials.iter().any(|denials| {
            let mut is_denied = false;
            for (folder, name) in paths {
                match denials.judge(NamedPath { folder, name, rest: "" }, NameCase::Any) {
                    NameVerdict::Allowed if requested.starts_with(folder) => return false,
                    NameVerdict::Denied => is_denied = true,
                    NameVerdict::Allowed | NameVerdict::Undecided => {}
                }
            }
            is_denied
        })
    }

    /// Returns each `rest` for which a rule denies `{folder}{name}/{rest}` by one of an object's
    /// `names`. A result may be empty or have wildcards.
    pub fn denied_below(&self, folder: &str, names: &[&str]) -> Vec<String> {
        self.denials.iter().flat_map(|denials| denials.denied_below(folder, names)).collect()
    }

    /// Reports whether a rule denies or restricts a path below `{folder}{name}` by this name. Such
    /// a rule would no longer apply if the object were renamed.
    pub fn depends_on_name(&self, folder: &str, name: &str) -> bool {
        self.denials.iter().any(|denials| denials.acl.restricts_below(folder, name))
            || !self.denied_below(folder, &[name]).is_empty()
    }

    /// Reports whether the rule for `path` forbids a value of a parameter. This is for a setting that
    /// the request changes without naming it, which only the handler knows.
    pub fn forbids(&self, path: &str, name: &str, value: &Value) -> bool {
        self.denials.iter().any(|denials| {
            let restrictions = denials.acl.restrictions_at(path, denials.capability);
            restrictions.is_some_and(|restrictions| restrictions.forbids(name, value))
        })
    }

    /// Returns a grant whose checks of other names also apply restrictions. A rule then counts as a
    /// `deny` if the request violates its parameter constraints or wrapping limits.
    ///
    /// Rules need not list the `selectors`, which are the parameters that name the object.
    #[must_use]
    pub fn with_restrictions(
        &self,
        mount: &str,
        parameters: &Map<String, Value>,
        selectors: &[&str],
        endpoint: &dyn ParameterConverter,
        wrap_ttl: Option<Duration>,
    ) -> Self {
        let mut grant = self.clone();
        let auth = PathAuth::Token;

        for denials in &mut grant.denials {
            let capability = denials.capability;
            let request =
                AccessRequest { path: mount, capability, auth, parameters, endpoint, wrap_ttl };
            denials.violated = denials.acl.violated_by(&request, selectors);
        }
        grant
    }

    /// Returns the names of the policies that allowed the request.
    pub fn policies(&self) -> &[String] {
        self.policies.as_deref().unwrap_or_default()
    }

    /// Returns the page size that replaces the `limit` parameter of a list.
    pub fn page_limit(&self) -> Option<u64> {
        self.page_limit
    }

    /// Returns the filter that removes names from a list (see [`Acl::shows`](crate::Acl::shows)).
    pub fn list_filter(&self) -> Option<&ListFilter> {
        self.list_filter.as_deref()
    }
}
