//! A JSON record of the source, from which a converter builds the parameters of an API request.
//!
//! The converter takes each field out of the record. If a field with a value is left at the end,
//! the item cannot move. So a setting of a newer version or of Vault Enterprise is never dropped
//! silently.

use logical::Data;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Error, Result, shown};

const NANOSECONDS_PER_SECOND: i64 = 1_000_000_000;

/// Maximum number of unknown fields that an error names.
const NAMED_FIELDS_MAX: usize = 10;

/// The fields that are not converted yet, and the parameters that were made from the others.
pub(crate) struct Record {
    fields: Data,
    parameters: Data,
}

impl Record {
    pub(crate) fn parse(json: &[u8]) -> Result<Self> {
        exact_json::check(json).map_err(|error| Error::item(error.to_string()))?;

        // The message of the parser could quote a secret.
        let fields =
            serde_json::from_slice(json).map_err(|_| Error::item("it is no JSON object"))?;
        Ok(Self::new(fields))
    }

    pub(crate) fn new(fields: Data) -> Self {
        Self { fields, parameters: Data::new() }
    }

    /// Returns the fields that are not converted.
    pub(crate) fn into_fields(self) -> Data {
        self.fields
    }

    /// Takes a field. Go writes empty lists and maps as `null`, which gives the default.
    pub(crate) fn take<T: DeserializeOwned + Default>(&mut self, name: &str) -> Result<T> {
        match self.fields.remove(name) {
            None | Some(Value::Null) => Ok(T::default()),
            Some(value) => serde_json::from_value(value)
                .map_err(|_| Error::item(format!("its field {name} has an unknown format"))),
        }
    }

    /// Reports whether one of the switches `templates` is on, and the record lacks the field `guard`.
    /// Such a role comes from a server that accepts any character in the values of templates.
    pub(crate) fn has_unguarded_template(&self, templates: &[&str], guard: &str) -> bool {
        let is_on = |name: &&str| self.fields.get(*name) == Some(&Value::Bool(true));
        templates.iter().any(is_on) && !self.fields.contains_key(guard)
    }

    /// Takes a field that is an object.
    pub(crate) fn take_record(&mut self, name: &str) -> Result<Self> {
        self.take(name).map(Self::new)
    }

    /// Takes a duration of Go, and returns it in whole seconds.
    pub(crate) fn take_seconds(&mut self, name: &str) -> Result<i64> {
        Ok(self.take::<i64>(name)? / NANOSECONDS_PER_SECOND)
    }

    /// Like [`Self::take_seconds`], but a negative duration counts as zero.
    pub(crate) fn take_unsigned_seconds(&mut self, name: &str) -> Result<u64> {
        Ok(self.take_seconds(name)?.max(0).unsigned_abs())
    }

    /// Takes a time. Returns `None` for Go's zero time and for the Unix epoch, which mean "unset".
    pub(crate) fn take_time(&mut self, name: &str) -> Result<Option<jiff::Timestamp>> {
        Ok(self.take::<Option<jiff::Timestamp>>(name)?.filter(|time| time.as_second() > 0))
    }

    /// Takes the record's format version, and fails if it is above `newest`.
    pub(crate) fn take_version(&mut self, name: &str, newest: u64) -> Result<u64> {
        match self.take(name)? {
            version if version <= newest => Ok(version),
            version => Err(Error::item(format!("it has the unknown format version {version}"))),
        }
    }

    /// Copies fields to parameters with the same names.
    pub(crate) fn keep(&mut self, names: &[&str]) -> &mut Self {
        for name in names {
            self.rename(name, name);
        }
        self
    }

    /// Keeps text fields, except empty ones, for which the endpoint's default applies.
    pub(crate) fn keep_non_empty(&mut self, names: &[&str]) -> Result {
        for name in names {
            let text: String = self.take(name)?;
            if !text.is_empty() {
                self.set(name, text);
            }
        }
        Ok(())
    }

    /// Copies a field to a parameter with another name, unless the field is missing or `null`.
    pub(crate) fn rename(&mut self, field: &str, parameter: &str) -> &mut Self {
        match self.fields.remove(field) {
            None | Some(Value::Null) => self,
            Some(value) => self.set(parameter, value),
        }
    }

    /// Converts a field with a duration of Go to a parameter in seconds, unless the field is
    /// missing.
    pub(crate) fn duration(&mut self, field: &str, parameter: &str) -> Result<&mut Self> {
        if self.fields.contains_key(field) {
            let seconds = self.take_seconds(field)?;
            self.set(parameter, seconds);
        }
        Ok(self)
    }

    pub(crate) fn set(&mut self, parameter: &str, value: impl Into<Value>) -> &mut Self {
        self.parameters.insert(parameter.to_owned(), value.into());
        self
    }

    /// Discards fields that have no effect on what clients see, such as a copy of the name.
    pub(crate) fn ignore(&mut self, names: &[&str]) -> &mut Self {
        for name in names {
            self.fields.remove(*name);
        }
        self
    }

    /// Returns the parameters. Fails if a field with a value is left.
    pub(crate) fn finish(self) -> Result<Data> {
        let left = self.fields.iter().filter(|(_, value)| !is_unset(value));
        let names: Vec<String> = left.map(|(name, _)| shown(name)).take(NAMED_FIELDS_MAX).collect();
        if names.is_empty() {
            return Ok(self.parameters);
        }

        Err(Error::item(format!(
            "it has settings that Strongroom lacks ({}); remove them in the source",
            names.join(", ")
        )))
    }
}

/// Returns a field that is a text, or else the empty text.
pub(crate) fn text<'a>(data: &'a Data, name: &str) -> &'a str {
    data.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Reports whether a value is the zero value of its type in Go.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty() || text == "0001-01-01T00:00:00Z",
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_unset),
    }
}
