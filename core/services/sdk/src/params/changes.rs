//! Parameters that change some fields of a record and keep the others.

use std::{borrow::Cow, marker::PhantomData};

use logical::{Data, Error, Result};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::params::{
    schema::{self, KEEPS_NULL, NULL_RESETS},
    values::parse,
};

/// The fields of `T` that a request gives. All fields of `T` are parameters, and none is required.
pub struct Changes<T> {
    given: Data,
    record: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> Changes<T> {
    /// Returns `before` with the given fields replaced. Without `before`, the other fields get their
    /// defaults.
    pub fn apply(self, before: Option<&T>) -> Result<T> {
        self.merge_into(before.map(members).transpose()?.unwrap_or_default())
    }

    /// Applies the changes like [`apply`](Self::apply). A field that is `null` in the `request`,
    /// also under an older name, gets its default.
    pub fn patch(self, before: &T, request: &Data) -> Result<T>
    where
        T: JsonSchema,
    {
        let mut kept = members(before)?;
        if request.values().any(Value::is_null) {
            let schema = schema::of_input::<T>();
            let is_null = |name: &str| request.get(name).is_some_and(Value::is_null);
            kept.retain(|name, _| !is_null(name) && !schema::aliases(&schema, name).any(is_null));
        }
        self.merge_into(kept)
    }

    /// Replaces the value of a field, as if the request had given `value`.
    pub fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.given.insert(name.to_owned(), value.into());
    }

    /// Treats an empty text as missing for these fields. Use this for a choice of words, where an
    /// unset variable in a script must not undo the stored choice.
    #[must_use]
    pub fn ignoring_empty(mut self, names: &[&str]) -> Self {
        self.given.retain(|name, value| {
            !names.contains(&name.as_str()) || value.as_str().is_none_or(|it| !it.trim().is_empty())
        });
        self
    }

    /// Reports whether the request gives a field.
    pub fn has(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// Replaces the given fields in `members`, and parses the result as a record.
    fn merge_into(self, mut members: Data) -> Result<T> {
        members.extend(self.given);
        parse(members.iter().map(|(name, value)| (name.as_str(), value)))
    }
}

impl<T> From<Data> for Changes<T> {
    fn from(given: Data) -> Self {
        Self { given, record: PhantomData }
    }
}

fn members<T: Serialize>(record: &T) -> Result<Data> {
    match serde_json::to_value(record).map_err(Error::internal)? {
        Value::Object(members) => Ok(members),
        _ => Err(Error::internal("a record is not an object")),
    }
}

impl<'de, T> Deserialize<'de> for Changes<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self { given: Data::deserialize(deserializer)?, record: PhantomData })
    }
}

impl<T: JsonSchema> JsonSchema for Changes<T> {
    fn schema_name() -> Cow<'static, str> {
        format!("Changes_of_{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = T::json_schema(generator);
        schema.remove("required");
        schema
    }
}

/// A parameter that can be missing, `null` or set. Its field needs `#[serde(default)]`.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub enum Change<T> {
    /// The request does not have the parameter.
    #[default]
    Keep,
    /// The parameter is `null`.
    Clear,
    /// The parameter has a value.
    Set(T),
}

impl<T> Change<T> {
    /// Returns the value, if the parameter has one.
    pub fn value(self) -> Option<T> {
        match self {
            Self::Set(value) => Some(value),
            Self::Keep | Self::Clear => None,
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Change<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.map_or(Self::Clear, Self::Set))
    }
}

impl<T: JsonSchema> JsonSchema for Change<T> {
    fn schema_name() -> Cow<'static, str> {
        format!("Change_of_{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = Option::<T>::json_schema(generator);
        schema.insert(KEEPS_NULL.to_owned(), true.into());
        // Only a patch resets a duration.
        let resets = schema.get("format").is_none_or(|format| format != "duration");
        schema.insert(NULL_RESETS.to_owned(), resets.into());
        schema
    }
}
