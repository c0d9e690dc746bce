//! Shamir's secret sharing over GF(2⁸): a secret becomes shares, and a threshold of them restores
//! it.
//!
//! A share has one y byte for each byte of the secret, followed by its x coordinate. This is
//! Vault's format, so unseal keys made by Vault and OpenBao work here.

use zeroize::Zeroizing;

use crate::{Error, Result, Secret, random};

mod field;
#[cfg(test)]
mod tests;

/// Maximum number of shares: one for each x coordinate except zero, which is the secret itself.
pub const SHARES_MAX: usize = 255;

/// Splits a secret into `shares` parts, any `threshold` of which restore it. Both numbers must be
/// in 2..=255.
pub fn split(secret: &[u8], shares: usize, threshold: usize) -> Result<Vec<Secret<Vec<u8>>>> {
    if threshold < 2 || threshold > shares || shares > SHARES_MAX {
        return Err(Error::SplitShape { shares, threshold });
    }
    if secret.is_empty() {
        return Err(Error::EmptySecret);
    }

    let xs = coordinates();
    // The full capacity is allocated first: growing a vector would leave unwiped copies in memory.
    let mut parts: Vec<(u8, Vec<u8>)> =
        xs.into_iter().take(shares).map(|x| (x, Vec::with_capacity(secret.len() + 1))).collect();

    // Each byte of the secret is the constant term of its own random polynomial. A share gets the
    // value of this polynomial at its x coordinate.
    let mut polynomial = Zeroizing::new(vec![0; threshold]);
    for &byte in secret {
        random::fill(&mut polynomial);
        if let Some(constant) = polynomial.first_mut() {
            *constant = byte;
        }
        for (x, share) in &mut parts {
            share.push(field::evaluate(&polynomial, *x));
        }
    }

    let finish = |(x, mut share): (u8, Vec<u8>)| {
        share.push(x);
        Secret::new(share)
    };
    Ok(parts.into_iter().map(finish).collect())
}

/// Restores a secret from its Shamir shares.
///
/// Too few shares, or shares of different secrets, give wrong bytes and no error. The caller must
/// check the secret.
pub fn combine(shares: &[Secret<Vec<u8>>]) -> Result<Secret<Vec<u8>>> {
    let parts = parse(shares)?;
    let length = parts.first().map_or(0, |(_, ys)| ys.len());
    let mut secret = vec![0; length];
    // Lagrange interpolation at x = 0: the secret is a weighted sum of the shares. In GF(2⁸), both
    // addition and subtraction are XOR.
    for (at, &(x, ys)) in parts.iter().enumerate() {
        let others = parts.iter().enumerate().filter(|&(other, _)| other != at);
        // The Lagrange basis polynomial of this share, at zero.
        let mut numerator = 1;
        let mut denominator = 1;
        for (_, &(other, _)) in others {
            numerator = field::multiply(numerator, other);
            denominator = field::multiply(denominator, x ^ other);
        }
        let weight = field::multiply(numerator, field::invert(denominator));

        for (out, &y) in secret.iter_mut().zip(ys) {
            *out ^= field::multiply(weight, y);
        }
    }
    Ok(Secret::new(secret))
}

/// Returns the x coordinate and the y bytes of each Shamir share. Checks that lengths are equal and
/// that x coordinates differ.
fn parse(shares: &[Secret<Vec<u8>>]) -> Result<Vec<(u8, &[u8])>> {
    match shares.len() {
        0 | 1 => return Err(Error::TooFewShares),
        n if n > SHARES_MAX => return Err(Error::TooManyShares),
        _ => {}
    }

    let mut parts: Vec<(u8, &[u8])> = Vec::with_capacity(shares.len());
    for share in shares {
        let (&x, ys) = share.expose().split_last().ok_or(Error::ShareTooShort)?;
        if ys.is_empty() {
            return Err(Error::ShareTooShort);
        }
        if x == 0 {
            return Err(Error::ZeroShare);
        }
        if parts.iter().any(|(_, other)| other.len() != ys.len()) {
            return Err(Error::ShareLengths);
        }
        if parts.iter().any(|&(other, _)| other == x) {
            return Err(Error::DuplicateShare);
        }
        parts.push((x, ys));
    }
    Ok(parts)
}

/// Returns the x coordinates for Shamir shares: the numbers 1..=255 in random order.
fn coordinates() -> Vec<u8> {
    let mut xs: Vec<u8> = (1..=u8::MAX).collect();
    for last in (1..xs.len()).rev() {
        xs.swap(last, random::index(last + 1));
    }
    xs
}
