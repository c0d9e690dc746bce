//! The parameters of one request, converted to the types that its endpoint declares.

use std::borrow::Cow;

use logical::{Data, EndpointInfo, Error, Operation, Pattern, Result};
use serde::de::{DeserializeOwned, value::MapDeserializer};
use serde_json::Value;

/// A parameter with a wrong value. The text says what is wrong.
pub(crate) struct InvalidParameter(pub(crate) String);

impl From<InvalidParameter> for Error {
    fn from(InvalidParameter(text): InvalidParameter) -> Self {
        Self::invalid(format!("Field validation failed: {text}"))
    }
}

/// The converted parameters of a request, including the named segments of its path.
pub(crate) struct Values<'a> {
    /// The named segments of the path, followed by the declared parameters.
    known: Vec<(&'static str, Cow<'a, Value>)>,
    unknown: Vec<(&'a str, &'a Value)>,
}

impl<'a> Values<'a> {
    /// Converts the parameters of a request whose `path` matches `pattern`.
    pub(crate) fn convert(
        endpoint: &EndpointInfo,
        given: &'a Data,
        pattern: Pattern,
        path: &str,
    ) -> Result<Self, InvalidParameter> {
        let mut values = Self { known: Vec::new(), unknown: Vec::new() };
        pattern.matches(path, |name, text| values.known.push((name, Cow::Owned(text.into()))));
        let segment_count = values.known.len();

        let mut aliased = Vec::new();
        for (name, value) in given {
            // A segment of the path takes precedence over a parameter with its name.
            if values.known.iter().take(segment_count).any(|(segment, _)| *segment == name) {
                continue;
            }
            let Some(field) = endpoint.field(name) else {
                values.unknown.push((name, value));
                continue;
            };

            let decoded =
                field.decode(value, endpoint.is_patch).map_err(|why| invalid(name, &why))?;
            let Some(value) = decoded else { continue };
            match field.alias_of {
                None => values.known.push((field.name, value)),
                // An older name counts only if the request has no value under the current name.
                Some(current) if !endpoint.supersedes(field, given) => {
                    aliased.push((current, value))
                }
                Some(_) => {}
            }
        }

        // The handler gets the value of an older name under the current name.
        for (current, value) in aliased {
            values.known.retain(|(name, _)| *name != current);
            values.known.push((current, value));
        }
        Ok(values)
    }

    /// Returns the first named segment of the path. The pattern must have one.
    pub(crate) fn first_segment(&self) -> &str {
        self.known.first().and_then(|(_, value)| value.as_str()).unwrap_or_default()
    }

    /// Returns the input of a handler.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        let members = self.known.iter().map(|(name, value)| (*name, value.as_ref()));
        parse(members)
    }

    /// Returns the names of the parameters that the endpoint does not declare.
    pub(crate) fn ignored(&self, operation: Operation) -> Vec<&str> {
        // `?list=true` turns a GET request into a list and is no parameter of the endpoint.
        let selects_list = |name: &str, value: &Value| {
            operation.lists() && matches!(name, "list" | "scan") && value.is_string()
        };
        let ignored = self.unknown.iter().filter(|(name, value)| !selects_list(name, value));
        ignored.map(|(name, _)| *name).collect()
    }
}

/// The names and values of a struct's members. With one iterator type, the compiler generates the
/// deserializer of each struct only once.
type Members<'m, 'v> = &'m mut dyn Iterator<Item = (&'v str, &'v Value)>;

/// Fills a struct from its members. An error names the parameter, but does not quote its value.
pub(super) fn parse<'v, T: DeserializeOwned>(
    members: impl Iterator<Item = (&'v str, &'v Value)> + Clone,
) -> Result<T> {
    match deserialize(&mut members.clone()) {
        Ok(input) => Ok(input),
        Err(error) => {
            let members: Vec<_> = members.collect();
            Err(name_wrong_parameter(&error.to_string(), &members, |some| {
                deserialize::<T>(some).err()
            }))
        }
    }
}

fn deserialize<T: DeserializeOwned>(members: Members<'_, '_>) -> serde_json::Result<T> {
    T::deserialize(MapDeserializer::new(members))
}

/// Converts an error of serde into one that names the wrong parameter, which serde does not do.
/// Finds that parameter by trial: `attempt` deserializes some of the members, and returns the
/// error.
fn name_wrong_parameter<'v>(
    error: &str,
    members: &[(&'v str, &'v Value)],
    attempt: fn(Members<'_, 'v>) -> Option<serde_json::Error>,
) -> Error {
    if let Some(name) = error.strip_prefix("missing field `") {
        return Error::invalid(format!("missing {}", name.trim_end_matches('`')));
    }

    // The wrong member fails alone, or its absence changes the error.
    let fails_alone = |member: &(&'v str, &'v Value)| {
        attempt(&mut std::iter::once(*member)).is_some_and(|own| own.to_string() == error)
    };
    let changes_error = |(skipped, _): &(&str, &Value)| {
        let mut others = members.iter().copied().filter(|(name, _)| name != skipped);
        let other = attempt(&mut others).map(|other| other.to_string());
        other.is_none_or(|other| other != error && !other.starts_with("missing field `"))
    };

    let alone = members.iter().copied().find(fails_alone);
    match alone.or_else(|| members.iter().copied().find(changes_error)) {
        Some((name, _)) => invalid(name, &expectation(error)).into(),
        None => InvalidParameter(expectation(error)).into(),
    }
}

/// Returns what an error of serde expects, without the value that it quotes.
fn expectation(error: &str) -> String {
    // The text for a number depends on whether its field is in a flattened struct.
    if error == "invalid number" || error.starts_with("invalid value: integer") {
        return "the number is negative or too large".to_owned();
    }
    match error.rsplit_once(", expected ") {
        Some((_, expected)) => format!("expected {}", expected.replace('`', "\"")),
        None => error.to_owned(),
    }
}

fn invalid(name: &str, why: &str) -> InvalidParameter {
    InvalidParameter(format!("error converting input for field \"{name}\": {why}"))
}
