//! Decodes base64 from requests, the command line and the configuration.
//!
//! The program `base64` wraps its output, and Go's decoder ignores CR and LF, so clients of Vault
//! send them. Do not use this module where the text itself is an identity, such as a token or a
//! JWT: a second spelling could bypass a revocation or a replay check.

use base64::{
    DecodeError, Engine as _,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use zeroize::Zeroizing;

/// Decodes standard base64 with padding. Ignores line breaks.
pub fn decode(text: impl AsRef<[u8]>) -> Result<Vec<u8>, DecodeError> {
    decode_with(text, |line| STANDARD.decode(line))
}

/// Decodes standard base64 whose padding is optional. Ignores line breaks.
pub fn decode_unpadded(text: &str) -> Result<Vec<u8>, DecodeError> {
    decode_with(text.trim_end_matches(['=', '\r', '\n']), |line| STANDARD_NO_PAD.decode(line))
}

/// Calls the decoder of any variant of base64 with the text, without its line breaks.
///
/// Copies the text only if it has line breaks, and zeroizes the copy.
pub fn decode_with<T>(text: impl AsRef<[u8]>, decoder: impl FnOnce(&[u8]) -> T) -> T {
    let text = text.as_ref();
    if !text.contains(&b'\n') && !text.contains(&b'\r') {
        return decoder(text);
    }
    let mut line = Zeroizing::new(text.to_vec());
    line.retain(|byte| !matches!(*byte, b'\r' | b'\n'));
    decoder(line.as_slice())
}

#[cfg(test)]
mod tests {
    use super::{decode, decode_unpadded, decode_with};

    #[test]
    fn line_breaks_are_ignored_at_every_position() {
        for line_break in ["\n", "\r", "\r\n"] {
            for position in 0..=8 {
                let mut text = "YWJjZA==".to_owned();
                text.insert_str(position, line_break);
                assert_eq!(decode(&text).unwrap(), b"abcd");
                assert_eq!(decode_unpadded(&text).unwrap(), b"abcd");
                assert_eq!(decode_unpadded(&text.replace('=', "")).unwrap(), b"abcd");
            }
        }
    }

    #[test]
    fn other_deviations_are_rejected() {
        for text in ["YWJj ZA==", "YWJj\tZA==", "YWJj\nZA", "YQ==\nYQ==", "-_-_\n"] {
            assert!(decode(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_single_line_is_not_copied() {
        let text = "YWJj";
        assert!(decode_with(text, |line| std::ptr::eq(line, text.as_bytes())));
    }
}
