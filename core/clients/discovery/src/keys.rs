//! Parser of a search, such as `provider=k8s label_selector="app=strongroom"`.
//!
//! Errors never contain a value, because it may be a secret.

use std::collections::BTreeMap;

use plugin_api::{Error, Result};

/// Maximum length of a search, in bytes. A session token of AWS may have several KiB.
pub const SEARCH_BYTES_MAX: usize = 16 << 10;

const FORM: &str = "write key=value, with double quotes around a value that contains a space or =";

/// The `key=value` pairs of a search. A provider takes out those that it knows, and the rest are
/// unknown.
pub(crate) struct Keys(BTreeMap<String, String>);

impl Keys {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if text.len() > SEARCH_BYTES_MAX {
            return Err(Error::config(format!(
                "has more than {SEARCH_BYTES_MAX} bytes; shorten it"
            )));
        }

        let mut rest = text.trim();
        let mut keys = BTreeMap::new();
        while !rest.is_empty() {
            let number = keys.len() + 1;
            let Some((key, value)) = pair(&mut rest) else {
                return Err(Error::config(format!("pair {number} is invalid; {FORM}")));
            };
            if keys.insert(key.clone(), value).is_some() {
                return Err(Error::config(format!("{} is set twice; remove one", shown(&key))));
            }
        }
        Ok(Self(keys))
    }

    /// Removes a key and returns its value. An empty value counts as a missing key.
    pub(crate) fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).filter(|value| !value.is_empty())
    }

    /// Returns the names of the keys that nobody has read.
    pub(crate) fn unknown(&self) -> Vec<String> {
        self.0.keys().map(|key| shown(key).to_owned()).collect()
    }
}

/// Returns a key for a message. Text that does not look like a key may be part of a secret.
fn shown(key: &str) -> &str {
    let is_name = key.len() <= 32 && key.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
    if is_name { key } else { "(hidden)" }
}

/// Reads `key=value` and the white space after it.
fn pair(rest: &mut &str) -> Option<(String, String)> {
    let key = word(rest)?;
    *rest = rest.strip_prefix('=')?.trim_start();
    let value = word(rest)?;
    if rest.starts_with('=') { None } else { Some((key, value)) }
}

/// Reads a plain or quoted text and the white space after it.
fn word(rest: &mut &str) -> Option<String> {
    let (word, length) = if rest.starts_with('"') {
        // The usual escapes of Go are those of JSON.
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        (strings.next()?.ok()?, strings.byte_offset())
    } else {
        let word = rest.split(|c: char| c.is_whitespace() || c == '=').next();
        let word = word.filter(|word| !word.is_empty())?;
        (word.to_owned(), word.len())
    };
    *rest = rest.get(length..)?.trim_start();
    Some(word)
}
