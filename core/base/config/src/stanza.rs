//! Stanzas of providers, whose settings only the provider interprets.
//!
//! The settings can be secrets, so `Debug` prints their keys only.

use std::{collections::BTreeMap, fmt};

use hcl::{Body, Value};

use crate::{
    error::{Location, Result},
    section::{Entry, Section, texts},
};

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
            .finish()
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

    /// Creates a stanza from the settings of a configuration section that were not read yet.
    pub(crate) fn rest_of(section: &Section<'_>) -> Result<Self> {
        let mut stanza = Self {
            label: section.label(0),
            settings: BTreeMap::new(),
            blocks: Vec::new(),
            location: section.location(),
        };
        for entry in section.rest() {
            stanza.add(entry)?;
        }
        Ok(stanza)
    }

    /// Adds an entry as a setting, or as nested blocks if its value is an object or a list of
    /// objects.
    fn add(&mut self, entry: Entry<'_>) -> Result<()> {
        let key = &entry.item.key;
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
        Ok(())
    }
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
