//! The types of the files of `kv import` and `kv export`, and the reader of JSON.

use std::{collections::BTreeSet, fmt};

use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value};
use terminal::{Args, Failure, Flag, Outcome};

pub(super) const TYPE: &[Flag] =
    &[Flag::text("type", "The file format: json or env. Detected automatically by default.")];

/// The keys and values of a secret.
pub(super) type Data = Map<String, Value>;

#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum FileType {
    Json,
    Env,
}

impl FileType {
    /// Returns the type that `-type` or the name of the file gives, if any.
    pub(super) fn given(args: &Args, file: &str) -> Outcome<Option<Self>> {
        let name = file.rsplit('/').next().unwrap_or_default().to_lowercase();
        match args.flags.text("type").map(str::to_lowercase).as_deref() {
            Some("json") => Ok(Some(Self::Json)),
            Some("env" | ".env" | "dotenv") => Ok(Some(Self::Env)),
            Some(other) => Err(Failure::Local(format!("Invalid -type {other:?}; use json or env"))),
            None if name.ends_with(".json") => Ok(Some(Self::Json)),
            None => Ok(name.split('.').skip(1).any(|part| part == "env").then_some(Self::Env)),
        }
    }

    /// Recognizes the type of a text.
    pub(super) fn of(text: &str) -> Self {
        if text.trim_start().starts_with(['{', '[']) { Self::Json } else { Self::Env }
    }
}

/// Parses a JSON object. An error has a position, but no value from the text.
pub(super) fn parse_json(text: &str) -> Result<Data, String> {
    if text.trim().is_empty() {
        return Err("the file is empty".to_owned());
    }
    let invalid = |error: serde_json::Error| {
        let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
        let found = line.get(error.column().saturating_sub(1)..).unwrap_or_default();
        let advice = match found.chars().next() {
            Some('/' | '#') => "; remove the comment, which JSON does not allow",
            Some('`') => "; remove the code fence of Markdown",
            Some('N' | 'I' | '\'') => {
                "; text needs double quotes, and NaN and Infinity are no numbers"
            }
            _ => "",
        };
        format!("invalid JSON: {error}{advice}")
    };
    let Value::Object(data) = serde_json::from_str(text).map_err(invalid)? else {
        return Err("the JSON is not an object such as {\"key\": \"value\"}".to_owned());
    };
    match serde_json::Deserializer::from_str(text).deserialize_map(RepeatedKey).map_err(invalid)? {
        Some(key) => Err(format!("the key {key:?} occurs twice; remove one of them")),
        None => Ok(data),
    }
}

/// Finds a key that an object has twice. The parser would silently keep only the last value.
struct RepeatedKey;

impl<'de> Visitor<'de> for RepeatedKey {
    type Value = Option<String>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let (mut seen, mut repeated) = (BTreeSet::new(), None);
        while let Some((key, IgnoredAny)) = members.next_entry::<String, _>()? {
            repeated = repeated.or(seen.replace(key));
        }
        Ok(repeated)
    }
}
