//! The parameters of an endpoint: their types, and the lenient conversion that Vault clients rely
//! on.
//!
//! For example, numbers are accepted as strings, digits as numbers, and `"a,b"` or a single value
//! as a list. A value that cannot be converted causes an error that names the parameter.

use std::borrow::Cow;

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
    /// What `null` means as the value of the parameter.
    pub null: NullMeaning,
    /// Another parameter that chooses the same setting, so that a policy's restrictions for it hold
    /// for this parameter too. Unlike with `alias_of`, the handler gets both parameters.
    pub stands_for: Option<&'static str>,
    /// The members of an object that take effect. If this is empty, all do.
    pub members: &'static [&'static str],
    /// Whether the parameter has no effect in this request, because the path overrides it or only
    /// another operation takes it.
    pub is_ignored: bool,
}

/// The meaning of `null` as the value of a parameter.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum NullMeaning {
    /// The empty value of the type, as in Vault: `""`, 0, `false`, `[]` or `{}`.
    Empty,
    /// This word, which is the default of a parameter that takes one of several words.
    Word(&'static str),
    /// The parameter counts as missing.
    Missing,
    /// The handler gets `null`.
    Kept,
    /// The handler gets `null`, and restores the default of a setting.
    Reset,
}

impl Field {
    /// Returns the value that the handler gets and that policies judge, or `None` if the parameter
    /// counts as missing. In a patch, `null` removes a setting instead of emptying it.
    pub fn decode<'v>(
        &self,
        value: &'v Value,
        is_patch: bool,
    ) -> Result<Option<Cow<'v, Value>>, String> {
        Ok(match (self.kind, value) {
            (_, Value::Null) => self.decode_null(value, is_patch),
            (_, Value::String(text)) if self.format == ValueFormat::CommaSeparated => {
                check_item_count(text)?;
                Some(Cow::Borrowed(value))
            }
            (FieldType::String, Value::String(_))
            | (FieldType::Map, Value::Object(_))
            | (FieldType::Any, _) => Some(Cow::Borrowed(value)),
            // Unlike the items of other lists, paths are not trimmed, because a name may end in a
            // space.
            (FieldType::List, Value::Array(items)) if self.format == ValueFormat::Path => {
                Some(Cow::Owned(convert_all(items, text)?.into()))
            }
            (kind, _) => Some(Cow::Owned(kind.convert(value)?)),
        })
    }

    fn decode_null<'v>(&self, null: &'v Value, is_patch: bool) -> Option<Cow<'v, Value>> {
        match self.null {
            NullMeaning::Kept | NullMeaning::Reset => Some(Cow::Borrowed(null)),
            NullMeaning::Empty if !is_patch => self.kind.empty().map(Cow::Owned),
            NullMeaning::Word(word) if !is_patch => Some(Cow::Owned(word.into())),
            NullMeaning::Empty | NullMeaning::Word(_) | NullMeaning::Missing => None,
        }
    }
}

/// Returns the items of a text with the format [`ValueFormat::CommaSeparated`].
pub fn comma_separated(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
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
    /// The parameter is a text that the handler splits with [`comma_separated`].
    CommaSeparated,
    /// The parameter is an API path, which means the same with slashes at its ends.
    Path,
    /// The parameter is the path of a secret or, with a final slash, of a folder.
    Location,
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
    /// A JSON object, also accepted as a list of objects, which is how HCL encodes a block.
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
                other => convert_all(&list(other)?, |text| parse_integer(text)),
            }
            .map(Value::from),
            Self::Map => merge_objects(value)
                .map(Value::Object)
                .ok_or_else(|| unconvertible("map[string]interface {}", value)),
            Self::Pairs => pairs(value),
            Self::Any => Ok(value.clone()),
        }
    }

    fn empty(self) -> Option<Value> {
        match self {
            Self::String => Some("".into()),
            Self::Int => Some(0.into()),
            Self::Bool => Some(false.into()),
            Self::List | Self::IntList => Some(Value::Array(Vec::new())),
            Self::Map | Self::Pairs => Some(Value::Object(Data::new())),
            Self::Duration | Self::Any => None,
        }
    }
}

/// Returns the members of an object, or of a list of objects. Of equal names, the last one counts.
fn merge_objects(value: &Value) -> Option<Data> {
    match value {
        Value::Object(members) => Some(members.clone()),
        Value::Array(items) => {
            let objects = items.iter().filter(|item| !item.is_null()).map(merge_objects);
            Some(objects.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
        }
        _ => None,
    }
}

/// Converts an item of a list or a member of an object, where `null` is an empty text.
fn inner_text(value: &Value) -> Result<String, String> {
    if value.is_null() { Ok(String::new()) } else { text(value) }
}

/// Converts a scalar to a string. Booleans become `1` and `0`.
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
        Value::String(text) => parse_integer(text),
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

/// Parses an integer, which may have the prefix `0x`, `0o` or `0b`. An empty text is 0.
fn parse_integer(text: &str) -> Result<i64, String> {
    if text.is_empty() {
        return Ok(0);
    }
    // A leading zero alone does not mean octal, unlike in Vault: "010" is 10.
    let (digits, radix) = match text.trim().split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (digits, 16),
        Some(("0o" | "0O", digits)) => (digits, 8),
        Some(("0b" | "0B", digits)) => (digits, 2),
        Some(_) | None => (text.trim(), 10),
    };
    i64::from_str_radix(digits, radix)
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

/// Converts a list, a comma-separated string or a single value to trimmed strings.
fn list(value: &Value) -> Result<Vec<String>, String> {
    match value {
        Value::Array(items) => convert_all(items, |item| Ok(inner_text(item)?.trim().to_owned())),
        // Lua and PHP cannot tell an empty list from an empty object.
        Value::Object(members) if members.is_empty() => Ok(Vec::new()),
        Value::String(text) if text.trim().is_empty() => Ok(Vec::new()),
        Value::String(text) => {
            check_item_count(text)?;
            Ok(text.split(',').map(|item| item.trim().to_owned()).collect())
        }
        other => convert_all(std::slice::from_ref(other), text),
    }
}

fn check_item_count(text: &str) -> Result<(), String> {
    match text.split(',').nth(LIST_ITEMS_MAX) {
        Some(_) => Err(format!("the list has more than {LIST_ITEMS_MAX} items")),
        None => Ok(()),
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

/// Converts objects, or a list of `key=value` strings, to an object with string values.
fn pairs(value: &Value) -> Result<Value, String> {
    if let Some(members) = merge_objects(value) {
        let pair = |(key, member): (String, Value)| Ok((key, inner_text(&member)?));
        return members.into_iter().map(pair).collect();
    }
    let split = |pair: &String| match pair.split_once('=') {
        Some((key, member)) => Ok((key.to_owned(), member.to_owned())),
        None => Err(format!("invalid key pair \"{pair}\"")),
    };
    list(value)?.iter().filter(|pair| !pair.is_empty()).map(split).collect()
}

/// Returns Vault's error text for a value of the wrong type, with the type names of Go.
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
