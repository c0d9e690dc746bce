//! Typed access to the keys of a stanza.
//!
//! A [`Section`] remembers which keys were read. All other keys are unknown. The letter case of a
//! key does not matter.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use hcl::{Block, Body, Item, Value, units};

use crate::error::{Error, Location, Result};

/// The labels of the storage backends and seals that this server shares with Vault or OpenBao.
pub(crate) const PROVIDERS: &str = "azure consul dynamodb etcd file gcs inmem mysql postgresql \
                                    raft s3 awskms azurekeyvault gcpckms pkcs11 shamir static transit";

/// The start of the problem in each error about an unknown key.
pub(crate) const UNKNOWN_KEY: &str = "is not a known key";

/// A setting or a block, with the path of its file.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) file: &'a Arc<str>,
    pub(crate) item: &'a Item,
}

impl Entry<'_> {
    /// Reports whether the entry has this key, in any letter case.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        self.item.key.eq_ignore_ascii_case(key)
    }

    /// Returns the error for an unknown key. `meant` is the nearest known key.
    fn unknown(&self, meant: Option<&str>) -> Error {
        let hint = meant.map(|meant| format!(", or write \"{meant}\"")).unwrap_or_default();
        self.error(format!("{UNKNOWN_KEY}; remove it{hint}"))
    }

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

    /// Returns an error about a configuration key. The error points to the key, or to the stanza
    /// if the key is missing.
    pub(crate) fn error(&self, key: &str, problem: impl Into<String>) -> Error {
        let entry = self.entries.iter().rev().find(|entry| entry.has_key(key));
        let location = entry.map_or_else(|| self.location(), Entry::location);
        Error::Setting { location, key: key.to_owned(), problem: problem.into() }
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
        self.entries.iter().copied().filter(|entry| !self.read.iter().any(|key| entry.has_key(key)))
    }

    /// Marks keys as known without reading them.
    pub(crate) fn allow(&mut self, keys: &[&'static str]) {
        self.read.extend(keys);
    }

    /// Fails if the section has a key that was not read. The error names the nearest known key.
    pub(crate) fn refuse_unknown(&self) -> Result<()> {
        let Some(entry) = self.rest().next() else { return Ok(()) };
        let key = entry.item.key.to_ascii_lowercase();
        Err(entry.unknown(hcl::nearest(&key, self.read.iter().copied())))
    }

    /// Returns the error for an unread key that resembles the missing key `key`, if there is one.
    pub(crate) fn misspelling_of(&self, key: &str) -> Option<Error> {
        let entry = self.rest().find(|entry| hcl::nearest(&entry.item.key, [key]).is_some())?;
        Some(entry.unknown(Some(key)))
    }

    /// Returns the error for a required key that the section lacks. A misspelling of the key comes
    /// first, because it is the cause.
    pub(crate) fn missing(&self, key: &str, problem: &str) -> Error {
        self.misspelling_of(key).unwrap_or_else(|| self.error(key, problem))
    }

    /// Fails if the section asks for one of these protections, which cannot take effect because of
    /// its other keys. `false`, 0 and an empty value ask for nothing.
    pub(crate) fn refuse_protections(
        &mut self,
        keys: &[&'static str],
        problem: &str,
    ) -> Result<()> {
        for key in keys {
            if let Some((entry, text)) = self.scalar(key)?
                && units::boolean(text) != Some(false)
            {
                return Err(entry.error(problem));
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
        for entry in self.entries.iter().filter(|entry| keys.iter().any(|key| entry.has_key(key))) {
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

    /// Returns the last entry with this key, and marks the key as read.
    pub(crate) fn entry(&mut self, key: &'static str) -> Option<Entry<'a>> {
        self.read.insert(key);
        self.entries.iter().rev().copied().find(|entry| entry.has_key(key))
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
        for entry in self.entries.iter().filter(|entry| entry.has_key(key)) {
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

    /// Returns the last of several stanzas with the key `key`, which replaces those of earlier
    /// files with a warning. Two of them in one file are an error.
    pub(crate) fn last_of(
        mut sections: Vec<Self>,
        key: &'static str,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Self>> {
        for (earlier, later) in sections.iter().zip(sections.iter().skip(1)) {
            let first = earlier.location();
            if first.file == later.location.file {
                return Err(Error::Duplicate { location: later.location(), first, stanza: key });
            }
            warnings
                .push(format!("{first}: {key} has no effect, because a later stanza replaces it"));
        }
        Ok(sections.pop())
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
    match stanza.to_ascii_lowercase().as_str() {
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
            let values = keys.iter().map(|key| last_item(body, key)?.value.as_str());
            block.labels = values.collect::<Option<Vec<_>>>()?;
        }
        Some(blocks)
    })
}

/// Returns the keys that only repeat a label of their stanza, such as `type = "tcp"`. They count as
/// read from the start, so that they are not unknown.
fn keys_of_labels<'a>(stanza: &str, block: &Block<'a>) -> BTreeSet<&'a str> {
    let mut keys = BTreeSet::new();
    for (&key, &label) in label_keys(stanza).unwrap_or_default().iter().zip(&block.labels) {
        if last_item(block.body, key).and_then(|item| item.value.as_str()) == Some(label) {
            keys.insert(key);
        }
    }
    keys
}

/// Returns the last item with this key, in any letter case.
fn last_item<'a>(body: &'a Body, key: &str) -> Option<&'a Item> {
    body.items.iter().rev().find(|item| item.key.eq_ignore_ascii_case(key))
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
