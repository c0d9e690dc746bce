//! The parameters of one request, converted to the types that its endpoint declares.

use std::borrow::Cow;

use logical::{Data, EndpointInfo, Error, Operation, Pattern, Result};
use serde::de::{DeserializeOwned, value::MapDeserializer};
use serde_json::Value;

/// Start of the error text for a parameter with a wrong value.
pub(crate) const VALIDATION_FAILED: &str = "Field validation failed: ";

/// The converted parameters of a request, including the named segments of its path.
pub(crate) struct Values<'a> {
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
    ) -> Result<Self> {
        let mut values = Self { known: Vec::new(), unknown: Vec::new() };
        pattern.matches(path, |name, text| values.known.push((name, Cow::Owned(text.into()))));
        let (segments, mut aliased) = (values.known.len(), Vec::new());
        for (name, value) in given {
            // A segment of the path takes precedence over a parameter with its name.
            if values.known.iter().take(segments).any(|(segment, _)| *segment == name) {
                continue;
            }
            let Some(field) = endpoint.field(name) else {
                values.unknown.push((name, value));
                continue;
            };
            let decoded = field.decode(value, endpoint.is_patch);
            match (decoded.map_err(|why| invalid(name, &why))?, field.alias_of) {
                (Some(value), None) => values.known.push((field.name, value)),
                (Some(value), Some(current)) if !endpoint.supersedes(field, given) => {
                    aliased.push((current, value));
                }
                _ => {}
            }
        }
        for (current, value) in aliased {
            values.known.retain(|(name, _)| *name != current);
            values.known.push((current, value));
        }
        Ok(values)
    }

    /// Returns the first named segment of a path that has one.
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

/// Fills a struct from its members. An error names the parameter, but does not quote its value.
pub(super) fn parse<'v, T: DeserializeOwned>(
    members: impl Iterator<Item = (&'v str, &'v Value)> + Clone,
) -> Result<T> {
    let attempt = |skipped: Option<&str>| {
        let kept = members.clone().filter(|(name, _)| Some(*name) != skipped);
        T::deserialize(MapDeserializer::<_, serde_json::Error>::new(kept))
            .map_err(|error| error.to_string())
    };
    let error = match attempt(None) {
        Ok(input) => return Ok(input),
        Err(error) => error,
    };
    if let Some(name) = error.strip_prefix("missing field `") {
        return Err(Error::invalid(format!("missing {}", name.trim_end_matches('`'))));
    }
    // serde does not name the field. It is the one that fails alone, or whose absence changes the
    // error.
    let fails_alone = |member: &(&'v str, &'v Value)| {
        let alone = MapDeserializer::<_, serde_json::Error>::new(std::iter::once(*member));
        T::deserialize(alone).is_err_and(|own| own.to_string() == error)
    };
    let changes_error = |(name, _): &(&str, &Value)| match attempt(Some(name)) {
        Ok(_) => true,
        Err(other) => other != error && !other.starts_with("missing field `"),
    };
    let found = members.clone().find(fails_alone).or_else(|| members.clone().find(changes_error));
    Err(match found {
        Some((name, _)) => invalid(name, &expectation(&error)),
        None => Error::invalid(format!("{VALIDATION_FAILED}{}", expectation(&error))),
    })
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

fn invalid(name: &str, why: &str) -> Error {
    Error::invalid(format!("{VALIDATION_FAILED}error converting input for field \"{name}\": {why}"))
}
