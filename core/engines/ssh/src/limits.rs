//! Limits for the size and the characters of the texts in certificates and roles.

use sdk::{Error, Result};

use crate::certificate::Options;

/// Maximum length of a principal, a user name, a key ID, or the name of an option.
pub(crate) const TEXT_BYTES_MAX: usize = 1024;

/// Maximum size of all critical options, and of all extensions.
const OPTIONS_BYTES_MAX: usize = 16 * 1024;

/// Checks the size and the characters of critical options or extensions.
pub(crate) fn check_options(field: &str, options: &Options) -> Result<()> {
    let bytes: usize = options.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes > OPTIONS_BYTES_MAX {
        return Err(Error::invalid(format!("{field} must have at most {OPTIONS_BYTES_MAX} bytes")));
    }
    if options.iter().any(|(name, value)| name.is_empty() || value.contains('\0')) {
        return Err(Error::invalid(format!("{field} must have no empty name and no zero byte")));
    }
    options.keys().try_for_each(|name| check_text(&format!("a name in {field}"), name))
}

/// Checks a text that hosts write to their logs. `what` begins the error.
pub(crate) fn check_text(what: &str, text: &str) -> Result<()> {
    if text.len() > TEXT_BYTES_MAX || text.contains(char::is_control) {
        return Err(Error::invalid(format!(
            "{what} must have at most {TEXT_BYTES_MAX} bytes, and no control characters"
        )));
    }
    Ok(())
}
