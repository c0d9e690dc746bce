//! The messages of database plugins, and the conversion of JSON to the structures of protobuf.

use logical::Data;
use prost::Message;
use prost_types::{ListValue, Struct, value::Kind};
use serde_json::Value;

use crate::messages::Time;

/// 2^53, the greatest number up to which a double represents all integers.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// The call `Initialize`, and its answer.
#[derive(Clone, Message)]
pub(super) struct Parameters {
    #[prost(message, optional, tag = "1")]
    pub(super) values: Option<Struct>,
    #[prost(bool, tag = "2")]
    pub(super) verify: bool,
}

#[derive(Clone, Message)]
pub(super) struct Statements {
    #[prost(string, repeated, tag = "1")]
    pub(super) texts: Vec<String>,
}

/// The parts from which the plugin generates the name of a user.
#[derive(Clone, Message)]
pub(super) struct NameParts {
    #[prost(string, tag = "1")]
    pub(super) display_name: String,
    #[prost(string, tag = "2")]
    pub(super) role: String,
}

/// The call `NewUser`.
#[derive(Clone, Message)]
pub(super) struct Creation {
    #[prost(message, optional, tag = "1")]
    pub(super) name: Option<NameParts>,
    #[prost(string, tag = "2")]
    pub(super) password: String,
    #[prost(message, optional, tag = "3")]
    pub(super) expiration: Option<Time>,
    #[prost(message, optional, tag = "4")]
    pub(super) statements: Option<Statements>,
    #[prost(message, optional, tag = "5")]
    pub(super) rollback_statements: Option<Statements>,
}

/// The call `UpdateUser`.
#[derive(Clone, Message)]
pub(super) struct Update {
    #[prost(string, tag = "1")]
    pub(super) user: String,
    #[prost(message, optional, tag = "2")]
    pub(super) password: Option<NewPassword>,
    #[prost(message, optional, tag = "3")]
    pub(super) expiration: Option<NewExpiration>,
}

#[derive(Clone, Message)]
pub(super) struct NewPassword {
    #[prost(string, tag = "1")]
    pub(super) password: String,
    #[prost(message, optional, tag = "2")]
    pub(super) statements: Option<Statements>,
}

#[derive(Clone, Message)]
pub(super) struct NewExpiration {
    #[prost(message, optional, tag = "1")]
    pub(super) time: Option<Time>,
    #[prost(message, optional, tag = "2")]
    pub(super) statements: Option<Statements>,
}

/// The call `DeleteUser`.
#[derive(Clone, Message)]
pub(super) struct Deletion {
    #[prost(string, tag = "1")]
    pub(super) user: String,
    #[prost(message, optional, tag = "2")]
    pub(super) statements: Option<Statements>,
}

impl From<&[String]> for Statements {
    fn from(texts: &[String]) -> Self {
        Self { texts: texts.to_vec() }
    }
}

pub(super) fn to_struct(data: &Data) -> Struct {
    Struct { fields: data.iter().map(|(name, value)| (name.clone(), to_value(value))).collect() }
}

fn to_value(value: &Value) -> prost_types::Value {
    let kind = match value {
        Value::Null => Kind::NullValue(0),
        Value::Bool(flag) => Kind::BoolValue(*flag),
        Value::Number(number) => Kind::NumberValue(number.as_f64().unwrap_or_default()),
        Value::String(text) => Kind::StringValue(text.clone()),
        Value::Array(items) => {
            Kind::ListValue(ListValue { values: items.iter().map(to_value).collect() })
        }
        Value::Object(members) => Kind::StructValue(to_struct(members)),
    };
    prost_types::Value { kind: Some(kind) }
}

pub(super) fn from_struct(values: Struct) -> Data {
    values.fields.into_iter().map(|(name, value)| (name, from_value(value))).collect()
}

fn from_value(value: prost_types::Value) -> Value {
    match value.kind {
        None | Some(Kind::NullValue(_)) => Value::Null,
        Some(Kind::BoolValue(flag)) => flag.into(),
        // Protobuf has only doubles, so a whole number becomes a JSON integer again.
        Some(Kind::NumberValue(number)) if number.fract() == 0.0 && number.abs() <= EXACT_MAX => {
            number.to_string().parse::<i64>().unwrap_or_default().into()
        }
        Some(Kind::NumberValue(number)) => number.into(),
        Some(Kind::StringValue(text)) => text.into(),
        Some(Kind::ListValue(list)) => list.values.into_iter().map(from_value).collect(),
        Some(Kind::StructValue(members)) => from_struct(members).into(),
    }
}
