//! Checks of API paths, both in URLs and in parameters.

use crate::{Error, Result};

/// Reports whether a character is a control character, or invisible. Invisible characters make
/// different paths look the same.
#[inline]
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
        || matches!(c, '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e000}'..='\u{f8ff}')
}

/// Reports whether a path has a segment that is empty, `.` or `..`. It may end in a slash.
pub fn is_relative(path: &str) -> bool {
    path.split_terminator('/').any(|segment| matches!(segment, "" | "." | ".."))
}

/// Returns a warning if no request can have this path, because [`check`] rejects it.
pub fn warning(path: &str) -> Option<String> {
    let error = check("a path", path).err()?;
    Some(format!("This path matches no request, because {}.", error.public))
}

/// Fails unless the path in the parameter `field` could also be the path of a URL.
pub fn check(field: &str, path: &str) -> Result<()> {
    if is_relative(path) || path.contains(is_unprintable) {
        return Err(Error::invalid(format!(
            "{field} must not contain \"//\", a segment \".\" or \"..\", or a control character or \
             another invisible character"
        )));
    }
    Ok(())
}
