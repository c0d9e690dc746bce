//! Limits for the result of a login, which claims, annotations and groups of other systems fill.

use std::collections::BTreeMap;

use logical::{Error, Login, Result};

/// Maximum size of the metadata of a token, and of an alias.
const METADATA_BYTES_MAX: usize = 128 << 10;
/// Maximum size of the names of all groups.
const GROUPS_BYTES_MAX: usize = 2 << 20;
/// Maximum size of the names of all policies.
const POLICIES_BYTES_MAX: usize = 256 << 10;

/// The size limit for one part of a login, with the bytes that are counted so far.
///
/// The SDK checks each accepted login. An auth method that can produce far more than its input also
/// counts while it collects the part.
pub struct LoginLimit {
    part: &'static str,
    bytes_max: usize,
    bytes: usize,
}

impl LoginLimit {
    /// Returns the limit for the keys and values of metadata.
    pub const fn metadata() -> Self {
        Self { part: "metadata", bytes_max: METADATA_BYTES_MAX, bytes: 0 }
    }

    /// Returns the limit for the names of policies.
    pub const fn policies() -> Self {
        Self { part: "policy names", bytes_max: POLICIES_BYTES_MAX, bytes: 0 }
    }

    const fn groups() -> Self {
        Self { part: "group names", bytes_max: GROUPS_BYTES_MAX, bytes: 0 }
    }

    /// Counts further bytes, and fails if the part exceeds its limit.
    pub fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes <= self.bytes_max {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "the login has more than {} bytes of {}; configure the auth method to select less",
            self.bytes_max, self.part
        )))
    }
}

pub(super) fn check(login: &Login) -> Result<()> {
    LoginLimit::metadata().count(bytes_of(&login.metadata))?;
    LoginLimit::metadata().count(login.alias.as_ref().map_or(0, |it| bytes_of(&it.metadata)))?;
    LoginLimit::groups().count(login.groups.iter().map(|it| it.name.len()).sum())?;
    LoginLimit::policies().count(login.policies.iter().map(String::len).sum())
}

fn bytes_of(metadata: &BTreeMap<String, String>) -> usize {
    metadata.iter().map(|(key, value)| key.len() + value.len()).sum()
}
