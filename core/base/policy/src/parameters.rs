//! Checks the parameters of a request against the values that a rule allows or denies.
//!
//! Two differences from Vault and OpenBao are deliberate. Rules check parameters in the form that
//! the endpoint uses ([`ParameterConverter`]), so that another spelling cannot evade a rule.
//! Numbers in parameter lists are compared by value, not as text.

use std::{borrow::Cow, collections::BTreeMap};

use serde_json::{Map, Number, Value};

use crate::{Parameter, ParameterConverter, Verbatim};

/// Request parameters that a policy rule allows or denies: names in lower case, each with a list of
/// values. An empty list matches any value. The name `*` matches all parameters that are not
/// listed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Parameters(pub BTreeMap<String, Vec<Value>>);

const OTHERS: &str = "*";

/// A parameter of a request.
#[derive(Clone)]
pub(crate) struct RequestParameter<'r> {
    pub(crate) name: String,
    /// Name under which the client sent the parameter, if that is its current name and the rule
    /// allows or requires exactly this name.
    permitted_name: Option<&'r str>,
    /// Whether the client has sent another parameter, which [stands for](ParameterConverter::stands_for)
    /// or [implies](ParameterConverter::implied) this one. Rules need not list such a copy.
    is_copy: bool,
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
                all.push(Self::copy(other, Cow::Owned(value), endpoint));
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
            is_copy: false,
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
            is_copy: true,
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
            is_copy: false,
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
        if parameter.is_copy && is_listed {
            return true;
        }

        let empty_lists = if is_listed { EmptyLists::OfPermittedName } else { EmptyLists::All };
        let allowed = self.listed_values(parameter, empty_lists, endpoint);
        let passes = match &allowed {
            Some(allowed) => allowed.is_empty() || is_allowed(allowed, parameter),
            None => {
                // A copy need not be listed. A parameter with fields is judged by its fields below.
                unlisted == Unlisted::Allowed || parameter.is_copy || !parameter.members.is_empty()
            }
        };

        // The fields of a listed parameter are allowed unless they are listed with other values.
        let unlisted = if allowed.is_some() { Unlisted::Allowed } else { unlisted };
        passes && parameter.members.iter().all(|member| self.allow_one(member, &Verbatim, unlisted))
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

/// A parameter value from a policy rule: as written, and as the endpoint would use the value.
struct RuleValue<'p> {
    raw: &'p Value,
    converted: Value,
}

impl RuleValue<'_> {
    /// Reports whether a request parameter contains this denied value. A parameter that restores a
    /// default always matches, because the default may be the denied value.
    fn denies(&self, parameter: &RequestParameter<'_>) -> bool {
        let is_match = |denied, sent| is_untyped_match(denied, sent, parameter.is_interpreted);
        let matches = match &self.converted {
            // A denied list matches if the parameter contains all of its items, in any order.
            Value::Array(members) if !members.is_empty() => {
                members.iter().all(|member| is_match(member, &parameter.converted))
            }
            denied => is_match(denied, &parameter.converted),
        };

        parameter.resets || matches || is_match(self.raw, &parameter.raw)
    }

    /// Reports whether a request parameter has this allowed value.
    fn allows(&self, parameter: &RequestParameter<'_>) -> bool {
        // The endpoint converts a text such as `team=dev*` to an object. The request must then have
        // the same fields, and each value must match its own pattern, here `dev*`.
        if let (Value::String(_), Value::Object(allowed), Value::Object(sent)) =
            (self.raw, &self.converted, &parameter.converted)
        {
            let mut pairs = allowed.values().zip(sent.values());
            return allowed.keys().eq(sent.keys())
                && pairs.all(|(allowed, sent)| is_typed_match(allowed, sent));
        }

        let is_split = parameter.converted.is_array() || parameter.converted.is_object();
        is_typed_match(&self.converted, &parameter.converted)
            // If the endpoint splits a text, a pattern must not match the whole text.
            || (!is_split && is_typed_match(self.raw, &parameter.raw))
    }

    /// Reports whether this parameter value, which a policy rule allows, matches `item`, or is a
    /// list whose only item does.
    fn allows_item(&self, item: &Value) -> bool {
        match self.converted.as_array().map(Vec::as_slice) {
            Some([only]) => is_typed_match(only, item),
            Some(_) => false,
            None => is_typed_match(&self.converted, item),
        }
    }
}

