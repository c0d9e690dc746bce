//! Compares the value of a request parameter with the values that a rule allows or denies.

use std::borrow::Cow;

use serde_json::{Number, Value};

use super::{Origin, RequestParameter};
use crate::address;

/// A parameter value from a policy rule: as written, and as the endpoint would use the value.
pub(super) struct RuleValue<'p> {
    pub(super) raw: &'p Value,
    pub(super) converted: Value,
}

impl RuleValue<'_> {
    /// Reports whether a request parameter contains this denied value. A parameter that restores a
    /// default always matches, because the default may be the denied value.
    pub(super) fn denies(&self, parameter: &RequestParameter<'_>) -> bool {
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

    /// Reports whether this value has an address or network that equals `item`.
    fn has_address(&self, item: &Value) -> bool {
        let spellings = item.as_str().map(address::spellings).unwrap_or_default();
        !spellings.is_empty()
            && texts(&self.converted).any(|it| address::spellings(it) == spellings)
    }
}

/// Reports whether a parameter has an allowed value, or is a list of allowed values.
pub(super) fn is_allowed(allowed: &[RuleValue<'_>], parameter: &RequestParameter<'_>) -> bool {
    // A client must spell an address as the rule does. In a CSR, an address has no spelling.
    let has_no_spelling = parameter.origin == Origin::GroupedCopy;
    let is_listed = |item: &Value| {
        allowed.iter().any(|it| it.allows_item(item) || (has_no_spelling && it.has_address(item)))
    };
    let are_listed = |items: &Vec<Value>| !items.is_empty() && items.iter().all(is_listed);

    let matches = allowed.iter().any(|value| value.allows(parameter))
        || parameter.converted.as_array().is_some_and(are_listed);
    matches && !(parameter.is_interpreted && disguises_network(allowed, &parameter.converted))
}

/// Reports whether a network matches a pattern only by its spelling, as `10.0.0.0/0` matches `10.*`.
fn disguises_network(allowed: &[RuleValue<'_>], sent: &Value) -> bool {
    texts(sent).filter_map(address::disguised_network).map(Value::from).any(|network| {
        !allowed.iter().any(|value| value.allows_item(&network) || value.has_address(&network))
    })
}

/// Returns the text that a value is, or the texts of a list.
fn texts(value: &Value) -> impl Iterator<Item = &str> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().filter_map(Value::as_str)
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

/// Reports whether a denied pattern matches a text, or one of its comma-separated items. An address
/// matches in any spelling, and a DNS name also with its final dot.
fn has_matching_item(glob: &str, text: &str) -> bool {
    let standard = address::spellings(glob);
    let standard = standard.first().map_or(glob, String::as_str);
    let is_match = |item: &str| {
        is_glob_match(glob, item)
            || item.strip_suffix('.').is_some_and(|name| is_glob_match(glob, name))
            || address::spellings(item).iter().any(|it| is_glob_match(standard, it))
    };

    // Endpoints also remove the byte order mark of a value that comes from a file.
    let is_blank = |letter: char| letter.is_whitespace() || letter == '\u{feff}';
    is_glob_match(glob, text) || text.split(',').any(|item| is_match(item.trim_matches(is_blank)))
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
