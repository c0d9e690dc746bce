//! The structure of a secret without its values.

use serde_json::Value;

/// Replaces all JSON values except objects with null. Nested objects become null too if they are
/// empty, or deeper than `levels`.
pub(super) fn shape(value: Value, levels: usize) -> Value {
    match value {
        Value::Object(members) if levels > 0 => {
            let nested = |member: Value| match member.as_object() {
                Some(object) if object.is_empty() => Value::Null,
                _ => shape(member, levels - 1),
            };
            members.into_iter().map(|(name, member)| (name, nested(member))).collect()
        }
        Value::Object(_)
        | Value::Array(_)
        | Value::String(_)
        | Value::Number(_)
        | Value::Bool(_)
        | Value::Null => Value::Null,
    }
}

#[cfg(test)]
mod tests;
