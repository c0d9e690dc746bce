//! A secret setting of a provider, which follows its file if it has the form `file://PATH`.

use std::{io, path::PathBuf};

use plugin_api::{Result, Secret, Settings, settings::invalid};

use crate::{Files, Watched};

/// A password, token or key from a provider's settings.
#[derive(Clone, Debug)]
pub struct Credential {
    text: Watched<Secret<String>>,
    path: Option<PathBuf>,
}

impl Credential {
    /// Removes a setting with the syntax of [`Settings::take_secret`].
    pub fn take(
        settings: &mut Settings,
        name: &str,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>> {
        // Looks at a copy, because `take_secret` still needs the setting if it names no file.
        let value = Secret::new(settings.clone().take(name).unwrap_or_default());
        let Some(path) = value.expose().strip_prefix("file://") else {
            let text = settings.take_secret(name, environment)?;
            return Ok(text.map(|text| Self { text: text.into(), path: None }));
        };
        settings.take(name);
        Self::from_file(path.into()).map(Some).or_else(|error| {
            invalid(name, &format!("names the file {path}, which cannot be read: {error}"))
        })
    }

    fn from_file(path: PathBuf) -> io::Result<Self> {
        let file = path.clone();
        let text = Watched::new(move |files| match files.text(&file)? {
            // A program that rewrites a file truncates it first. The error keeps the previous text
            // in use.
            text if text.expose().is_empty() && files.is_reload() => {
                Err(io::Error::other("it is empty"))
            }
            text => Ok(text),
        })?;
        Ok(Self { text, path: Some(path) })
    }

    /// Returns the current text.
    pub fn get(&self) -> Secret<String> {
        Secret::clone(&self.text.get())
    }

    /// Returns the current text for use in the loader of another [`Watched`] value. The file is
    /// read through `files`, so that value is also reloaded when the file changes.
    pub fn read(&self, files: &mut Files) -> Secret<String> {
        let path = self.path.as_ref().filter(|_| !self.is_fixed());
        let text = path.and_then(|path| files.text(path).ok());
        // `get` runs even if the file is usable, so that this fallback stays up to date.
        let last_good = self.get();
        text.filter(|text| !text.expose().is_empty()).unwrap_or(last_good)
    }

    /// Returns a number that grows with each new text.
    pub fn version(&self) -> u64 {
        self.text.version()
    }

    /// Reports whether the text never changes.
    pub fn is_fixed(&self) -> bool {
        self.text.is_fixed()
    }
}

impl From<String> for Credential {
    fn from(text: String) -> Self {
        Self { text: Secret::new(text).into(), path: None }
    }
}

impl PartialEq for Credential {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Eq for Credential {}
