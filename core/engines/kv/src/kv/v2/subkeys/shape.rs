//! The structure of a secret without its values.

use serde_json::Value;

/// Replaces all JSON values except objects with null. Nested objects become null too if they are
/// empty, or deeper than `levels`.
pub(super) fn shape(value: Value, levels: usize) -> Value {
    let Value::Object(members) = value else { return Value::Null };
    let Some(below) = levels.checked_sub(1) else { return Value::Null };

    let nested = |member: Value| match member.as_object() {
        Some(object) if object.is_empty() => Value::Null,
        _ => shape(member, below),
    };
    members.into_iter().map(|(name, member)| (name, nested(member))).collect()
}

#[cfg(test)]
mod tests;
