//! The settings that a provider receives from its stanza.

use std::{collections::BTreeMap, fs, sync::Arc};

use crate::{Error, ErrorKind, Result, Secret};

/// Function that returns an environment variable by its name.
pub type EnvironmentLookup = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The settings in a provider's stanza.
///
/// A provider removes each setting that it knows and then calls [`finish`](Self::finish), which
/// returns an error if an unknown setting is left.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Settings {
    values: BTreeMap<String, String>,
}

impl Settings {
    /// Creates a provider's settings from names and values.
    pub fn new(values: BTreeMap<String, String>) -> Self {
        Self { values }
    }

    /// Removes a provider setting and returns its value.
    pub fn take(&mut self, name: &str) -> Option<String> {
        self.values.remove(name)
    }

    /// Removes a provider setting and returns its value. An empty value means that the setting is
    /// missing.
    pub fn take_filled(&mut self, name: &str) -> Option<String> {
        self.take(name).filter(|value| !value.is_empty())
    }

    /// Removes a setting that contains a secret, or its source: `env://NAME` for an environment
    /// variable or `file://PATH` for a file. White space around the text of a source is ignored.
    pub fn take_secret(
        &mut self,
        name: &str,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Secret<String>>> {
        let Some(value) = self.take_filled(name).map(Secret::new) else { return Ok(None) };
        let invalid = |problem: String| {
            Error::new(ErrorKind::ConfigInvalid, format!("the setting \"{name}\" names {problem}"))
        };
        let text = if let Some(variable) = value.expose().strip_prefix("env://") {
            let text = environment(variable).filter(|text| !text.is_empty());
            text.ok_or_else(|| invalid(format!("the variable {variable}, which is not set")))?
        } else if let Some(path) = value.expose().strip_prefix("file://") {
            fs::read_to_string(path)
                .map_err(|error| invalid(format!("the file {path}: {error}")))?
        } else {
            return Ok(Some(value));
        };
        let text = Secret::new(text);
        Ok(Some(Secret::new(text.expose().trim().to_owned())))
    }

    /// Removes a mandatory provider setting and returns its value.
    pub fn require(&mut self, name: &str) -> Result<String> {
        self.take(name).ok_or_else(|| {
            Error::new(
                ErrorKind::ConfigInvalid,
                format!("the setting \"{name}\" is missing; set it"),
            )
        })
    }

    /// Removes a Boolean provider setting and returns its value. Valid values are `true`, `false`,
    /// `1` and `0`.
    pub fn take_bool(&mut self, name: &str) -> Result<Option<bool>> {
        match self.take(name).as_deref() {
            None => Ok(None),
            Some("true" | "1") => Ok(Some(true)),
            Some("false" | "0") => Ok(Some(false)),
            Some(other) => Err(Error::new(
                ErrorKind::ConfigInvalid,
                format!("the setting \"{name}\" must be true or false, not \"{other}\""),
            )),
        }
    }

    /// Returns the names and values of the provider's remaining settings.
    pub fn into_values(self) -> BTreeMap<String, String> {
        self.values
    }

    /// Returns an error that names an unknown setting, if one is left.
    pub fn finish(self) -> Result<()> {
        match self.values.keys().next() {
            None => Ok(()),
            Some(name) => Err(Error::new(
                ErrorKind::ConfigInvalid,
                format!("the setting \"{name}\" is not known here; remove it"),
            )),
        }
    }
}
