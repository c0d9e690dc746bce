//! Converts the line ends that HCL does not know.

use std::borrow::Cow;

/// Replaces each carriage return that no line feed follows by a line feed. Returns the text itself
/// if it has none.
///
/// An editor shows such a character as a line end, but it does not end a comment of HCL.
pub fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if !text.split("\r\n").any(|part| part.contains('\r')) {
        return Cow::Borrowed(text);
    }
    let parts: Vec<_> = text.split("\r\n").map(|part| part.replace('\r', "\n")).collect();
    Cow::Owned(parts.join("\r\n"))
}

#[cfg(test)]
mod tests {
    use super::with_line_feeds;

    #[test]
    fn only_single_carriage_returns_are_replaced() {
        assert_eq!(with_line_feeds("a\rb\r\nc\n\r"), "a\nb\r\nc\n\n");
    }

    #[test]
    fn pasted_characters_are_named() {
        let error = crate::parse("a = \u{201c}b\u{201d}").unwrap_err().to_string();
        assert!(error.starts_with("At 1:5: illegal character U+201C; "), "{error}");
    }
}
