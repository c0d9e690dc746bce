//! Values that several families of endpoints take or return.

use std::borrow::Cow;

use jiff::Timestamp;
use logical::{Data, FieldType};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use serde_json::Value;

/// A time in a response, in the format of RFC 3339.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct Time(pub Timestamp);

impl JsonSchema for Time {
    fn schema_name() -> Cow<'static, str> {
        "Time".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": "date-time" })
    }
}

/// Returns the text that a client has sent under exactly this name, or an empty text. The input of
/// a handler does not tell a parameter from its alias.
pub(crate) fn sent_text(request: &Data, name: &str) -> String {
    match request.get(name).map(|value| FieldType::String.convert(value)) {
        Some(Ok(Value::String(text))) => text,
        _ => String::new(),
    }
}
