//! The settings that a provider receives from its stanza.

mod setting;
mod spelling;
#[cfg(test)]
mod tests;
mod value_type;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    panic::RefUnwindSafe,
    str::FromStr,
    sync::Arc,
};

pub use self::{
    setting::{Setting, asked, optional, required},
    spelling::nearest,
    value_type::SettingType,
};
use crate::{Error, ErrorKind, Result, Secret, bounded, units};

/// Function that returns an environment variable by its name.
pub type EnvironmentLookup = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The settings in a provider's stanza.
///
/// A provider removes each setting that it knows and then calls [`finish`](Self::finish), which
/// returns an error if an unknown setting is left.
#[derive(Clone, Default)]
pub struct Settings {
    values: BTreeMap<String, String>,
    /// The provider's declaration, which supplies defaults and help texts.
    declared: &'static [Setting],
    /// Names that the provider knows, but that the stanza does not set.
    unset: BTreeSet<String>,
    /// Names that the stanza sets and the provider has read.
    used: BTreeSet<String>,
    /// Keys of the stanza that the server reads itself.
    server_keys: BTreeSet<String>,
    /// Whether an empty value that is invalid counts as missing.
    skips_empty: bool,
    /// Receiver of the messages about unknown settings. Without it, they are errors.
    warn: Option<Arc<dyn Fn(String) + Send + Sync + RefUnwindSafe>>,
}

/// Prints the names of the settings without their values, which may be secrets.
impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}

impl PartialEq for Settings {
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values
    }
}

impl Eq for Settings {}

impl Settings {
    /// Creates a provider's settings from names and values.
    pub fn new(values: BTreeMap<String, String>) -> Self {
        Self { values, ..Self::default() }
    }

    /// Marks the settings as those of a stanza, in which an empty value counts as missing.
    /// `server_keys` are the keys that the server reads itself, so the provider need not know them.
    #[doc(hidden)]
    #[must_use]
    pub fn of_stanza(mut self, server_keys: &[&str]) -> Self {
        self.server_keys.extend(server_keys.iter().map(|key| (*key).to_owned()));
        self.skips_empty = true;
        self
    }

    /// Makes [`finish`](Self::finish) pass a message about each unknown setting to `warn`, instead of
    /// failing. Otherwise it works like the settings of a stanza with these `server_keys`.
    ///
    /// This is for settings that were written for another program, such as Vault.
    #[must_use]
    pub fn tolerating_unknown(
        self,
        server_keys: &[&str],
        warn: impl Fn(String) + Send + Sync + RefUnwindSafe + 'static,
    ) -> Self {
        Self { warn: Some(Arc::new(warn)), ..self.of_stanza(server_keys) }
    }

    /// Makes [`require`](Self::require) and its variants use the defaults and help texts of the
    /// provider's declaration.
    pub fn declare(&mut self, declared: &'static [Setting]) {
        self.declared = declared;
    }

    /// Adds or replaces a setting.
    pub fn set(&mut self, name: &str, value: &str) {
        self.values.insert(name.to_owned(), value.to_owned());
    }

    /// Removes a provider setting and returns its value.
    pub fn take(&mut self, name: &str) -> Option<String> {
        let value = self.values.remove(name);
        let names = if value.is_some() { &mut self.used } else { &mut self.unset };
        names.insert(name.to_owned());
        value
    }

    /// Removes a provider setting and returns its value. An empty value means that the setting is
    /// missing.
    pub fn take_filled(&mut self, name: &str) -> Option<String> {
        self.take(name).filter(|value| !value.is_empty())
    }

