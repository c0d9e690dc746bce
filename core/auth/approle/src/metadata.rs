//! Parses the parameter `metadata` of a secret ID, a string that encodes key-value pairs.

use std::collections::BTreeMap;

use sdk::{Error, Result};

/// Maximum length of the text. A batch token contains the metadata, and has a limit itself.
const BYTES_MAX: usize = 4096;
/// Maximum number of pairs.
const PAIRS_MAX: usize = 64;

/// Parses a JSON object of strings or a list `key=value,…`, each also in base64. As in Vault, such a
/// list is converted to lower case.
pub(crate) fn parse(text: &str) -> Result<BTreeMap<String, String>> {
    if text.len() > BYTES_MAX {
        return Err(invalid(&format!("it has {} bytes, the limit is {BYTES_MAX}", text.len())));
    }

    let text = crate::role::trim(text);
    let decoded = crypto::base64::decode(text).ok().and_then(|it| String::from_utf8(it).ok());
    let text = decoded.as_deref().unwrap_or(text).trim();
    let pairs =
        if text.starts_with('{') { serde_json::from_str(text).ok() } else { parse_list(text) };
    let pairs = pairs.ok_or_else(|| {
        invalid("give a JSON object whose values are strings, or key=value pairs with commas")
    })?;

    if pairs.len() > PAIRS_MAX {
        return Err(invalid(&format!("it has {} pairs, the limit is {PAIRS_MAX}", pairs.len())));
    }
    match pairs.iter().find(|(key, value)| key.is_empty() || value.is_empty()) {
        Some((key, _)) => Err(invalid(&format!(
            "invalid value for key {key:?}; keys and values must not be empty"
        ))),
        None => Ok(pairs),
    }
}

/// Returns the parsed metadata, which policies check in place of the text. Returns `None` if the
/// text is invalid.
pub(crate) fn parse_for_policies(text: &str) -> Option<serde_json::Value> {
    Some(parse(text).ok()?.into_iter().collect())
}

fn parse_list(text: &str) -> Option<BTreeMap<String, String>> {
    let mut pairs = BTreeMap::new();
    for item in text.split(',').filter(|item| !item.trim().is_empty()) {
        let (key, value) = item.split_once('=')?;
        pairs.insert(key.trim().to_lowercase(), value.trim().to_lowercase());
    }
    Some(pairs)
}

fn invalid(why: &str) -> Error {
    Error::invalid(format!("failed to parse metadata: {why}"))
}
