//! Serial numbers of certificates.

use std::fmt;

use sdk::{Error, Result};
use x509_cert::serial_number::SerialNumber;

use super::hex_with;

/// Maximum length of a serial number in a request. RFC 5280 allows 20 bytes in a certificate.
const BYTES_MAX: usize = 64;

/// A serial number, in big-endian bytes without leading zeros. It is displayed like `1a:2b`.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) struct Serial(Vec<u8>);

impl Serial {
    /// Returns a positive number of 20 bytes, with 158 random bits.
    pub(crate) fn random() -> Self {
        let mut bytes = crypto::random::bytes::<20>();
        let [first, ..] = &mut bytes;
        // The top bit is clear, so the number is positive. The next bit is set, so it always has 20
        // bytes.
        *first = *first & 0x3f | 0x40;
        Self(bytes.to_vec())
    }

    /// Parses hexadecimal digits, with colons or hyphens between the bytes or without them.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        match hex::decode(text.trim().replace([':', '-'], "")) {
            Ok(bytes) if (1..=BYTES_MAX).contains(&bytes.len()) => Ok(Self::from_bytes(&bytes)),
            _ => Err(Error::invalid(
                "the serial number is not valid; write its bytes in hexadecimal, like 1a:2b:3c",
            )),
        }
    }

    pub(crate) fn from_bytes(mut bytes: &[u8]) -> Self {
        while let [0, rest @ ..] = bytes
            && !rest.is_empty()
        {
            bytes = rest;
        }
        Self(bytes.to_vec())
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the form for storage keys, like `1a-2b`.
    pub(crate) fn key(&self) -> String {
        hex_with("-", &self.0)
    }

    pub(crate) fn to_number(&self) -> Result<SerialNumber> {
        SerialNumber::new(&self.0)
            .map_err(|_| Error::invalid(format!("the serial number {self} has more than 20 bytes")))
    }
}

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex_with(":", &self.0))
    }
}
