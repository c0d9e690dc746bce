//! Checks the parameters of a request against the values that a rule allows or denies.
//!
//! Two differences from Vault and OpenBao are deliberate. Rules check parameters in the form that
//! the endpoint uses ([`ParameterConverter`]), so that another spelling cannot evade a rule.
//! Numbers in parameter lists are compared by value, not as text.

use std::{borrow::Cow, collections::BTreeMap};

use serde_json::{Map, Value};

use self::values::{RuleValue, is_allowed};
use crate::{Parameter, ParameterConverter, Verbatim};

mod values;

/// Request parameters that a policy rule allows or denies: names in lower case, each with a list of
/// values. An empty list matches any value. The name `*` matches all parameters that are not
/// listed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Parameters(pub BTreeMap<String, Vec<Value>>);

const OTHERS: &str = "*";

/// How a request sets a parameter.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Origin {
    Sent,
    /// The client has sent another parameter, which [stands for](ParameterConverter::stands_for) or
    /// [implies](ParameterConverter::implied) this one. Rules need not list such a copy.
    Copy,
    /// The parameter is implied, and is [listed together](ParameterConverter::listed_together) with
    /// others.
    GroupedCopy,
}

/// A parameter of a request.
#[derive(Clone)]
pub(crate) struct RequestParameter<'r> {
    pub(crate) name: String,
    /// Name under which the client sent the parameter, if that is its current name and the rule
    /// allows or requires exactly this name.
    permitted_name: Option<&'r str>,
    origin: Origin,
    /// Value of the parameter as the client sent it.
    raw: Cow<'r, Value>,
    /// Value of the request parameter in the form that the endpoint uses.
    converted: Value,
    /// Whether the endpoint uses the request parameter.
    is_used: bool,
    /// Whether the parameter restores a default, which may be a denied value.
    resets: bool,
    /// Whether the endpoint interprets the value. Denied values then match in upper and lower case.
    is_interpreted: bool,
    /// The fields (JSON members) of a parameter whose value is an object. Empty unless policies
    /// check each field like a parameter.
    members: Vec<Self>,
}

impl<'r> RequestParameter<'r> {
    /// Converts all parameters of a request to the form that the endpoint uses. `permits` reports
    /// whether the rule allows or requires exactly this name.
    pub(crate) fn all(
        parameters: &'r Map<String, Value>,
        endpoint: &dyn ParameterConverter,
        permits: impl Fn(&str) -> bool,
    ) -> Vec<Self> {
        let mut all = Vec::with_capacity(parameters.len());
        for (name, raw) in parameters {
            let own = Self::sent(name, raw, parameters, endpoint, &permits);

            if let Some(other) = endpoint.stands_for(name, raw) {
                let copy = Self::copy(other, Cow::Borrowed(raw), endpoint);
                all.push(Self { permitted_name: own.permitted_name, ..copy });
            }
            for (other, value) in endpoint.implied(name, raw) {
                let mut copy = Self::copy(other, Cow::Owned(value), endpoint);
                if endpoint.listed_together().contains(&other) {
                    copy.origin = Origin::GroupedCopy;
                }
                all.push(copy);
            }

            all.push(own);
        }

        all
    }

    /// Converts a parameter that the client has sent as one of `parameters`.
    fn sent(
        name: &'r str,
        raw: &'r Value,
        parameters: &Map<String, Value>,
        endpoint: &dyn ParameterConverter,
        permits: impl Fn(&str) -> bool,
    ) -> Self {
        let parameter = endpoint.convert(name, raw);
        let is_current = parameter.name == name;

        let members = parameter.value.as_object().filter(|_| parameter.nested);
        let member = |(key, value): (&String, &Value)| {
            Self::member(key, value, endpoint.is_member_set(name, key, value))
        };

        Self {
            members: members.into_iter().flatten().map(member).collect(),
            name: parameter.name,
            permitted_name: (is_current && permits(name)).then_some(name),
            origin: Origin::Sent,
            raw: Cow::Borrowed(raw),
            is_used: parameter.is_set && !endpoint.is_superseded(name, parameters),
            resets: parameter.resets,
            is_interpreted: parameter.is_interpreted,
            converted: parameter.value,
        }
    }

