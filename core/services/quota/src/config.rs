//! The common settings of all rate limits, and the paths that they exempt.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Meaning, record::matches};

/// Settings of all rate limits.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Config {
    /// Whether refused requests get an audit entry.
    pub audits: bool,
    /// Whether responses have the headers `X-Ratelimit-*` and `Retry-After`.
    pub sends_headers: bool,
    /// Path prefixes without a rate limit, relative to each namespace.
    pub exempt_paths: Vec<String>,
    /// Path prefixes without a rate limit, relative to the root namespace.
    pub absolute_exempt_paths: Vec<String>,
    /// The known meanings of the ambiguous entries in both lists. An entry that an older release
    /// adds is missing here, and counts as a prefix.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meanings: BTreeMap<String, Meaning>,
}

/// The default exemptions. They match exactly, because otherwise a path such as `sys/health-x`
/// would evade all rate limits.
pub(crate) const DEFAULT_EXEMPT_PATHS: [&str; 7] = [
    "sys/generate-recovery-token/attempt",
    "sys/generate-recovery-token/update",
    "sys/generate-root/attempt",
    "sys/generate-root/update",
    "sys/health",
    "sys/seal-status",
    "sys/unseal",
];

impl Default for Config {
    fn default() -> Self {
        Self {
            audits: false,
            sends_headers: false,
            exempt_paths: DEFAULT_EXEMPT_PATHS.map(str::to_owned).into(),
            absolute_exempt_paths: Vec::new(),
            meanings: BTreeMap::new(),
        }
    }
}

impl Config {
    /// Reports whether a path in a namespace has no rate limit.
    pub fn exempts(&self, namespace_path: &str, path: &str) -> bool {
        let absolute = &self.absolute_exempt_paths;
        self.is_exempt(&self.exempt_paths, path)
            || (!absolute.is_empty()
                && self.is_exempt(absolute, &format!("{namespace_path}{path}")))
    }

    fn is_exact(&self, entry: &str) -> bool {
        DEFAULT_EXEMPT_PATHS.contains(&entry) || self.meanings.get(entry) == Some(&Meaning::Exact)
    }

    /// Reports whether a list of prefixes exempts a path. As in Vault, the longest matching prefix
    /// decides, and a leading `!` makes it an exception.
    fn is_exempt(&self, entries: &[String], path: &str) -> bool {
        let matching = entries.iter().filter_map(|entry| self.match_entry(entry, path));
        matching.max_by_key(|it| it.prefix_length).is_some_and(|it| !it.is_exception)
    }

    /// Matches a path with one entry of a list. An entry is a prefix with or without a final `*`,
    /// unless it [is exact](Self::is_exact).
    fn match_entry(&self, entry: &str, path: &str) -> Option<Match> {
        if entry.is_empty() {
            return None;
        }

        let exception = entry.strip_prefix('!').map(|rest| rest.trim_start_matches('/'));
        let pattern = exception.unwrap_or(entry);
        let prefix = pattern.strip_suffix('*').unwrap_or(pattern);
        let is_below = path.starts_with(prefix) && !self.is_exact(entry);
        if !is_below && !matches(pattern, path) {
            return None;
        }
        Some(Match { prefix_length: prefix.len(), is_exception: exception.is_some() })
    }
}

/// An entry of a list of exemptions that matches a path.
struct Match {
    prefix_length: usize,
    is_exception: bool,
}
