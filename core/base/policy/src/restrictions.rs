//! Restrictions of a rule: limits for parameters, response wrapping and lists.

use std::{borrow::Cow, sync::Arc, time::Duration};

use serde_json::{Map, Value};

use crate::{
    AccessRequest, Capability, ListFilter, ParameterConverter, Parameters, Refusal, Twin, Verbatim,
    parameters::RequestParameter,
};

/// The request parameter with the page size of a list.
const LIMIT: &str = "limit";

/// Conditions that a request must meet, besides the capability.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Restrictions {
    /// Minimum lifetime of the wrapping token. The client must ask for response wrapping.
    pub min_wrapping_ttl: Option<Duration>,
    /// Maximum lifetime of the wrapping token. The client must ask for response wrapping.
    pub max_wrapping_ttl: Option<Duration>,
    /// Request parameters that the policy rule allows. If empty, all parameters are allowed.
    pub allowed_parameters: Parameters,
    /// Request parameters that the policy rule denies.
    pub denied_parameters: Parameters,
    /// Parameters that the request must contain.
    pub required_parameters: Vec<String>,
    /// Maximum number of keys in the response to a list request.
    pub pagination_limit: Option<u64>,
    /// Filter for the keys in the response to a list request.
    pub list_filter: Option<Arc<ListFilter>>,
}

/// The path to which a rule applies, in a request whose path has a twin.
#[derive(Clone, Copy)]
pub(crate) enum RuleFor {
    RequestedPath,
    Twin,
}

impl Restrictions {
    /// Adds the restrictions of another rule with the same pattern. The lower of two lifetimes or
    /// limits applies, and the first of two list filters.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.min_wrapping_ttl = min_option(self.min_wrapping_ttl, other.min_wrapping_ttl);
        self.max_wrapping_ttl = min_option(self.max_wrapping_ttl, other.max_wrapping_ttl);
        self.pagination_limit = min_option(self.pagination_limit, other.pagination_limit);

        self.allowed_parameters.merge(&other.allowed_parameters);
        self.denied_parameters.merge(&other.denied_parameters);
        for name in &other.required_parameters {
            if !self.required_parameters.contains(name) {
                self.required_parameters.push(name.clone());
            }
        }