    /// Returns a parameter that the request sets without naming it.
    pub(crate) fn copy(name: &str, raw: Cow<'r, Value>, endpoint: &dyn ParameterConverter) -> Self {
        let Parameter { name, value, resets, is_interpreted, .. } = endpoint.convert(name, &raw);
        Self {
            name,
            permitted_name: None,
            origin: Origin::Copy,
            raw,
            converted: value,
            is_used: false,
            resets,
            is_interpreted,
            members: Vec::new(),
        }
    }

    fn member(name: &str, value: &Value, is_used: bool) -> Self {
        Self {
            name: name.to_lowercase(),
            permitted_name: None,
            origin: Origin::Sent,
            raw: Cow::Owned(value.clone()),
            converted: value.clone(),
            is_used,
            resets: false,
            is_interpreted: false,
            members: Vec::new(),
        }
    }

    /// Reports whether the request contains a parameter that the endpoint uses.
    pub(crate) fn contains(all: &[Self], name: &str, endpoint: &dyn ParameterConverter) -> bool {
        let name = endpoint.convert(name, &Value::Null).name;
        all.iter().any(|parameter| {
            (parameter.is_used && parameter.name == name)
                || Self::contains(&parameter.members, &name, &Verbatim)
        })
    }
}

/// Whether `allowed_parameters` accept a parameter that they do not list.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Unlisted {
    Allowed,
    Rejected,
}

/// Which empty lists count if a rule lists a parameter under both its current and a deprecated
/// name. An empty list matches any value.
///
/// For example, a rule denies `policies = []` and allows `token_policies`, the current name of that
/// parameter. A request that sends `token_policies` then has a *permitted name*. With
/// `OfPermittedName`, the empty list under `policies` does not deny it.
#[derive(Clone, Copy, Eq, PartialEq)]
enum EmptyLists {
    /// An empty list counts under each name of the parameter.
    All,
    /// If the parameter has a permitted name, an empty list under another name does not count.
    OfPermittedName,
}

