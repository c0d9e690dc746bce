//! The stored forms of quotas and of their common settings.

use serde::{Deserialize, Serialize};

/// What a quota limits.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Kind {
    /// The number of requests in an interval.
    RateLimit,
    /// The number of leases, including those of tokens.
    LeaseCount,
}

impl Kind {
    /// Returns the name of the kind in paths and storage keys.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RateLimit => "rate-limit",
            Self::LeaseCount => "lease-count",
        }
    }
}

/// A stored quota.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Record {
    /// Where the quota applies.
    pub scope: Scope,
    /// Whether the quota of a namespace also applies to the namespaces below it.
    pub inheritable: bool,
    /// What the quota allows.
    pub limit: Limit,
}

/// The requests to which a quota applies.
///
/// A scope names its namespace and its mount by ID. So it follows a mount that moves, and it never
/// applies to a later mount or namespace at the same path.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Scope {
    /// ID of the namespace.
    pub namespace_id: String,
    /// Path of the namespace, such as `a/b/`; empty for the root namespace.
    pub namespace_path: String,
    /// Accessor of the mount; empty for the whole namespace.
    pub mount: String,
    /// Path below the mount, which may end in `*`; empty for the whole mount.
    pub suffix: String,
    /// Role of the auth method's logins; empty for all requests.
    pub role: String,
}

/// What a quota allows.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// Requests in an interval.
    Rate(RateLimit),
    /// Maximum number of leases.
    Leases(u64),
}

impl Limit {
    /// Returns the kind of quota that has this limit.
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Rate(_) => Kind::RateLimit,
            Self::Leases(_) => Kind::LeaseCount,
        }
    }
}

/// A limit on the number of requests.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub struct RateLimit {
    /// Number of requests in each interval. It is rounded, but to no less than 1.
    pub rate: f64,
    /// Length of an interval in seconds.
    pub interval: u64,
    /// Seconds for which a client that has exceeded the rate is refused; 0 for no block.
    pub block_interval: u64,
    /// Whether all clients share the rate. Otherwise each address has its own.
    pub is_shared: bool,
}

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
}

/// These entries are not prefixes. Otherwise `sys/health-x` would evade all rate limits by default.
const DEFAULT_EXEMPT_PATHS: [&str; 7] = [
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
        }
    }
}

impl Config {
    /// Reports whether a path in a namespace has no rate limit.
    pub fn exempts(&self, namespace_path: &str, path: &str) -> bool {
        let absolute = &self.absolute_exempt_paths;
        is_exempt(&self.exempt_paths, path)
            || (!absolute.is_empty() && is_exempt(absolute, &format!("{namespace_path}{path}")))
    }
}

/// Reports whether a list of prefixes exempts a path. As in Vault, the longest matching prefix
/// decides, and a leading `!` makes it an exception.
fn is_exempt(entries: &[String], path: &str) -> bool {
    let matching = entries.iter().filter(|entry| !entry.is_empty()).filter_map(|entry| {
        let exception = entry.strip_prefix('!').map(|rest| rest.trim_start_matches('/'));
        let pattern = exception.unwrap_or(entry.as_str());
        let prefix = pattern.strip_suffix('*').unwrap_or(pattern);
        let is_below = path.starts_with(prefix) && !DEFAULT_EXEMPT_PATHS.contains(&entry.as_str());
        (is_below || matches(pattern, path)).then_some((prefix.len(), exception.is_none()))
    });
    matching.max_by_key(|&(length, _)| length).is_some_and(|(_, exempts)| exempts)
}

/// Reports whether a path equals a pattern, or begins with the part before a final `*`. A final `/`
/// makes no difference, because the path of a list has one.
pub(crate) fn matches(pattern: &str, path: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => path.starts_with(prefix),
        None => pattern.trim_end_matches('/') == path.trim_end_matches('/'),
    }
}
