//! Error messages of services.

/// Maximum length of a service's message in an error.
const EXCERPT_CHARS_MAX: usize = 500;

/// Returns the start of a service's message as one line, without control characters and without a
/// full stop at the end.
pub fn excerpt(message: &str) -> String {
    let words = message.split(|c: char| c.is_whitespace() || c.is_control());
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    line.trim_end_matches('.').chars().take(EXCERPT_CHARS_MAX).collect()
}