        if self.list_filter.is_none() {
            self.list_filter.clone_from(&other.list_filter);
        }
    }

    /// Checks a request against a policy rule's restrictions. Returns the page size that replaces
    /// the `limit` of a list request, if any.
    ///
    /// The wrapping limits apply to every request. The parameter constraints apply only to
    /// `create`, `read`, `update` and `patch`, and the page limit only to `list` and `scan`.
    pub(crate) fn check(&self, request: &AccessRequest<'_>) -> Result<Option<u64>, Refusal> {
        self.check_wrapping(request.wrap_ttl)?;

        match request.capability {
            Capability::Create | Capability::Read | Capability::Update | Capability::Patch => {
                self.check_parameters(request, &[])?;
                Ok(None)
            }
            Capability::List | Capability::Scan => self.page_limit(request.parameters.get(LIMIT)),
            Capability::Delete
            | Capability::Sudo
            | Capability::Subscribe
            | Capability::Recover
            | Capability::Deny => Ok(None),
        }
    }

    fn check_wrapping(&self, ttl: Option<Duration>) -> Result<(), Refusal> {
        // A response is not wrapped if the lifetime is 0.
        let ttl = ttl.filter(|ttl| !ttl.is_zero());

        let long_enough = self.min_wrapping_ttl.is_none_or(|min| ttl.is_some_and(|ttl| ttl >= min));
        let short_enough =
            self.max_wrapping_ttl.is_none_or(|max| ttl.is_some_and(|ttl| ttl <= max));
        if long_enough && short_enough { Ok(()) } else { Err(Refusal::Wrapping) }
    }

    /// Reports whether the rule rejects a request that asks for no response wrapping.
    pub(crate) fn requires_wrapping(&self) -> bool {
        self.check_wrapping(None).is_err()
    }

    /// Reports whether the rule has parameter constraints or wrapping limits. These are the
    /// restrictions that also hold for a [`Twin`] of the rule's path.
    pub(crate) fn limits_twins(&self) -> bool {
        self.limits_parameters() || self.requires_wrapping()
    }

    /// Checks a request to a twin of the rule's path. The limits for lists do not apply. `selectors`
    /// are the parameters that replace segments of the rule's path, so the rule only limits their values.
    pub(crate) fn check_twin(
        &self,
        request: &AccessRequest<'_>,
        selectors: &[&str],
    ) -> Result<(), Refusal> {
        self.check_wrapping(request.wrap_ttl)?;

        if matches!(
            request.capability,
            Capability::Create | Capability::Read | Capability::Update | Capability::Patch
        ) {
            self.check_parameters(request, selectors)?;
        }
        Ok(())
    }

    /// Checks the segments of a request's path that `twin` takes as parameters, as if the request
    /// had sent them as parameters.
    ///
    /// In the rule for the requested path, only listed values count. That rule may deny the
    /// parameter as a whole in order to make clients use the path.
    pub(crate) fn check_segments(
        &self,
        request: &AccessRequest<'_>,
        twin: &Twin,
        rule_for: RuleFor,
    ) -> Result<(), Refusal> {
        let endpoint = request.endpoint;

        for (name, text) in &twin.parameters {
            let name = (*name).to_owned();
            let given = Map::from_iter([(name.clone(), Value::from(text.as_str()))]);
            let given = RequestParameter::all(&given, endpoint, |_| false);

            let denied = match rule_for {
                RuleFor::RequestedPath => self.denied_parameters.named_with_values(),
                RuleFor::Twin => self.denied_parameters.named(),
            };
            if denied.deny_any_of(&given, endpoint) {
                return Err(Refusal::DeniedParameter(name));
            }
            if !self.allowed_parameters.allow_values_of(&given, endpoint) {
                return Err(Refusal::UnlistedParameter(name));
            }
        }
        Ok(())
    }

    /// Reports whether the rule names a parameter, and forbids this value for it.
    pub(crate) fn forbids(&self, name: &str, value: &Value) -> bool {
        let given = [RequestParameter::copy(name, Cow::Borrowed(value), &Verbatim)];
        self.denied_parameters.deny_any_of(&given, &Verbatim)
            || !self.allowed_parameters.allow_all_of(&given, &Verbatim)
    }

    /// Reports whether the rule has allowed, denied or required parameters.
    pub(crate) fn limits_parameters(&self) -> bool {
        !(self.required_parameters.is_empty()
            && self.denied_parameters.0.is_empty()
            && self.allowed_parameters.0.is_empty())
    }

    fn check_parameters(
        &self,
        request: &AccessRequest<'_>,
        selectors: &[&str],
    ) -> Result<(), Refusal> {
        if !self.limits_parameters() {
            return Ok(());
        }

        let endpoint = request.endpoint;
        let parameters =
            RequestParameter::all(request.parameters, endpoint, |name| self.permits_name(name));

        let is_missing = |name: &&String| !RequestParameter::contains(&parameters, name, endpoint);
        if let Some(name) = self.required_parameters.iter().find(is_missing) {
            return Err(Refusal::MissingParameter(name.clone()));
        }

        parameters
            .iter()
            .try_for_each(|parameter| self.check_parameter(parameter, selectors, endpoint))
    }

    /// Reports whether the rule allows or requires exactly this name of a parameter.
    fn permits_name(&self, name: &str) -> bool {
        self.allowed_parameters.0.contains_key(name)
            || self.required_parameters.iter().any(|required| required == name)
    }

    /// Checks one parameter against the denied and the allowed parameters.
    fn check_parameter(
        &self,
        parameter: &RequestParameter<'_>,
        selectors: &[&str],
        endpoint: &dyn ParameterConverter,
    ) -> Result<(), Refusal> {
        let Self { allowed_parameters: allowed, denied_parameters: denied, .. } = self;
        let one = std::slice::from_ref(parameter);

        // A selector replaces a segment of the rule's path, so the rule only limits its values.
        if selectors.contains(&parameter.name.as_str())
            && !denied.named_with_values().deny_any_of(one, endpoint)
            && allowed.allow_values_of(one, endpoint)
        {
            return Ok(());
        }

        if denied.deny_any_of(one, endpoint) {
            return Err(Refusal::DeniedParameter(parameter.name.clone()));
        }
        if !allowed.allow_all_of(one, endpoint) {
            return Err(Refusal::UnlistedParameter(parameter.name.clone()));
        }

        Ok(())
    }

    /// Checks a list request's `limit` against the policy rule, and returns the page size to set,
    /// if any. `max` asks for the largest allowed page.
    fn page_limit(&self, requested: Option<&Value>) -> Result<Option<u64>, Refusal> {
        let text = requested.map(|requested| match requested {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        });

        match (self.pagination_limit, text.as_deref()) {
            // A page size of 0 means no limit.
            (None, Some("max")) => Ok(Some(0)),
            (None, _) => Ok(None),
            (Some(max), Some("max")) => Ok(Some(max)),
            (Some(_), None) if self.requires_limit() => {
                Err(Refusal::MissingParameter(LIMIT.to_owned()))
            }
            (Some(max), None) => Ok(Some(max)),
            (Some(max), Some(requested)) => match requested.trim().parse::<i64>() {
                // A limit of 0 or less asks for all keys.
                Ok(limit) if limit <= 0 => Ok(Some(max)),
                Ok(limit) if u64::try_from(limit).is_ok_and(|limit| limit <= max) => Ok(None),
                Ok(_) | Err(_) => Err(Refusal::PageLimit),
            },
        }
    }

    fn requires_limit(&self) -> bool {
        self.required_parameters.iter().any(|name| name.eq_ignore_ascii_case(LIMIT))
    }
}

/// Returns the lower of two values, or the only one that is set.
fn min_option<T: Ord + Copy>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}
