//! Parameters that a write leaves out, where a write replaces all fields.

use logical::Data;
use serde_json::Value;

/// Reports whether a request lacks a parameter, or has `null` for it.
pub fn is_omitted(given: &Data, parameter: &str) -> bool {
    given.get(parameter).is_none_or(Value::is_null)
}

/// Returns a warning about the restrictions that a write resets by omitting them. `fields` has the
/// name of each restriction, and whether it was set before the write.
///
/// The warning has no values, because the caller may not be allowed to read them.
pub fn reset_warning<'a>(
    given: &Data,
    fields: impl IntoIterator<Item = (&'a str, bool)>,
) -> Option<String> {
    let reset = fields.into_iter().filter(|&(name, was_set)| was_set && is_omitted(given, name));
    let names: Vec<&str> = reset.map(|(name, _)| name).collect();
    if names.is_empty() {
        return None;
    }

    Some(format!(
        "A write replaces all fields, so these omitted restrictions were reset: {}. To keep \
         them, repeat the write with their values.",
        names.join(", ")
    ))
}
