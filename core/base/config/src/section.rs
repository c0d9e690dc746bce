//! Typed access to the keys of a stanza.
//!
//! A [`Section`] remembers which keys were read. All other keys are unknown.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use hcl::{Block, Body, Item, Value, units};

use crate::error::{Error, Location, Result};

/// The labels of the storage backends and seals that this server shares with Vault or OpenBao.
const PROVIDERS: &str = "azure consul dynamodb etcd file gcs inmem mysql postgresql raft s3 \
                         awskms azurekeyvault gcpckms pkcs11 shamir static transit";

/// A setting or a block, with the path of its file.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) file: &'a Arc<str>,
    pub(crate) item: &'a Item,
}

impl Entry<'_> {
    pub(crate) fn location(&self) -> Location {
        Location { file: Arc::clone(self.file), line: self.item.at.line }
    }

    /// Returns an error about this setting.
    pub(crate) fn error(&self, problem: impl Into<String>) -> Error {
        Error::Setting {
            location: self.location(),
            key: self.item.key.clone(),
            problem: problem.into(),
        }
    }
}

/// A configuration stanza, or the top level of all configuration files together.
pub(crate) struct Section<'a> {
    entries: Vec<Entry<'a>>,
    /// The keys that a caller has asked for, whether or not the stanza has them.
    read: BTreeSet<&'a str>,
    labels: Vec<&'a str>,
    location: Location,
}

impl<'a> Section<'a> {
    /// Creates the section that holds the top-level keys of all configuration files.
    pub(crate) fn root(entries: Vec<Entry<'a>>) -> Self {
        let location = Location { file: Arc::from("the configuration"), line: 0 };
        Self { entries, read: BTreeSet::new(), labels: Vec::new(), location }
    }

    /// Creates the section for an object in the value of an entry.
    pub(crate) fn of_object(entry: Entry<'a>, body: &'a Body) -> Self {
        let entries = body.items.iter().map(|item| Entry { file: entry.file, item }).collect();
        Self { location: entry.location(), ..Self::root(entries) }
    }

    pub(crate) fn location(&self) -> Location {
        self.location.clone()
    }

    /// Returns an error about a configuration key. The error points to the stanza, because the key
    /// may be missing.
    pub(crate) fn error(&self, key: &str, problem: impl Into<String>) -> Error {
        Error::Setting { location: self.location(), key: key.to_owned(), problem: problem.into() }
    }

    /// Returns a label of the stanza, such as `raft` in `storage "raft" { … }`.
    pub(crate) fn label(&self, index: usize) -> String {
        self.labels.get(index).copied().unwrap_or_default().to_owned()
    }

    /// Returns all entries, and marks none of them as read.
    pub(crate) fn entries(&self) -> &[Entry<'a>] {
        &self.entries
    }

