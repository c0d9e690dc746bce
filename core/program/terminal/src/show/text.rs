//! Formats JSON values as plain text in the style of Go: `<nil>`, `[a b]`, `map[k:v]`.

use serde_json::{Map, Value};

use crate::durations;

/// Formats a JSON value as plain text, in the style of Go.
pub fn of(value: &Value) -> String {
    match value {
        Value::Null => "<nil>".to_owned(),
        Value::Bool(truth) => truth.to_string(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.clone(),
        Value::Array(values) => {
            let texts: Vec<String> = values.iter().map(of).collect();
            format!("[{}]", texts.join(" "))
        }
        Value::Object(members) => {
            let texts: Vec<String> =
                members.iter().map(|(name, value)| format!("{name}:{}", of(value))).collect();
            format!("map[{}]", texts.join(" "))
        }
    }
}

/// Returns a field of a JSON object as text; empty if the field is null or missing.
pub fn of_member(object: &Map<String, Value>, name: &str) -> String {
    object.get(name).filter(|value| !value.is_null()).map(of).unwrap_or_default()
}

/// Formats a list of names in quotes.
pub fn quoted(value: Option<&Value>) -> String {
    let names = value.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let names: Vec<String> = names.map(|name| format!("{name:?}")).collect();
    format!("[{}]", names.join(" "))
}

/// Returns a text as one word of a shell command, in quotes if it needs them.
pub fn shell_word(text: &str) -> String {
    // A zero byte is the only cause of an error.
    shlex::Quoter::new().allow_nul(true).quote(text).unwrap_or_default().into_owned()
}

/// Formats the value of a response field. A whole number is formatted as a duration if the field
/// has a name such as `ttl` or `token_period`.
pub fn member(name: &str, value: &Value) -> String {
    let ends = |word: &str| name == word || name.ends_with(&format!("_{word}"));
    let is_duration = ["ttl", "period", "duration"].into_iter().any(ends)
        || matches!(name, "ttl_max" | "lease_max");
    match value {
        Value::Number(number) if is_duration => {
            number.as_i64().map_or_else(|| number.to_string(), durations::human)
        }
        _ => of(value),
    }
}

/// Formats the lifetime of a token in seconds. Root tokens have a lifetime of 0 and never expire.
pub fn lifetime(value: Option<&Value>) -> String {
    match value.and_then(Value::as_i64) {
        Some(0) | None => "∞".to_owned(),
        Some(seconds) => durations::human(seconds),
    }
}

/// Escapes the control characters in a name from the server, which could control a terminal.
pub fn printable(text: &str) -> String {
    let escape =
        |it: char| if it.is_control() { it.escape_debug().to_string() } else { it.to_string() };
    text.chars().map(escape).collect()
}
