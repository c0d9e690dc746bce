//! Decodes the text of files and request bodies. All readers use this module, so that they accept
//! the same encodings.
//!
//! There are two exceptions. A file that becomes a stored value, as in `key=@file`, keeps all its
//! bytes. The reader of PEM also accepts files of different encodings that were joined.

use std::{borrow::Cow, io};

use encoding_rs::UTF_8;
use zeroize::Zeroizing;

/// Error for bytes that are not text.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("line {line} is not valid {encoding} text; save the file as UTF-8")]
pub struct EncodingError {
    /// Number of the first line with malformed bytes or a replacement character, starting at 1.
    pub line: usize,
    /// Encoding that the text was expected to have.
    pub encoding: &'static str,
}

impl From<EncodingError> for io::Error {
    fn from(error: EncodingError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it. Removes the
/// byte order mark.
///
/// Only UTF-16 is copied. If the text is a secret, the caller must wipe this copy.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if !is_malformed {
        return Ok(text);
    }

    let text = Zeroizing::new(text.into_owned());
    let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
    let encoding = if encoding == UTF_8 { "UTF-8" } else { "UTF-16" };
    Err(EncodingError { line: valid.split('\n').count(), encoding })
}

/// Removes the white space around a value, and byte order marks at its start.
///
/// Other programs copy a file with its mark into a variable or a parameter. For example, Vault's
/// CLI does this for `key=@file`.
pub fn trim(value: &str) -> &str {
    value.trim_start_matches('\u{feff}').trim()
}

#[cfg(test)]
mod tests {
    use super::{decode, trim};

    #[test]
    fn byte_order_marks_select_the_encoding() {
        let files: [&[u8]; 4] =
            [b"a\xc3\xa4", b"\xef\xbb\xbfa\xc3\xa4", b"\xff\xfea\0\xe4\0", b"\xfe\xff\0a\0\xe4"];
        for bytes in files {
            assert_eq!(decode(bytes).unwrap(), "aä", "{bytes:?}");
        }
    }

    #[test]
    fn a_replacement_character_in_valid_text_is_kept() {
        assert_eq!(decode("a\u{fffd}".as_bytes()).unwrap(), "a\u{fffd}");
    }

    #[test]
    fn errors_name_the_line() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\n# \xe4"), "line 2 is not valid UTF-8 text; save the file as UTF-8");
        assert!(error(b"\xff\xfe\n\0a").starts_with("line 2 is not valid UTF-16"));
        assert!(error(b"\xff\xfe\0\xd8a\0").starts_with("line 1 is not valid UTF-16"));
    }

    #[test]
    fn only_the_surroundings_of_a_value_are_removed() {
        assert_eq!(trim("\u{feff} a\u{feff} b\r\n"), "a\u{feff} b");
    }
}