    /// Returns the configuration entries whose keys were not read.
    pub(crate) fn rest(&self) -> impl Iterator<Item = Entry<'a>> {
        self.entries.iter().copied().filter(|entry| !self.read.contains(entry.item.key.as_str()))
    }

    /// Adds a warning for each configuration key that was not read. The text equals OpenBao's,
    /// followed by the nearest known key.
    pub(crate) fn warn_unknown(&self, warnings: &mut Vec<String>) {
        warnings.extend(self.rest().map(|entry| {
            let key = &entry.item.key;
            let location = entry.location();
            let column = entry.item.at.column;
            let meant = hcl::nearest(key, self.read.iter().copied());
            let hint =
                meant.map(|meant| format!("; {}", hcl::suggestion(key, meant))).unwrap_or_default();
            format!(
                "unknown or unsupported field {key} found in configuration at \
                 {location}:{column}{hint}"
            )
        }));
    }

    /// Returns the end of an error message if an unread key resembles one of `keys`. An error hides
    /// all warnings, including the one about that key.
    pub(crate) fn misspelling_of(&self, keys: &[&str]) -> Option<String> {
        self.rest().find_map(|entry| {
            let key = &entry.item.key;
            // The words may also be in the wrong order, as in `disable_tls`.
            let reversed = key.rsplit(['_', '-']).collect::<Vec<_>>().join("_");
            let meant = keys.iter().copied().find(|known| *known == reversed);
            let meant = meant.or_else(|| hcl::nearest(key, keys.iter().copied()))?;

            let line = entry.location().line;
            Some(format!("; {key} in line {line} is unknown; {}", hcl::suggestion(key, meant)))
        })
    }

    /// Fails if an unknown key looks like a misspelling of one of `protections`. These are the keys
    /// without which the server would be less secure. The caller must have read all known keys.
    ///
    /// A misspelled key is harmless if its value is off, or if the correct key is set too.
    pub(crate) fn refuse_misspelled(&self, protections: &[&str]) -> Result<()> {
        for entry in self.rest() {
            let Item { key, value, .. } = entry.item;
            let Some(meant) = hcl::nearest(key, self.read.iter().copied()) else { continue };
            // If the lengths differ by more than two letters, the key is a different word and no
            // typo.
            let is_typo = protections.contains(&meant) && key.len().abs_diff(meant.len()) <= 2;
            let is_off = value.scalar().is_some_and(|it| it.is_empty() || flag(it) == Ok(false));
            if is_typo && !is_off && self.entries.iter().all(|it| it.item.key != meant) {
                return Err(entry.error(format!(
                    "is not a known key; write \"{meant}\", or remove it to run without this \
                     protection"
                )));
            }
        }
        Ok(())
    }

    /// Adds a "has no effect" warning for each of `keys` that the section has. Marks the keys as
    /// read.
    pub(crate) fn warn_without_effect(
        &mut self,
        keys: &[&'static str],
        warnings: &mut Vec<String>,
    ) {
        for entry in self.entries.iter().filter(|entry| keys.contains(&entry.item.key.as_str())) {
            let key = &entry.item.key;
            let location = entry.location();
            warnings.push(format!("{location}: {key} has no effect on this version of the server"));
        }
        self.read.extend(keys);
    }

    /// Adds a warning with its consequence for each of `keys` that the configuration section has,
    /// and marks the keys as read.
    pub(crate) fn warn_with_consequence(
        &mut self,
        keys: &[(&'static str, &str)],
        warnings: &mut Vec<String>,
    ) {
        for (key, consequence) in keys {
            warnings.extend(self.entry(key).map(|entry| {
                let location = entry.location();
                format!(
                    "{location}: {key} has no effect on this version of the server: {consequence}"
                )
            }));
        }
    }

    /// Removes the entries with one of `keys`, so that their values cannot cause an error.
    pub(crate) fn discard(&mut self, keys: &[&str]) {
        self.entries.retain(|entry| !keys.contains(&entry.item.key.as_str()));
    }

    /// Removes the entries with one of `keys` whose value is a negative duration, because Vault
    /// starts with such values. Returns a warning for each.
    pub(crate) fn discard_negative(&mut self, keys: &[&str]) -> Vec<String> {
        let mut warnings = Vec::new();
        self.entries.retain(|entry| {
            let Item { key, value, .. } = entry.item;
            let is_negative = keys.contains(&key.as_str())
                && value.scalar().is_some_and(|text| text.starts_with('-'));
            if is_negative {
                let location = entry.location();
                warnings.push(format!("{location}: {key} has no effect, because it is negative"));
            }
            !is_negative
        });
        warnings
    }

    /// Returns the last entry with this key, and marks the key as read.
    pub(crate) fn entry(&mut self, key: &'static str) -> Option<Entry<'a>> {
        self.read.insert(key);
        self.entries.iter().rev().copied().find(|entry| entry.item.key == key)
    }

    /// Reads a string, number or boolean as text. An empty string counts as a missing key.
    pub(crate) fn scalar(&mut self, key: &'static str) -> Result<Option<(Entry<'a>, &'a str)>> {
        let Some(entry) = self.entry(key) else { return Ok(None) };
        match entry.item.value.scalar() {
            Some("") => Ok(None),
            Some(text) => Ok(Some((entry, text))),
            None => Err(entry.error(format!("must be a string, not {}", entry.item.value.kind()))),
        }
    }

    /// Reads a string from the configuration setting `key`.
    pub(crate) fn text(&mut self, key: &'static str) -> Result<Option<String>> {
        Ok(self.scalar(key)?.map(|(_, text)| text.to_owned()))
    }

    /// Reads a string setting and its position in the configuration files.
    pub(crate) fn located(&mut self, key: &'static str) -> Result<Option<(String, Location)>> {
        Ok(self.scalar(key)?.map(|(entry, text)| (text.to_owned(), entry.location())))
    }

    /// Reads a value with `parse`, whose error message becomes part of the error.
    pub(crate) fn parsed<T>(
        &mut self,
        key: &'static str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>> {
        let Some((entry, text)) = self.scalar(key)? else { return Ok(None) };
        parse(text).map(Some).map_err(|problem| entry.error(problem))
    }

    /// Reads a boolean setting of the configuration; see [`flag`].
    pub(crate) fn flag(&mut self, key: &'static str) -> Result<Option<bool>> {
        self.parsed(key, flag)
    }

    /// Reads a flag that is off by default.
    pub(crate) fn is_on(&mut self, key: &'static str) -> Result<bool> {
        Ok(self.flag(key)?.unwrap_or(false))
    }

    /// Reads the path of a file or directory.
    pub(crate) fn path(&mut self, key: &'static str) -> Result<Option<PathBuf>> {
        Ok(self.text(key)?.map(PathBuf::from))
    }

    /// Reads a duration for which zero selects the default.
    pub(crate) fn nonzero_duration(&mut self, key: &'static str) -> Result<Option<Duration>> {
        Ok(self.duration(key)?.filter(|time| !time.is_zero()))
    }

    /// Reads a whole number from the configuration setting `key`.
    pub(crate) fn count(&mut self, key: &'static str) -> Result<Option<u64>> {
        self.parsed(key, |text| {
            let number = hexadecimal(text).or_else(|| text.parse().ok());
            number.ok_or_else(|| format!("must be a whole number, not \"{text}\""))
        })
    }

    /// Reads a limit from the configuration setting `key`. A missing key and 0 mean `default`; a
    /// negative number means `u64::MAX`.
    pub(crate) fn limit(&mut self, key: &'static str, default: u64) -> Result<u64> {
        let limit = self.parsed(key, |text| match text.strip_prefix('-') {
            Some(digits) if digits.parse::<u64>().is_ok() => Ok(u64::MAX),
            _ => hexadecimal(text)
                .map_or_else(|| units::size(text), Ok)
                .map_err(|error| error.to_string()),
        })?;
        Ok(limit.filter(|limit| *limit > 0).unwrap_or(default))
    }

    /// Reads a duration from the configuration setting `key`.
    pub(crate) fn duration(&mut self, key: &'static str) -> Result<Option<Duration>> {
        let Some((entry, _)) = self.scalar(key)? else { return Ok(None) };
        let duration = units::duration_of(&entry.item.value);
        duration.map(Some).map_err(|error| {
            entry.error(format!("{error}; write a duration like 90s, 5m or 24h, or seconds"))
        })
    }

    /// Reads a list of strings from the configuration; see [`texts`].
    pub(crate) fn list(&mut self, key: &'static str) -> Result<Vec<String>> {
        let Some(entry) = self.entry(key) else { return Ok(Vec::new()) };
        texts(&entry.item.value)
            .ok_or_else(|| entry.error("must be a list of strings, or one string with commas"))
    }

    /// Returns all stanzas with this key, which must have this number of labels.
    pub(crate) fn sections(&mut self, key: &'static str, labels: usize) -> Result<Vec<Self>> {
        self.read.insert(key);
        let mut sections = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.item.key == key) {
            let file = entry.file;
            let blocks = entry
                .item
                .blocks(labels)
                .or_else(|cause| labeled_by_keys(entry.item).ok_or(cause))
                .map_err(|cause| Error::Syntax { file: file.to_string(), cause })?;
            sections.extend(blocks.into_iter().map(|block| Self {
                entries: block.body.items.iter().map(|item| Entry { file, item }).collect(),
                read: keys_of_labels(key, &block),
                labels: block.labels,
                location: Location { file: Arc::clone(file), line: block.at.line },
            }));
        }
        Ok(sections)
    }

    /// Returns the settings of all blocks with this key as one section.
    pub(crate) fn merged(&mut self, key: &'static str) -> Result<Option<Self>> {
        Ok(self.sections(key, 0)?.into_iter().reduce(|mut all, next| {
            all.entries.extend(next.entries);
            all
        }))
    }

    /// Returns the stanzas of providers with this key, such as `storage`.
    ///
    /// A label from [`PROVIDERS`] may have upper-case letters, as in Vault, and is converted to
    /// lower case. It stays as written if a plugin has exactly this name.
    pub(crate) fn providers(&mut self, key: &'static str) -> Result<Vec<Self>> {
        let plugins = self.sections("plugin", 2).unwrap_or_default();
        let mut sections = self.sections(key, 1)?;
        for label in sections.iter_mut().flat_map(|section| &mut section.labels) {
            let written: &str = label;
            let known = PROVIDERS.split(' ').find(|known| known.eq_ignore_ascii_case(written));
            let is_plugin = plugins.iter().any(|plugin| plugin.label(1) == written);
            if let Some(known) = known
                && !is_plugin
            {
                *label = known;
            }
        }
        Ok(sections)
    }

    /// Returns the stanza with this key. Two of them are an error.
    pub(crate) fn section(&mut self, key: &'static str, labels: usize) -> Result<Option<Self>> {
        let mut sections = self.sections(key, labels)?.into_iter();
        match (sections.next(), sections.next()) {
            (Some(first), Some(second)) => Err(Error::Duplicate {
                location: second.location,
                first: first.location,
                stanza: key,
            }),
            (first, _) => Ok(first),
        }
    }
}

/// Returns the keys that can replace the labels of a stanza, or `None` if it needs exact labels.
fn label_keys(stanza: &str) -> Option<&'static [&'static str]> {
    match stanza {
        "listener" | "user_lockout" => Some(&["type"]),
        "audit" => Some(&["type", "path"]),
        "plugin" => Some(&["type", "name"]),
        "telemetry" => Some(&[]),
        _ => None,
    }
}

/// Reads stanzas that give their labels as keys, such as `listener { type = "tcp" }`. Any written
/// labels are replaced. Returns `None` if the item does not have this form.
fn labeled_by_keys(item: &Item) -> Option<Vec<Block<'_>>> {
    let keys = label_keys(&item.key)?;
    // In JSON, a written label is a nested object and is not in `item.labels`. So a second attempt
    // assumes one label.
    [item.labels.len(), 1].into_iter().find_map(|labels| {
        let mut blocks = item.blocks(labels).ok()?;
        for block in &mut blocks {
            let body = block.body;
            let values = keys.iter().map(|key| body.last(key)?.value.as_str());
            block.labels = values.collect::<Option<Vec<_>>>()?;
        }
        Some(blocks)
    })
}