/// Reports whether a parameter has an allowed value, or is a list of allowed values.
fn is_allowed(allowed: &[RuleValue<'_>], parameter: &RequestParameter<'_>) -> bool {
    let are_allowed = |items: &Vec<Value>| {
        !items.is_empty()
            && items.iter().all(|item| allowed.iter().any(|value| value.allows_item(item)))
    };

    allowed.iter().any(|value| value.allows(parameter))
        || parameter.converted.as_array().is_some_and(are_allowed)
}

/// Reports whether a request parameter's value matches a value that a policy rule allows. Both must
/// have the same type.
fn is_typed_match(allowed: &Value, sent: &Value) -> bool {
    match (allowed, sent) {
        (Value::String(glob), Value::String(text)) => is_glob_match(glob, text),
        (Value::Number(allowed), Value::Number(sent)) => same_number(allowed, sent),
        (allowed, sent) => allowed == sent,
    }
}

/// Reports whether a parameter's value matches one that a policy denies. Types are ignored, so that
/// the text `"5"` matches the number 5. A list matches if one of its items does, and so does a text
/// with commas. An object matches if it has all denied members.
fn is_untyped_match(denied: &Value, sent: &Value, ignores_case: bool) -> bool {
    let is_match = |denied, sent| is_untyped_match(denied, sent, ignores_case);

    match (denied, sent, scalar(denied).zip(scalar(sent))) {
        (_, Value::Array(items), _) => {
            denied == sent || items.iter().any(|item| is_match(denied, item))
        }
        (Value::Object(denied), Value::Object(sent), _) if !denied.is_empty() => {
            denied.iter().all(|(name, value)| sent.get(name).is_some_and(|it| is_match(value, it)))
        }
        (Value::Number(_), Value::Number(_), _) | (_, _, None) => is_typed_match(denied, sent),
        (_, _, Some((glob, text))) if ignores_case => {
            has_matching_item(&glob.to_lowercase(), &text.to_lowercase())
        }
        (_, _, Some((glob, text))) => has_matching_item(&glob, &text),
    }
}

fn has_matching_item(glob: &str, text: &str) -> bool {
    // Endpoints also remove the byte order mark of a value that comes from a file.
    let is_blank = |letter: char| letter.is_whitespace() || letter == '\u{feff}';
    is_glob_match(glob, text)
        || text.split(',').any(|item| is_glob_match(glob, item.trim_matches(is_blank)))
}

fn scalar(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Number(number) => Some(Cow::Owned(number.to_string())),
        Value::Bool(true) => Some(Cow::Borrowed("true")),
        Value::Bool(false) => Some(Cow::Borrowed("false")),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn same_number(one: &Number, other: &Number) -> bool {
    match (one.as_i64(), other.as_i64()) {
        (Some(one), Some(other)) => one == other,
        _ => one == other || one.as_f64().is_some_and(|one| Some(one) == other.as_f64()),
    }
}

/// Matches a text with a pattern: `*` at either end matches any text, but `*` alone only itself.
fn is_glob_match(glob: &str, text: &str) -> bool {
    if glob.len() < 2 {
        return glob == text;
    }

    match (glob.strip_prefix('*'), glob.strip_suffix('*')) {
        (Some(tail), Some(_)) => text.contains(tail.strip_suffix('*').unwrap_or_default()),
        (Some(tail), None) => text.ends_with(tail),
        (None, Some(head)) => text.starts_with(head),
        (None, None) => glob == text,
    }
}
