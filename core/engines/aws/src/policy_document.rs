//! The syntax check and the compact form of an IAM policy in JSON.

use sdk::{Error, Result, check_size};
use serde::de::IgnoredAny;

/// Maximum size of a policy. AWS has smaller limits, which depend on the use of the policy.
const POLICY_BYTES_MAX: usize = 128 << 10;

/// Checks the syntax of a policy, and removes the white space between its tokens.
pub(crate) fn compact(policy: &str) -> Result<String> {
    check_size("policy_document", policy.len(), POLICY_BYTES_MAX, "bytes")?;
    let policy = sdk::trim(policy);
    if !policy.is_empty() {
        serde_json::from_str::<IgnoredAny>(policy).map_err(not_json)?;
    }

    let mut compacted = String::new();
    let mut is_in_string = false;
    let mut is_escaped = false;
    for letter in policy.chars() {
        if letter == '"' && !is_escaped {
            is_in_string = !is_in_string;
        }
        is_escaped = letter == '\\' && !is_escaped;

        if is_in_string || !letter.is_ascii_whitespace() {
            compacted.push(letter);
        }
    }
    Ok(compacted)
}

pub(crate) fn not_json(error: serde_json::Error) -> Error {
    Error::invalid(format!("cannot parse the policy document as JSON: {error}"))
}
