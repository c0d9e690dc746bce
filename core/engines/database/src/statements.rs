//! A parameter with SQL statements, in the forms that Vault accepts.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use sdk::{Error, Result, trim};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::Value;

/// Maximum size of the statements of one parameter.
const STATEMENTS_BYTES_MAX: usize = 64 << 10;

/// SQL texts with placeholders. Unlike other lists, a single text is not split at its commas.
#[derive(Clone, Default, Serialize)]
#[serde(transparent)]
pub(crate) struct Statements(pub(crate) Vec<String>);

impl Statements {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|text| trim(text).is_empty())
    }

    /// Checks the size of the parameter `name`.
    pub(crate) fn check(&self, name: &str) -> Result<()> {
        let bytes: usize = self.0.iter().map(|text| text.len() + 1).sum();
        if bytes <= STATEMENTS_BYTES_MAX && !self.0.iter().any(|text| text.contains('\0')) {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "{name} must have at most {STATEMENTS_BYTES_MAX} bytes, and no zero byte"
        )))
    }

    /// Returns the SQL texts, or else `default`. An item may be in base64, and may be a JSON list.
    pub(crate) fn or(&self, default: &str) -> Vec<String> {
        if self.is_empty() {
            return vec![default.to_owned()];
        }
        self.0.iter().flat_map(|item| unpack(item)).collect()
    }
}

/// Decodes an item that is in base64 or is a JSON list. Any other item is one SQL text.
fn unpack(item: &str) -> Vec<String> {
    let decoded = crypto::base64::decode(trim(item)).ok();
    let decoded = decoded.and_then(|bytes| String::from_utf8(bytes).ok());

    let text = trim(decoded.as_deref().unwrap_or(item));
    serde_json::from_str(text).unwrap_or_else(|_| vec![text.to_owned()])
}

impl<'de> Deserialize<'de> for Statements {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let items = match Value::deserialize(deserializer)? {
            Value::Array(items) => items,
            Value::String(text) if text.is_empty() => Vec::new(),
            Value::Null => Vec::new(),
            single => vec![single],
        };
        let texts: Option<Vec<String>> =
            items.iter().map(|item| item.as_str().map(str::to_owned)).collect();
        texts.map(Self).ok_or_else(|| D::Error::custom("expected a text or a list of texts"))
    }
}

impl JsonSchema for Statements {
    fn schema_name() -> Cow<'static, str> {
        "Statements".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        // With a type for the items, the SDK would split a single text at its commas.
        json_schema!({ "type": "array", "items": {}, "x-keeps-null": true, "x-null-resets": true })
    }
}
