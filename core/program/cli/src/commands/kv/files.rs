//! The types of the files of `kv import` and `kv export`, and the reader of JSON.

use std::{collections::BTreeSet, fmt};

use serde::de::{Deserializer, Error as _, MapAccess, Visitor};
use serde_json::{Map, Value, value::RawValue};
use terminal::{Args, Budget, Failure, Flag, Outcome};

pub(super) const TYPE: &[Flag] =
    &[Flag::text("type", "The file format: json or env. Detected automatically by default.")];

/// The keys and values of a secret.
pub(super) type Data = Map<String, Value>;

/// Maximum number of warnings for a file.
pub(super) const WARNINGS_MAX: usize = 100;

/// The content of a file.
#[derive(Debug, Default)]
pub(crate) struct Variables {
    pub(crate) data: Data,
    /// Notes on lines that may not mean what their author expects.
    pub(super) warnings: Vec<String>,
}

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

/// Returns advice for a text that could not be parsed, if its first entry looks like YAML, INI, or
/// JSON after a comment.
pub(super) fn other_format(text: &str) -> Option<&'static str> {
    let first = text.lines().map(str::trim).find(|it| !it.is_empty() && !it.starts_with('#'))?;
    let before_value = first.split(['=', '{', '[']).next()?;
    let is_yaml = before_value.split_whitespace().any(|word| word.ends_with(':'))
        || matches!(first.split_whitespace().next()?, "---" | "-" | "%YAML");
    let section = first.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));

    if is_yaml && !first.starts_with('/') {
        Some(
            "The file looks like YAML, which is not supported. Convert it to JSON, for example with yq.",
        )
    } else if section.is_some_and(|name| name.starts_with(char::is_alphabetic)) {
        Some(
            "The file looks like INI or TOML. Import the lines of one section, without its heading.",
        )
    } else if first.starts_with('{') && FileType::of(text) == FileType::Env {
        Some("The file looks like JSON after a comment. Remove the comment.")
    } else {
        None
    }
}

/// Parses a JSON object. An error has a position, but no value from the text.
pub(super) fn parse_json(text: &str) -> Result<Variables, String> {
    if text.trim().is_empty() {
        return Err("the file is empty".to_owned());
    }
    let invalid = |error| invalid_json(text, &error);

    // Fails if the parsed values would need too much memory.
    Budget::per_member().add_json(text)?;
    exact_json::check(text.as_bytes()).map_err(|error| error.to_string())?;

    let Value::Object(data) = serde_json::from_str(text).map_err(invalid)? else {
        return Err("the JSON is not an object such as {\"key\": \"value\"}".to_owned());
    };

    let mut repeated = RepeatedKeys::default();
    repeated.search(text, None).map_err(invalid)?;
    match repeated.outermost {
        Some(key) => Err(format!("the key {key:?} occurs twice; remove one of them")),
        None => Ok(Variables { data, warnings: repeated.warnings }),
    }
}

/// Describes a syntax error, with advice for the character at its position.
fn invalid_json(text: &str, error: &serde_json::Error) -> String {
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    let found = line.get(error.column().saturating_sub(1)..).unwrap_or_default();

    let advice = match found.chars().next() {
        Some('/' | '#') => "; remove the comment, which JSON does not allow",
        Some('`') => "; remove the code fence of Markdown",
        Some('N' | 'I' | '\'') => "; text needs double quotes, and NaN and Infinity are no numbers",
        _ => "",
    };
    format!("invalid JSON: {error}{advice}")
}

/// The keys that an object has twice. The parser would silently keep only the last value.
#[derive(Default)]
struct RepeatedKeys {
    /// The first such key of the outermost object.
    outermost: Option<String>,
    /// Warnings about such keys in nested objects.
    warnings: Vec<String>,
}

impl RepeatedKeys {
    /// Searches a valid JSON object, which is the value of the key `parent` if it is nested.
    fn search(&mut self, text: &str, parent: Option<&str>) -> serde_json::Result<()> {
        serde_json::Deserializer::from_str(text).deserialize_map(Members { found: self, parent })
    }

    fn add(&mut self, key: String, parent: Option<&str>) {
        match parent {
            None if self.outermost.is_none() => self.outermost = Some(key),
            Some(parent) if self.warnings.len() < WARNINGS_MAX => self
                .warnings
                .push(format!("{key:?} occurs twice in {parent:?}; the last value counts")),
            _ => {}
        }
    }
}

/// Visits the members of a JSON object, including repeated keys.
struct Members<'a> {
    found: &'a mut RepeatedKeys,
    parent: Option<&'a str>,
}

impl<'de> Visitor<'de> for Members<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let mut seen = BTreeSet::new();

        while let Some((key, value)) = members.next_entry::<String, &'de RawValue>()? {
            if value.get().starts_with('{') {
                self.found.search(value.get(), Some(&key)).map_err(A::Error::custom)?;
            }
            if let Some(key) = seen.replace(key) {
                self.found.add(key, self.parent);
            }
        }
        Ok(())
    }
}
