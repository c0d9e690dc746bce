//! Stanzas of providers, whose settings only the provider interprets.
//!
//! The settings can be secrets, so `Debug` prints their keys only.

use std::{collections::BTreeMap, fmt};

use hcl::{Body, Value};

use crate::{
    error::{Location, Result},
    section::{Entry, PROVIDERS, Section, texts},
};

/// The settings of known providers that are not spelled in lower case.
const MIXED_CASE_KEYS: [&str; 2] = ["accountName", "accountKey"];
/// The settings of a plugin's stanza that the server reads too.
const SERVER_KEYS: [&str; 2] = ["advertise_addr", "ha_enabled"];

/// A provider and its settings, such as `storage "raft" { … }`.
#[derive(Clone, Eq, PartialEq)]
pub struct Stanza {
    /// Label of the provider, for example `raft`.
    pub label: String,
    /// Settings in the provider's stanza, by key. Numbers and booleans are text, and lists are
    /// joined with commas.
    pub settings: BTreeMap<String, String>,
    /// Nested blocks with their keys, in the order of the file.
    pub(crate) blocks: Vec<(String, BTreeMap<String, String>)>,
    /// Position of the stanza in the configuration files.
    pub location: Location,
    /// Line of each setting and block, by key.
    pub(crate) lines: BTreeMap<String, u32>,
}

/// Prints the keys of the settings without their values, which may be secrets.
impl fmt::Debug for Stanza {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let blocks: Vec<_> = self.blocks.iter().map(|(key, _)| key).collect();
        f.debug_struct("Stanza")
            .field("label", &self.label)
            .field("settings", &Keys(&self.settings))
            .field("blocks", &blocks)
            .field("location", &self.location)
            .finish_non_exhaustive()
    }
}

/// Prints the keys of a map without its values.
pub(crate) struct Keys<'a>(pub(crate) &'a BTreeMap<String, String>);

impl fmt::Debug for Keys<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Stanza {
    /// Returns all settings in one map for the provider. Settings of blocks get keys such as
    /// `block.0.key`, with the index of the block.
    pub fn flat(&self) -> BTreeMap<String, String> {
        let mut all = self.settings.clone();
        for (number, (block, settings)) in self.blocks.iter().enumerate() {
            let named = |(key, value): (&String, &String)| {
                (format!("{block}.{number}.{key}"), value.clone())
            };
            all.extend(settings.iter().map(named));
        }
        all
    }

    /// Returns the position of the first written setting that an error message of the provider
    /// names, or else that of the stanza.
    pub fn location_of(&self, message: &str) -> Location {
        let quoted = message.split("the setting \"").skip(1);
        let mut keys = quoted.filter_map(|rest| rest.split(['"', '.']).next());
        let line = keys.find_map(|key| self.lines.get(key)).copied();
        Location { line: line.unwrap_or(self.location.line), ..self.location.clone() }
    }

    /// Creates the stanza of a provider from the settings of a section that were not read yet.
    ///
    /// The keys of a known provider get its own spelling. Those of a plugin stay as written,
    /// because only the plugin knows their spelling.
    pub(crate) fn rest_of(section: &Section<'_>) -> Result<Self> {
        let label = section.label(0);
        if label == "kubernetes" || PROVIDERS.split(' ').any(|known| known == label) {
            return Self::with_known_keys(section);
        }
        Self::with_spelling(section, |key| spelled(key, &SERVER_KEYS).unwrap_or(key).to_owned())
    }

    /// Works like [`Self::rest_of`] for a block whose keys are part of the server.
    pub(crate) fn with_known_keys(section: &Section<'_>) -> Result<Self> {
        Self::with_spelling(section, |key| {
            spelled(key, &MIXED_CASE_KEYS).map_or_else(|| key.to_ascii_lowercase(), str::to_owned)
        })
    }

    fn with_spelling(section: &Section<'_>, spell: impl Fn(&str) -> String) -> Result<Self> {
        let mut stanza = Self {
            label: section.label(0),
            settings: BTreeMap::new(),
            blocks: Vec::new(),
            location: section.location(),
            lines: BTreeMap::new(),
        };
        for entry in section.rest() {
            stanza.add(spell(&entry.item.key), entry)?;
        }
        Ok(stanza)
    }

    /// Adds an entry as a setting, or as nested blocks if its value is an object or a list of
    /// objects.
    fn add(&mut self, key: String, entry: Entry<'_>) -> Result<()> {
        if !entry.item.labels.is_empty() {
            return Err(entry.error("must have no labels"));
        }

        match &entry.item.value {
            Value::Object(body) => self.blocks.push((key.clone(), scalars(entry, body)?)),
            Value::List(values) if values.iter().any(|value| matches!(value, Value::Object(_))) => {
                for value in values {
                    let Value::Object(body) = value else {
                        return Err(entry.error("must be a list of objects only"));
                    };
                    self.blocks.push((key.clone(), scalars(entry, body)?));
                }
            }
            value => {
                self.settings.insert(key.clone(), text(entry, value)?);
            }
        }

        self.lines.insert(key, entry.item.at.line);
        Ok(())
    }
}

/// Returns the name in `known` that differs from `key` at most in letter case.
fn spelled(key: &str, known: &[&'static str]) -> Option<&'static str> {
    known.iter().copied().find(|name| name.eq_ignore_ascii_case(key))
}

/// Returns the settings of a block, which must have no nested blocks.
pub(crate) fn scalars(entry: Entry<'_>, body: &Body) -> Result<BTreeMap<String, String>> {
    let file = entry.file;
    body.items
        .iter()
        .map(|item| Ok((item.key.clone(), text(Entry { file, item }, &item.value)?)))
        .collect()
}

/// Returns a value as the text of a setting. A list is joined with commas.
fn text(entry: Entry<'_>, value: &Value) -> Result<String> {
    if let Some(text) = value.scalar() {
        return Ok(text.to_owned());
    }
    let texts = texts(value).ok_or_else(|| {
        entry.error(format!("must be a string or a list of strings, not {}", value.kind()))
    })?;
    Ok(texts.join(","))
}
