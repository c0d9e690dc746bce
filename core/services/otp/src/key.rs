//! The stored key, and the computation of its codes.
//!
//! Time is divided into periods of equal length. A *step* is the number of a period since 1970.

use aws_lc_rs::hmac;
use data_encoding::BASE32_NOPAD;
use sdk::{Error, JsonSchema, Result, Seconds, Sensitive};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// Maximum length of a secret.
pub const SECRET_BYTES_MAX: usize = 1024;
/// Maximum length of `issuer` and of `account_name`.
const LABEL_BYTES_MAX: usize = 256;
/// Maximum period: one year.
const PERIOD_SECONDS_MAX: u64 = 366 * 24 * 3600;

/// A secret with all that its codes depend on.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub struct Key {
    /// The secret in base32.
    pub key: Sensitive,
    /// Number of periods before and after the current one whose codes are accepted.
    pub skew: u64,
    /// The settings of the codes.
    pub settings: Settings,
}

/// The settings that a key shares with an authenticator app.
#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub struct Settings {
    /// Name of the service or organization. Required when generating a key.
    pub issuer: String,
    /// Name of the user's account. Required when generating a key.
    pub account_name: String,
    /// Time after which the code changes.
    pub period: Seconds,
    /// Hash algorithm: SHA1, SHA256 or SHA512.
    #[schemars(extend("x-ignores-null" = true))]
    pub algorithm: String,
    /// Length of a code: 6 or 8.
    #[schemars(extend("x-ignores-null" = true))]
    pub digits: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            account_name: String::new(),
            period: Seconds(30),
            algorithm: "SHA1".to_owned(),
            digits: 6,
        }
    }
}

impl Settings {
    /// Checks the settings, and writes the algorithm in upper case.
    pub fn validate(&mut self) -> Result<()> {
        if !matches!(self.digits, 6 | 8) {
            return Err(Error::invalid("the digits value can only be 6 or 8"));
        }
        self.algorithm.make_ascii_uppercase();
        self.hmac()?;

        if !(1..=PERIOD_SECONDS_MAX).contains(&self.period.0) {
            return Err(Error::invalid(
                "the period value must be greater than zero, and at most one year",
            ));
        }

        for (field, text) in [("issuer", &self.issuer), ("account_name", &self.account_name)] {
            if text.len() > LABEL_BYTES_MAX || text.contains(char::is_control) {
                return Err(Error::invalid(format!(
                    "{field} must have at most {LABEL_BYTES_MAX} bytes, and no control characters"
                )));
            }
        }
        Ok(())
    }

    fn hmac(&self) -> Result<hmac::Algorithm> {
        match self.algorithm.as_str() {
            "SHA1" => Ok(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
            "SHA256" => Ok(hmac::HMAC_SHA256),
            "SHA512" => Ok(hmac::HMAC_SHA512),
            _ => {
                Err(Error::invalid("the algorithm value is not valid; use SHA1, SHA256 or SHA512"))
            }
        }
    }
}

impl Key {
    /// Returns the number of the period that contains a Unix time.
    pub fn step_at(&self, second: u64) -> u64 {
        second / self.settings.period.0.max(1)
    }

    /// Returns the Unix time at which the period with this number begins.
    pub fn start_of(&self, step: u64) -> u64 {
        step.saturating_mul(self.settings.period.0)
    }

    /// Returns the step that has this code, among the steps within `skew` of a Unix time. If
    /// several match, returns the latest.
    pub fn step_of(&self, code: &str, second: u64) -> Result<Option<u64>> {
        let current = self.step_at(second);
        let mut matched = None;
        for step in current.saturating_sub(self.skew)..=current.saturating_add(self.skew) {
            if crypto::ct_eq(code.as_bytes(), self.code(step)?.as_bytes()) {
                matched = Some(step);
            }
        }
        Ok(matched)
    }

    /// Returns the code of the period with this number (RFC 4226, section 5.3).
    pub fn code(&self, step: u64) -> Result<String> {
        let key = hmac::Key::new(self.settings.hmac()?, &decode_secret(self.key.expose())?);
        let tag = hmac::sign(&key, &step.to_be_bytes());

        // The last four bits of the HMAC choose the 31 bits from which the code is made.
        let offset = tag.as_ref().last().map_or(0, |byte| usize::from(byte & 0xf));
        let bytes = tag.as_ref().get(offset..).and_then(<[u8]>::first_chunk);
        let bytes = bytes.ok_or_else(|| Error::internal("the HMAC of a code is too short"))?;
        let number = u32::from_be_bytes(*bytes) & 0x7fff_ffff;

        let digits = self.settings.digits;
        Ok(format!("{:01$}", number % 10_u32.saturating_pow(digits), digits as usize))
    }
}

/// Returns a secret in base32 without padding, as authenticator apps expect it.
pub fn encode_secret(secret: &[u8]) -> Sensitive {
    BASE32_NOPAD.encode(secret).into()
}

/// Decodes a secret in base32. Services show it in lower case, in groups, or with padding.
pub fn decode_secret(text: &str) -> Result<Zeroizing<Vec<u8>>> {
    let symbols = text.chars().filter(|it| !it.is_whitespace() && !is_encoding_mark(*it));
    let symbols = Zeroizing::new(symbols.map(|it| it.to_ascii_uppercase()).collect::<String>());

    let mut base32 = BASE32_NOPAD.specification();
    // Some services choose random symbols, so the unused bits of the last symbol are not zero.
    base32.check_trailing_bits = false;
    let base32 = base32.encoding().map_err(Error::internal)?;

    match base32.decode(symbols.trim_end_matches('=').as_bytes()).map(Zeroizing::new) {
        Ok(secret) if secret.is_empty() => Err(Error::invalid("the key value is required")),
        Ok(secret) if secret.len() <= SECRET_BYTES_MAX => Ok(secret),
        Ok(_) => Err(Error::invalid(format!(
            "invalid key value: a key has at most {SECRET_BYTES_MAX} bytes"
        ))),
        Err(_) => Err(Error::invalid(
            "invalid key value: it is incomplete or not base32; copy the whole key, which consists \
             of the letters A to Z and the digits 2 to 7",
        )),
    }
}

/// Reports whether a character is a byte order mark, or remains when UTF-16 is read as UTF-8.
pub(crate) fn is_encoding_mark(character: char) -> bool {
    matches!(character, '\0' | '\u{feff}' | char::REPLACEMENT_CHARACTER)
}
