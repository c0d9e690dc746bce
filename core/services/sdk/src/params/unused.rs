//! Parameters that an endpoint knows, but that have no effect together with the others of a request.

use logical::{Data, Error, Result};
use serde_json::Value;

/// Fails if `given` sets one of these parameters, which have no effect in this request. `why` follows
/// "because".
pub fn refuse_unused(given: &Data, names: &[&str], why: &str) -> Result<()> {
    match names.iter().find(|name| given.get(**name).is_some_and(is_set)) {
        Some(name) => Err(Error::rejected_parameter(format!(
            "{name} has no effect, because {why}; leave it out"
        ))),
        None => Ok(()),
    }
}

/// Reports whether a value differs from those that tools send for a feature that they do not use.
pub(crate) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(number) => number.as_u64() != Some(0),
        Value::String(text) => !matches!(text.as_str(), "" | "0" | "0s" | "false"),
        Value::Array(items) => items.iter().any(is_set),
        Value::Object(members) => !members.is_empty(),
    }
}