/// Returns the keys that only repeat a label of their stanza, such as `type = "tcp"`. They count as
/// read from the start, so that they cause no warning.
fn keys_of_labels<'a>(stanza: &str, block: &Block<'a>) -> BTreeSet<&'a str> {
    let mut keys = BTreeSet::new();
    for (&key, &label) in label_keys(stanza).unwrap_or_default().iter().zip(&block.labels) {
        if block.body.last(key).and_then(|item| item.value.as_str()) == Some(label) {
            keys.insert(key);
        }
    }
    keys
}

/// Parses a number such as `0x1F`.
fn hexadecimal(text: &str) -> Option<u64> {
    u64::from_str_radix(text.to_ascii_lowercase().strip_prefix("0x")?, 16).ok()
}

/// Parses a boolean in the notations that Go accepts.
pub(crate) fn flag(text: &str) -> Result<bool, String> {
    units::boolean(text).ok_or_else(|| format!("must be true or false, not \"{text}\""))
}

/// Returns the strings of a list, or the parts of a string that are separated by commas.
pub(crate) fn texts(value: &Value) -> Option<Vec<String>> {
    match value {
        Value::List(values) => {
            values.iter().map(|value| value.scalar().map(str::to_owned)).collect()
        }
        Value::String(_) | Value::Number(_) | Value::Bool(_) => {
            let text = value.scalar().unwrap_or_default();
            let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
            Some(parts.map(str::to_owned).collect())
        }
        Value::Object(_) => None,
    }
}
