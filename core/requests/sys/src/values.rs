//! Values that several families of endpoints take or return.

use std::{borrow::Cow, collections::BTreeMap};

use jiff::Timestamp;
use logical::{Data, FieldType, MountInfo};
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

/// Fails for a member of the parameter `options` that has a value, and is neither `known` nor ignored by
/// the server's configuration. `sys_mount` is the mount that handles the request.
pub(crate) fn check_options(
    options: &BTreeMap<String, String>,
    known: &[&str],
    sys_mount: &MountInfo,
) -> sdk::Result<()> {
    let is_accepted = |name: &str| {
        known.contains(&name) || sys_mount.ignored_parameters.contains(&format!("options.{name}"))
    };
    match options.iter().find(|(name, value)| !value.is_empty() && !is_accepted(name)) {
        Some((name, _)) => Err(sdk::Error::unknown_parameter("options.", name, known.to_vec())),
        None => Ok(()),
    }
}
