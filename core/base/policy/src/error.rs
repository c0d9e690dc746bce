//! Errors in the text of a policy. Clients of Vault and OpenBao know the messages.
//! `locateFault` in the web UI reads their positions and quoted words to mark the faulty line.

use std::fmt;

use hcl::{Pos, units::UnitError};

use crate::Flaw;

/// Result of parsing a policy.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Error in the text of a policy.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The policy text is neither valid HCL nor valid JSON.
    #[error("failed to parse policy: {0}")]
    Syntax(#[from] hcl::Error),
    /// A new policy does not mean what it says.
    #[error("failed to parse policy: {0}")]
    Flaw(#[from] Flaw),
    /// The policy contains unknown keys.
    #[error("failed to parse policy: {}", Keys(path.as_deref(), keys))]
    UnknownKeys {
        /// Path of the policy rule with the unknown keys. `None` for keys outside a rule.
        path: Option<String>,
        /// Unknown keys in the policy, with their line numbers. The line is 0 for a key without
        /// `=`.
        keys: Vec<(String, u32)>,
    },
    /// A value in the policy has the wrong type.
    #[error("failed to parse policy: path {path:?}: At {at}: expected {wanted}, got {found}")]
    WrongType {
        /// Path of the policy rule that has a value of the wrong type.
        path: String,
        /// Position in the policy text of the value that has the wrong type.
        at: Pos,
        /// Type that the value in the policy must have.
        wanted: &'static str,
        /// Type that the invalid value in the policy has.
        found: &'static str,
    },
    /// The path of a policy rule contains the forbidden wildcard combination `+*`.
    #[error("failed to parse policy: path {0:?}: invalid use of wildcards ('+*' is forbidden)")]
    Wildcards(String),
    /// A path contains `{{` without `}}`, or `}}` without `{{`.
    #[error(
        "failed to parse policy: failed to validate policy templating: unbalanced templating characters"
    )]
    Template,
    /// A policy rule names an unknown capability.
    #[error("failed to parse policy: path {path:?}: invalid capability {name:?}")]
    Capability {
        /// Path of the policy rule with the unknown capability.
        path: String,
        /// Name of the unknown capability in the policy rule.
        name: String,
    },
    /// The deprecated key `policy` of a path rule has an unknown value.
    #[error("failed to parse policy: path {path:?}: invalid policy {value:?}")]
    DeprecatedPolicy {
        /// Path of the rule whose deprecated `policy` key has an unknown value.
        path: String,
        /// Unknown value of the rule's deprecated `policy` key.
        value: String,
    },
    /// `min_wrapping_ttl` or `max_wrapping_ttl` is not a valid duration.
    #[error("failed to parse policy: error parsing {key}: {cause}")]
    WrappingTtl {
        /// Policy key with the invalid duration: `min_wrapping_ttl` or `max_wrapping_ttl`.
        key: &'static str,
        /// Reason why the wrapping TTL in the policy is not a valid duration.
        cause: UnitError,
    },
    /// `max_wrapping_ttl` is less than `min_wrapping_ttl`.
    #[error("failed to parse policy: max_wrapping_ttl cannot be less than min_wrapping_ttl")]
    WrappingOrder,
    /// The `expiration` of a policy rule is not a valid time.
    #[error(
        "failed to parse policy: path {path:?}: invalid expiration time: {text:?} is neither an RFC 3339 time nor seconds since 1970"
    )]
    Expiration {
        /// Path of the policy rule with the invalid `expiration`.
        path: String,
        /// Value of the policy rule's `expiration` that is not a valid time.
        text: String,
    },
    /// A rule has a list filter, but not the capability `list`.
    #[error(
        "failed to parse policy: list_scan_response_keys_filter_path needs to be used on a path with the list capability"
    )]
    FilterWithoutList,
    /// A policy rule's list filter contains an unknown template.
    #[error(
        "failed to parse policy: unable to compile template for list_scan_response_keys_filter_path: only {{{{ .path }}}} and {{{{ .key }}}} may stand in braces"
    )]
    FilterTemplate,
    /// A policy rule's list filter does not contain `{{ .key }}`.
    #[error(
        "failed to parse policy: list_scan_response_keys_filter_path resulted in same path for two different keys"
    )]
    FilterWithoutKey,
}

/// Formats the error about unknown keys in a policy as OpenBao does.
struct Keys<'a>(Option<&'a str>, &'a [(String, u32)]);

impl fmt::Display for Keys<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.1.len() {
            1 => f.write_str("1 error occurred:")?,
            count => write!(f, "{count} errors occurred:")?,
        }
        for (key, line) in self.1 {
            f.write_str("\n\t* ")?;
            if let Some(path) = self.0 {
                write!(f, "path {path:?}: ")?;
            }
            write!(f, "invalid key {key:?} on line {line}")?;
        }
        f.write_str("\n\n")
    }
}
