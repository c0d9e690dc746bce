//! Finds keys that a configuration file sets twice, so that the first value is lost.
//!
//! Vault refuses such a file. This server warns, because earlier versions have accepted it. A later
//! file may override a key of an earlier file without a warning.

use hcl::{Body, Item, Value};

/// Blocks of which only the last one counts. Other repeated blocks add to each other, or the code
/// that reads them reports the repetition.
const SINGLE_BLOCKS: [&str; 1] = ["options"];

/// Adds a warning for each repeated key in a file, at any depth.
pub(crate) fn warn(file: &str, body: &Body, warnings: &mut Vec<String>) {
    for (item, earlier) in body.repeated().filter(|(item, _)| replaces_earlier(item)) {
        let key = &item.key;
        let line = item.at.line;
        let earlier = earlier.at.line;
        warnings.push(format!(
            "{file}:{line}: {key} was already set in line {earlier}; the server uses the last \
             value, so remove the other one"
        ));
    }
    for inner in body.items.iter().flat_map(|item| bodies(&item.value)) {
        warn(file, inner, warnings);
    }
}

/// Reports whether an item replaces an earlier one with the same key. Plain values do, and most
/// blocks do not.
fn replaces_earlier(item: &Item) -> bool {
    bodies(&item.value).is_empty() || SINGLE_BLOCKS.contains(&item.key.as_str())
}

/// Returns the objects in a value: the value itself, or the elements of a list.
pub(crate) fn bodies(value: &Value) -> Vec<&Body> {
    match value {
        Value::Object(body) => vec![body],
        Value::List(values) => values.iter().flat_map(bodies).collect(),
        Value::String(_) | Value::Number(_) | Value::Bool(_) => Vec::new(),
    }
}
