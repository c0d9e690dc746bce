//! Private keys as numbers, for the formats of OpenSSH and of Vault's backups.

use aws_lc_rs::{
    encoding::{AsBigEndian, Curve25519SeedBin, EcPrivateKeyBin},
    rsa,
    signature::{EcdsaKeyPair, Ed25519KeyPair},
};
use der::{Decode, asn1::UintRef};
use num_bigint::BigUint;
use zeroize::Zeroizing;

use crate::{
    Components, Curve, Error, Format, PrivateKey, PublicKey, Result, private_key::Pair,
    scheme::ecdsa_signer,
};

/// Maximum length of a number: 8192 bits and a leading zero.
const NUMBER_BYTES_MAX: usize = 1025;
const SEED_BYTES: usize = 32;

/// The numbers of a private key, in big-endian bytes.
#[derive(Clone)]
pub enum PrivateComponents {
    /// An RSA key with two primes. If `dp`, `dq` or `qinv` is empty, all three are computed.
    Rsa {
        /// Modulus.
        n: Vec<u8>,
        /// Public exponent.
        e: Vec<u8>,
        /// Private exponent.
        d: Zeroizing<Vec<u8>>,
        /// First prime.
        p: Zeroizing<Vec<u8>>,
        /// Second prime.
        q: Zeroizing<Vec<u8>>,
        /// `d` modulo `p - 1`.
        dp: Zeroizing<Vec<u8>>,
        /// `d` modulo `q - 1`.
        dq: Zeroizing<Vec<u8>>,
        /// Inverse of `q` modulo `p`.
        qinv: Zeroizing<Vec<u8>>,
    },
    /// An ECDSA key.
    Ecdsa {
        /// The curve.
        curve: Curve,
        /// First coordinate of the public key.
        x: Vec<u8>,
        /// Second coordinate of the public key.
        y: Vec<u8>,
        /// Private scalar.
        d: Zeroizing<Vec<u8>>,
    },
    /// An Ed25519 key.
    Ed25519 {
        /// The 32 bytes from which both keys are derived.
        seed: Zeroizing<Vec<u8>>,
    },
}

impl PrivateKey {
    /// Checks that the numbers form a key. Leading zeros may be missing or superfluous.
    pub fn from_components(components: &PrivateComponents) -> Result<Self> {
        Self::new(match components {
            PrivateComponents::Rsa { n, e, d, p, q, dp, dq, qinv } => {
                let public = Components::Rsa { n: n.clone(), e: e.clone() };
                let public = PublicKey::from_components(public)?;
                let Components::Rsa { n, e } = public.components() else {
                    return Err(Error::InvalidKey);
                };
                if [d, p, q, dp, dq, qinv].iter().any(|number| number.len() > NUMBER_BYTES_MAX) {
                    return Err(Error::InvalidKey);
                }

                let [dp, dq, qinv] = if dp.is_empty() || dq.is_empty() || qinv.is_empty() {
                    crt_values(d, p, q).ok_or(Error::InvalidKey)?
                } else {
                    [dp.clone(), dq.clone(), qinv.clone()]
                };

                let [d, p, q, dp, dq, qinv] = [d, p, q, &dp, &dq, &qinv].map(|it| it.as_slice());
                let public_key = rsa::PublicKeyComponents { n, e };
                let all =
                    rsa::KeyPairComponents { public_key, d, p, q, dP: dp, dQ: dq, qInv: qinv };
                Pair::rsa(rsa::KeyPair::from_components(&all)?)
            }
            PrivateComponents::Ecdsa { curve, x, y, d } => {
                let public = Components::Ecdsa { curve: *curve, x: x.clone(), y: y.clone() };
                let public = PublicKey::from_components(public)?;

                let signer = ecdsa_signer(*curve, Format::Der);
                let point = public.key_bytes();
                Pair::Ecdsa(
                    *curve,
                    EcdsaKeyPair::from_private_key_and_public_key(signer, d, point)?,
                )
            }
            PrivateComponents::Ed25519 { seed } if seed.len() == SEED_BYTES => {
                Pair::Ed25519(Ed25519KeyPair::from_seed_unchecked(seed)?)
            }
            PrivateComponents::Ed25519 { .. } => return Err(Error::InvalidKey),
        })
    }

    /// Returns the numbers of the key. Those of RSA have no leading zeros, and those of ECDSA have
    /// the full length of the curve.
    pub fn components(&self) -> Result<PrivateComponents> {
        match (self.pair(), self.public_key().components().clone()) {
            (Pair::Rsa(..), Components::Rsa { n, e }) => {
                let pkcs1 = self.to_traditional_der()?;
                let numbers = Vec::<UintRef<'_>>::from_der(&pkcs1)?;
                let [_version, _n, _e, d, p, q, dp, dq, qinv] = numbers.as_slice() else {
                    return Err(Error::InvalidKey);
                };

                let [d, p, q, dp, dq, qinv] =
                    [d, p, q, dp, dq, qinv].map(|it| Zeroizing::new(it.as_bytes().to_vec()));
                Ok(PrivateComponents::Rsa { n, e, d, p, q, dp, dq, qinv })
            }
            (Pair::Ecdsa(_, pair), Components::Ecdsa { curve, x, y }) => {
                let d: EcPrivateKeyBin<'_> = pair.private_key().as_be_bytes()?;
                Ok(PrivateComponents::Ecdsa { curve, x, y, d: Zeroizing::new(d.as_ref().to_vec()) })
            }
            (Pair::Ed25519(pair), _) => {
                let seed: Curve25519SeedBin<'_> = pair.seed()?.as_be_bytes()?;
                Ok(PrivateComponents::Ed25519 { seed: Zeroizing::new(seed.as_ref().to_vec()) })
            }
            _ => Err(Error::Library),
        }
    }
}

/// Returns `dp`, `dq` and `qinv`, which OpenSSH does not store completely.
///
/// The time of this arithmetic depends on the key. It runs once for an imported key, without input
/// that an attacker could vary.
fn crt_values(d: &[u8], p: &[u8], q: &[u8]) -> Option<[Zeroizing<Vec<u8>>; 3]> {
    let [d, p, q] = [d, p, q].map(BigUint::from_bytes_be);
    // This rules out a division by zero.
    if p.bits() < 2 || q.bits() < 2 {
        return None;
    }
    let values = [&d % (&p - 1_u32), &d % (&q - 1_u32), q.modinv(&p)?];
    Some(values.map(|value| Zeroizing::new(value.to_bytes_be())))
}