impl Parameters {
    /// Adds the parameter values of another policy rule with the same path pattern. An empty list,
    /// which matches any value, takes precedence.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (name, values) in &other.0 {
            match self.0.get_mut(name) {
                Some(existing) if existing.is_empty() || values.is_empty() => existing.clear(),
                Some(existing) => existing.extend(values.iter().cloned()),
                None => {
                    self.0.insert(name.clone(), values.clone());
                }
            }
        }
    }

    /// Reports whether these `denied_parameters` of a rule match any parameter of a request.
    pub(crate) fn deny_any_of(
        &self,
        all: &[RequestParameter<'_>],
        endpoint: &dyn ParameterConverter,
    ) -> bool {
        if self.0.is_empty() || all.is_empty() {
            return false;
        }

        self.0.contains_key(OTHERS)
            || all.iter().any(|parameter| self.deny_one(parameter, endpoint))
    }

    /// Reports whether these `denied_parameters` match a parameter or one of its fields.
    fn deny_one(
        &self,
        parameter: &RequestParameter<'_>,
        endpoint: &dyn ParameterConverter,
    ) -> bool {
        let denied = self.listed_values(parameter, EmptyLists::OfPermittedName, endpoint);
        let is_denied = denied.is_some_and(|denied| {
            denied.is_empty() || denied.iter().any(|value| value.denies(parameter))
        });

        is_denied || self.deny_any_of(&parameter.members, &Verbatim)
    }

    /// Returns the entries that name a parameter, which are all except `*`.
    pub(crate) fn named(&self) -> Self {
        let mut named = self.clone();
        named.0.retain(|name, _| name != OTHERS);
        named
    }

    /// Returns the entries that name a parameter and list values for it.
    pub(crate) fn named_with_values(&self) -> Self {
        let mut named = self.named();
        named.0.retain(|_, values| !values.is_empty());
        named
    }

    /// Reports whether these `allowed_parameters` of a rule match all parameters of a request.
    pub(crate) fn allow_all_of(
        &self,
        all: &[RequestParameter<'_>],
        endpoint: &dyn ParameterConverter,
    ) -> bool {
        if self.0.is_empty() {
            return true;
        }

        let unlisted =
            if self.0.contains_key(OTHERS) { Unlisted::Allowed } else { Unlisted::Rejected };
        all.iter().all(|parameter| self.allow_one(parameter, endpoint, unlisted))
    }

    /// Reports whether each parameter that these `allowed_parameters` list has an allowed value.
    pub(crate) fn allow_values_of(
        &self,
        all: &[RequestParameter<'_>],
        endpoint: &dyn ParameterConverter,
    ) -> bool {
        all.iter().all(|parameter| self.allow_one(parameter, endpoint, Unlisted::Allowed))
    }

    /// Reports whether these `allowed_parameters` match a parameter and all of its fields.
    fn allow_one(
        &self,
        parameter: &RequestParameter<'_>,
        endpoint: &dyn ParameterConverter,
        unlisted: Unlisted,
    ) -> bool {
        let is_listed = parameter.permitted_name.is_some_and(|name| self.0.contains_key(name));
        // The rule lists the parameter that the client has sent, and that entry decides instead.
        if parameter.origin == Origin::Copy && is_listed {
            return true;
        }

        let empty_lists = if is_listed { EmptyLists::OfPermittedName } else { EmptyLists::All };
        let allowed = self.listed_values(parameter, empty_lists, endpoint);
        let passes = match &allowed {
            Some(allowed) => allowed.is_empty() || is_allowed(allowed, parameter),
            None => {
                // A parameter with fields is judged by its fields below.
                unlisted == Unlisted::Allowed
                    || !parameter.members.is_empty()
                    || !self.must_list(parameter, endpoint)
            }
        };

        // The fields of a listed parameter are allowed unless they are listed with other values.
        let unlisted = if allowed.is_some() { Unlisted::Allowed } else { unlisted };
        passes && parameter.members.iter().all(|member| self.allow_one(member, &Verbatim, unlisted))
    }

    /// Reports whether these `allowed_parameters` reject a parameter unless they list it.
    fn must_list(
        &self,
        parameter: &RequestParameter<'_>,
        endpoint: &dyn ParameterConverter,
    ) -> bool {
        match parameter.origin {
            Origin::Sent => true,
            Origin::Copy => false,
            Origin::GroupedCopy => {
                endpoint.listed_together().iter().any(|name| self.0.contains_key(*name))
            }
        }
    }

    /// Returns the listed values of a parameter, including values under its deprecated names, or
    /// `None` if the parameter is not listed.
    fn listed_values(
        &self,
        parameter: &RequestParameter<'_>,
        empty_lists: EmptyLists,
        endpoint: &dyn ParameterConverter,
    ) -> Option<Vec<RuleValue<'_>>> {
        let mut found = None;

        for (listed, values) in self.0.iter().filter(|(listed, _)| *listed != OTHERS) {
            if endpoint.convert(listed, &Value::Null).name != parameter.name {
                continue;
            }

            if values.is_empty() {
                let is_other_name = parameter.permitted_name.is_some_and(|name| name != listed);
                if empty_lists == EmptyLists::OfPermittedName && is_other_name {
                    continue;
                }
                return Some(Vec::new());
            }

            let convert = |raw| RuleValue { raw, converted: endpoint.convert(listed, raw).value };
            found.get_or_insert_with(Vec::new).extend(values.iter().map(convert));
        }

        found
    }
}
