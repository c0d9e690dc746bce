//! Names of seals.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Error, Result};

#[cfg(test)]
mod tests;

/// Maximum length of a seal's name.
const NAME_MAX: usize = 64;

/// Name of a seal. It is equal on all nodes.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(transparent)]
pub struct SealName(String);

impl SealName {
    /// Checks and creates a seal name. Valid names have 1 to 64 letters, digits, `-` and `_`.
    pub fn new(name: &str) -> Result<Self> {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        if (1..=NAME_MAX).contains(&name.len()) && name.chars().all(is_valid) {
            Ok(Self(name.to_owned()))
        } else {
            Err(Error::InvalidName(name.to_owned()))
        }
    }

    /// Returns the default name of a seal of this type.
    pub(crate) fn of_kind(kind: &str) -> Self {
        Self(kind.to_owned())
    }

    /// Reports whether this is a name such as `transit-1a2b3c4d`. The configuration parser gives
    /// it to the new seal of a migration between two unnamed seals of this type.
    pub fn is_temporary(&self, kind: &str) -> bool {
        self.0.rsplit_once('-').is_some_and(|(prefix, hash)| {
            prefix == kind && hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
        })
    }

    /// Returns the seal name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for SealName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
