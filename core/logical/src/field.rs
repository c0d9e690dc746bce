//! The parameters of an endpoint: their types, and the lenient conversion that Vault clients rely
//! on.
//!
//! For example, numbers are accepted as strings, digits as numbers, and `"a,b"` or a single value
//! as a list. A value that cannot be converted causes an error that names the parameter.

use serde_json::Value;

use crate::{Data, boolean, duration};

/// A parameter of an endpoint, as the SDK reads it from the inputs of the handlers.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Name of the request parameter.
    pub name: &'static str,
    /// Type to which the request parameter is converted.
    pub kind: FieldType,
    /// Format of the parameter's value, for policy checks.
    pub format: ValueFormat,
    /// The current name of the parameter, if `name` is an older name.
    pub alias_of: Option<&'static str>,
    /// Whether the handler tells `null` from a missing parameter.
    pub keeps_null: bool,
}

/// The format of a parameter value beyond its type. Policies compare the value in the form that the
/// endpoint uses.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ValueFormat {
    /// The parameter's value has no special format.
    Plain,
    /// The parameter is a string that holds a duration.
    Duration,
    /// The parameter holds policy names, which ignore case.
    PolicyNames,
    /// The request parameter is an object whose members are parameters themselves.
    Parameters,
}

/// Maximum number of items in a comma-separated list. The limits of a JSON body count such a list as
/// one string, but each item needs the memory of a value.
const LIST_ITEMS_MAX: usize = 100_000;

/// The type of an endpoint's parameter.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum FieldType {
    /// The parameter is a string.
    String,
    /// The parameter is an integer.
    Int,
    /// The parameter is `true` or `false`.
    Bool,
    /// A duration: a number of seconds, or a string such as `1h30m`. Converted to seconds.
    Duration,
    /// A list of strings, also accepted as one comma-separated string.
    List,
    /// A list of integers, also accepted as one comma-separated string.
    IntList,
    /// The parameter is a JSON object.
    Map,
    /// An object with string values, also accepted as a list of `key=value` strings.
    Pairs,
    /// Any JSON value, which is not converted.
    Any,
}

impl FieldType {
    /// Converts a JSON value to this parameter type, or returns the reason why this is impossible.
    pub fn convert(self, value: &Value) -> Result<Value, String> {
        match self {
            Self::String => text(value).map(Value::from),
            Self::Int => int(value).map(Value::from),
            Self::Bool => bool(value).map(Value::from),
            Self::Duration => seconds(value).map(Value::from),
            Self::List => list(value).map(Value::from),
            Self::IntList => match value {
                Value::Array(items) => convert_all(items, int),
                other => convert_all(&list(other)?, |text| digits(text)),
            }
            .map(Value::from),
            Self::Map => match value {
                Value::Object(_) => Ok(value.clone()),
                other => Err(unconvertible("map[string]interface {}", other)),
            },
            Self::Pairs => pairs(value),
            Self::Any => Ok(value.clone()),
        }
    }
}

fn text(value: &Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(number) => Ok(number.to_string()),
        Value::Bool(true) => Ok("1".to_owned()),
        Value::Bool(false) => Ok("0".to_owned()),
        other => Err(unconvertible("string", other)),
    }
}

fn int(value: &Value) -> Result<i64, String> {
    match value {
        Value::Number(number) => number
            .as_i64()
            .or_else(|| exact_integer(number.as_f64()?))
            .ok_or_else(|| format!("'' cannot parse value as 'int': {number} is out of range")),
        Value::String(text) => digits(text),
        Value::Bool(flag) => Ok(i64::from(*flag)),
        other => Err(unconvertible("int", other)),
    }
}

fn exact_integer(number: f64) -> Option<i64> {
    // A float represents integers exactly only up to 2^53. Clients must send larger numbers as
    // digits.
    #[expect(clippy::cast_possible_truncation, reason = "checked: whole and below 2^53")]
    (number.fract() == 0.0 && number.abs() < 9.0e15).then_some(number as i64)
}

fn digits(text: &str) -> Result<i64, String> {
    if text.is_empty() {
        return Ok(0);
    }
    text.trim()
        .parse()
        .map_err(|_| "'' cannot parse value as 'int': strconv.ParseInt: invalid syntax".to_owned())
}

fn bool(value: &Value) -> Result<bool, String> {
    match value {
        Value::Bool(flag) => Ok(*flag),
        Value::Number(number) => Ok(number.as_f64() != Some(0.0)),
        Value::String(text) if text.is_empty() => Ok(false),
        Value::String(text) => boolean(text).ok_or_else(|| {
            "'' cannot parse value as 'bool': strconv.ParseBool: invalid syntax".to_owned()
        }),
        other => Err(unconvertible("bool", other)),
    }
}

fn seconds(value: &Value) -> Result<i64, String> {
    match value {
        Value::Number(number) => number
            .as_i64()
            .or_else(|| exact_integer(number.as_f64()?.trunc()))
            .ok_or_else(|| format!("could not parse duration from {number}")),
        Value::String(text) => duration::seconds(text),
        other => Err(format!("could not parse duration from {}", type_name(other))),
    }
}

fn list(value: &Value) -> Result<Vec<String>, String> {
    match value {
        Value::Array(items) => convert_all(items, text),
        Value::String(text) if text.trim().is_empty() => Ok(Vec::new()),
        Value::String(text) if text.split(',').nth(LIST_ITEMS_MAX).is_some() => {
            Err(format!("the list has more than {LIST_ITEMS_MAX} items"))
        }
        Value::String(text) => Ok(text.split(',').map(|item| item.trim().to_owned()).collect()),
        other => convert_all(std::slice::from_ref(other), text),
    }
}

/// Converts all items of a list parameter. The error text lists every invalid item. Errors of a
/// single value start with an empty name, `''`, which is replaced by the index of the item.
fn convert_all<T, U>(
    items: &[T],
    convert: impl Fn(&T) -> Result<U, String>,
) -> Result<Vec<U>, String> {
    let mut converted = Vec::with_capacity(items.len());
    let mut errors = Vec::new();
    for (index, item) in items.iter().enumerate() {
        match convert(item) {
            Ok(item) => converted.push(item),
            Err(why) => errors.push(why.replacen("''", &format!("'[{index}]'"), 1)),
        }
    }
    if errors.is_empty() {
        return Ok(converted);
    }
    Err(format!("decoding failed due to the following error(s):\n\n{}", errors.join("\n")))
}

fn pairs(value: &Value) -> Result<Value, String> {
    let mut out = Data::new();
    match value {
        Value::Object(members) => {
            for (key, member) in members {
                let member = if member.is_null() { String::new() } else { text(member)? };
                out.insert(key.clone(), member.into());
            }
        }
        Value::String(all) if all.is_empty() => {}
        other => {
            for pair in list(other)? {
                let (key, member) =
                    pair.split_once('=').ok_or_else(|| format!("invalid key pair \"{pair}\""))?;
                out.insert(key.to_owned(), member.into());
            }
        }
    }
    Ok(Value::Object(out))
}

fn unconvertible(want: &str, value: &Value) -> String {
    format!("'' expected type '{want}', got unconvertible type '{}'", type_name(value))
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "nil",
        Value::Bool(_) => "bool",
        Value::Number(_) => "json.Number",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}

#[cfg(test)]
mod tests;
