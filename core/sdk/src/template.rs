//! Templates such as `{{identity.entity.name}}` in the roles of engines.

use logical::Caller;

/// Replaces the templates in a text with the values of the caller's entity. Returns `None` if a value
/// is missing or empty, or if a template has no end.
///
/// Users can often choose their own name or metadata. So `is_allowed` must refuse each value with a
/// character that has a meaning in the result, such as a wildcard or a separator.
pub fn fill_template(
    caller: Option<&Caller>,
    text: &str,
    is_allowed: impl Fn(&str) -> bool,
) -> Option<String> {
    let mut filled = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}")?;
        let value = caller?.identity.as_ref()?.value(name.trim())?;
        if value.is_empty() || !is_allowed(&value) {
            return None;
        }
        filled.push_str(before);
        filled.push_str(&value);
        rest = after;
    }
    filled.push_str(rest);
    Some(filled)
}