    /// Removes a setting that contains a secret, or its source: `env://NAME` for an environment
    /// variable or `file://PATH` for a file. White space around the text of a source is ignored.
    /// `string://TEXT` is the text itself, even if it begins like a source.
    pub fn take_secret(
        &mut self,
        name: &str,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Secret<String>>> {
        let Some(value) = self.take_filled(name).map(Secret::new) else { return Ok(None) };
        let invalid = |source: String| invalid_setting(name, &format!("names {source}"));

        let text = if let Some(variable) = value.expose().strip_prefix("env://") {
            let text = environment(variable).filter(|text| !text.is_empty());
            text.ok_or_else(|| invalid(format!("the variable {variable}, which is not set")))?
        } else if let Some(path) = value.expose().strip_prefix("file://") {
            bounded::read_text(path, bounded::FILE_BYTES_MAX)
                .map_err(|error| invalid(format!("the file {path}: {error}")))?
        } else if let Some(text) = value.expose().strip_prefix("string://") {
            return Ok(Some(Secret::new(text.to_owned())));
        } else {
            return Ok(Some(value));
        };

        let text = Secret::new(text);
        Ok(Some(Secret::new(crate::text::trim(text.expose()).to_owned())))
    }

    /// Removes a provider setting and returns its value, or else its declared default. Fails if it
    /// has neither.
    pub fn require(&mut self, name: &str) -> Result<String> {
        self.require_with(name, |settings, name| Ok(settings.take(name)))
    }

    /// Works like [`require`](Self::require), but an empty value means that the setting is missing.
    pub fn require_filled(&mut self, name: &str) -> Result<String> {
        self.require_with(name, |settings, name| Ok(settings.take_filled(name)))
    }

    /// Works like [`require`](Self::require) for a Boolean setting.
    pub fn require_bool(&mut self, name: &str) -> Result<bool> {
        self.require_with(name, Self::take_bool)
    }

    /// Works like [`require`](Self::require), but reads the value and the default with `take`, such
    /// as [`take_size`](Self::take_size).
    pub fn require_with<T>(
        &mut self,
        name: &str,
        take: impl Fn(&mut Self, &str) -> Result<Option<T>>,
    ) -> Result<T> {
        if let Some(value) = take(self, name)? {
            return Ok(value);
        }

        let declared = self.declared.iter().find(|setting| setting.name == name);
        let mut defaults = Self::default();
        if let Some(default) = declared.and_then(|setting| setting.default.as_deref()) {
            defaults.set(name, default);
        }

        take(&mut defaults, name)?.ok_or_else(|| {
            // A help text such as "The API token." becomes "set it to the API token".
            let meaning = declared.and_then(|setting| setting.help.strip_prefix("The "));
            let hint = meaning.map(|it| format!(" to the {}", it.trim_end_matches('.')));
            invalid_setting(name, &format!("is missing; set it{}", hint.unwrap_or_default()))
        })
    }

    /// Removes a provider setting and parses its value. `expected` describes the valid values for
    /// the error, and completes "the setting must be …".
    ///
    /// In the stanza of a bundled provider, an empty value that `parse` rejects counts as missing.
    /// Templates for Vault leave such values.
    pub fn take_parsed<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>> {
        let Some(text) = self.take(name) else { return Ok(None) };
        let invalid = || invalid_setting(name, &format!("must be {expected}, not \"{text}\""));
        match parse(&text) {
            None if text.is_empty() && self.skips_empty => Ok(None),
            value => value.map(Some).ok_or_else(invalid),
        }
    }

    /// Removes a Boolean provider setting and returns its value.
    pub fn take_bool(&mut self, name: &str) -> Result<Option<bool>> {
        self.take_parsed(name, "true or false", units::boolean)
    }

    /// Removes a provider setting that is a whole number, and returns its value.
    pub fn take_number<T: FromStr>(&mut self, name: &str) -> Result<Option<T>> {
        self.take_parsed(name, "a whole number", |text| text.parse().ok())
    }

    /// Removes a limit such as `max_parallel`. Returns `None` for zero and negative numbers, which
    /// select the default in Vault.
    pub fn take_limit(&mut self, name: &str) -> Result<Option<usize>> {
        let limit = self.take_number::<i128>(name)?.filter(|limit| *limit > 0);
        Ok(limit.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX)))
    }

    /// Removes a provider setting that is a size, and returns its value in bytes.
    pub fn take_size(&mut self, name: &str) -> Result<Option<usize>> {
        let parse = |text: &str| units::size(text)?.try_into().ok();
        self.take_parsed(name, "a size, such as 1048576 or \"1MiB\"", parse)
    }

    /// Removes the settings that a provider accepts but ignores. `ignored` contains their names,
    /// each with the reason. Returns a warning for the log for each one that is set.
    #[must_use]
    pub fn take_without_effect(&mut self, ignored: &[(&str, &str)]) -> Vec<String> {
        let set = ignored.iter().filter(|(name, _)| self.take(name).is_some());
        set.map(|(name, reason)| message(name, &format!("has no effect: {reason}"))).collect()
    }

    /// Returns the names and values of the provider's remaining settings.
    pub fn into_values(self) -> BTreeMap<String, String> {
        self.values
    }

    /// Returns an error that names all unknown settings, if any are left.
    ///
    /// # Panics
    ///
    /// Panics in a debug build if the provider has not read a setting that it has declared.
    pub fn finish(self) -> Result<()> {
        for Setting { name, .. } in self.declared {
            let is_read = self.used.contains(&**name) || self.unset.contains(&**name);
            debug_assert!(is_read, "the provider declares \"{name}\", but does not read it");
        }

        let unknown = self.values.keys().filter(|name| !self.server_keys.contains(*name));
        if let Some(warn) = &self.warn {
            unknown.for_each(|name| warn(message(name, "is unknown and has no effect")));
            return Ok(());
        }

        let describe = |name: &String| {
            // The settings of a block have names such as `block.0.key`.
            let key = name.split('.').next().unwrap_or(name);
            let known = self.unset.iter().chain(&self.used).chain(&self.server_keys);
            let meant = nearest(key, known.map(String::as_str));
            let hint = meant.map(|meant| format!(", or write \"{meant}\"")).unwrap_or_default();
            message(name, &format!("is not known here; remove it{hint}"))
        };
        let problems: Vec<_> = unknown.map(describe).collect();
        if problems.is_empty() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::ConfigInvalid, problems.join("; ")))
    }
}

/// Inserts the host `127.0.0.1` into an address such as `:3306` or `http://:8500`, because Vault
/// connects to the local machine then. Returns other addresses unchanged.
pub fn with_default_host(address: &str) -> String {
    let (scheme, rest) = address.split_at(address.find("://").map_or(0, |at| at + "://".len()));
    let port = rest.split('/').next().and_then(|authority| authority.strip_prefix(':'));
    let host = if port.is_some_and(|port| port.parse::<u16>().is_ok()) { "127.0.0.1" } else { "" };
    format!("{scheme}{host}{rest}")
}

/// Fails because of a provider setting. `problem` completes "the setting NAME …".
pub fn invalid<T>(name: &str, problem: &str) -> Result<T> {
    Err(invalid_setting(name, problem))
}

fn invalid_setting(name: &str, problem: &str) -> Error {
    Error::new(ErrorKind::ConfigInvalid, message(name, problem))
}

/// Returns the text of an error or a warning. `problem` completes "the setting NAME …".
pub fn message(name: &str, problem: &str) -> String {
    format!("the setting \"{name}\" {problem}")
}

/// Reports whether a log line contains a [`message`]. The C and WIT interfaces carry only its text.
pub fn has_message(line: &str) -> bool {
    line.contains("the setting \"")
}

/// Reports whether an error is about this setting. Only the name counts, because plugins in other
/// languages do not use [`message`].
pub fn is_about(error: &Error, name: &str) -> bool {
    error.message.contains(name)
}
