//! Splitting of keys into shares, and validation of the number of shares and the threshold.

use crypto::{PgpKey, Secret, shamir};

use crate::{Error, Purpose, Result, SplitError};

#[cfg(test)]
mod tests;

/// Minimum length of an unseal or recovery key, in bytes.
pub const KEY_BYTES_MIN: usize = 16;
/// Maximum length of an unseal or recovery key, in bytes: a key of 32 bytes and the x coordinate of
/// a share.
pub const KEY_BYTES_MAX: usize = 33;

/// Requested number and threshold of key shares, not validated. Missing numbers are 0.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct SplitRequest {
    /// Requested number of key shares.
    pub shares: i64,
    /// Number of key shares that are needed to reconstruct the key.
    pub threshold: i64,
    /// PGP keys, one for each key share, or none.
    pub pgp_keys: Vec<String>,
}

/// Validated number and threshold of key shares.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Split {
    /// Number of key shares, from 1 to 255.
    pub shares: usize,
    /// Number of key shares that are needed to reconstruct the key. At least 2, unless there is
    /// only one share.
    pub threshold: usize,
    /// PGP keys that encrypt the shares, one for each share, or none.
    pub pgp_keys: Vec<PgpKey>,
}

// === impl SplitRequest ===

impl SplitRequest {
    /// Validates the number and threshold of the key shares, and parses the PGP keys.
    pub fn check(&self, purpose: Purpose) -> Result<Split> {
        let refuse = |fault| Error::Split { purpose, fault };
        if self.shares < 1 {
            return Err(refuse(SplitError::NoShares));
        }
        if self.threshold < 1 {
            return Err(refuse(SplitError::NoThreshold));
        }
        if self.shares > 1 && self.threshold == 1 {
            return Err(refuse(SplitError::ThresholdOfOne));
        }

        let count = |number| usize::try_from(number).ok().filter(|&n| n <= shamir::SHARES_MAX);
        let shares = count(self.shares).ok_or(refuse(SplitError::TooManyShares))?;
        let threshold = count(self.threshold)
            .filter(|&threshold| threshold <= shares)
            .ok_or(refuse(SplitError::ThresholdAboveShares))?;

        if !self.pgp_keys.is_empty() && self.pgp_keys.len() != shares {
            return Err(refuse(SplitError::PgpKeys));
        }
        let pgp_keys = self.pgp_keys.iter().map(|key| PgpKey::parse(key)).collect::<Result<_, _>>();
        let pgp_keys = pgp_keys.map_err(|error| refuse(SplitError::PgpKey(error)))?;

        Ok(Split { shares, threshold, pgp_keys })
    }

    /// Reports whether the request for key shares has no share count, no threshold and no PGP keys.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

// === impl Split ===

impl Split {
    /// Returns the key share settings of an auto-unseal: one share.
    pub(crate) fn one() -> Self {
        Self { shares: 1, threshold: 1, pgp_keys: Vec::new() }
    }

    /// Splits a key into the shares that operators get. If there are PGP keys, each share is
    /// encrypted: the message contains the share in hexadecimal.
    pub fn issue(&self, key: &Secret<Vec<u8>>) -> Result<Vec<Secret<Vec<u8>>>> {
        let shares = self.split(key)?;
        if self.pgp_keys.is_empty() {
            return Ok(shares);
        }

        shares.iter().zip(&self.pgp_keys).map(|(share, key)| encrypt_share(share, key)).collect()
    }

    /// Splits a key into Shamir shares. If there is only one share, the share is the key itself.
    pub(crate) fn split(&self, key: &Secret<Vec<u8>>) -> Result<Vec<Secret<Vec<u8>>>> {
        match self.shares {
            1 => Ok(vec![key.clone()]),
            shares => Ok(shamir::split(key.expose(), shares, self.threshold)?),
        }
    }
}

fn encrypt_share(share: &Secret<Vec<u8>>, pgp_key: &PgpKey) -> Result<Secret<Vec<u8>>> {
    let text = Secret::new(hex::encode(share.expose()));
    Ok(Secret::new(pgp_key.encrypt(text.expose().as_bytes())?))
}

/// Combines Shamir shares into the key. A single share is the key itself.
pub(crate) fn combine(shares: &[Secret<Vec<u8>>]) -> Result<Secret<Vec<u8>>> {
    match shares {
        [key] => Ok(key.clone()),
        shares => Ok(shamir::combine(shares)?),
    }
}

/// Checks the length of an unseal key or recovery key.
pub(crate) fn check_key(key: &Secret<Vec<u8>>) -> Result<()> {
    match key.expose().len() {
        ..KEY_BYTES_MIN => Err(Error::KeyTooShort(KEY_BYTES_MIN)),
        KEY_BYTES_MIN..=KEY_BYTES_MAX => Ok(()),
        _ => Err(Error::KeyTooLong(KEY_BYTES_MAX)),
    }
}
