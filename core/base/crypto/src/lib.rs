//! Cryptography and random numbers of the server.
//!
//! The algorithms are in this crate, so that they are reviewed in one place. Only the code for TLS,
//! `plugin-api`, `userpass` and the providers call cryptographic libraries themselves. The functions
//! here wrap `aws-lc-rs`, `pgp` and `sha3`; only Shamir's secret sharing is our own.
//! Start reading at [`Aead`], then [`random`] and [`shamir`].

pub mod aead;
pub mod base64;
pub mod compare;
pub mod error;
pub mod hash;
pub mod hmac;
pub mod pgp;
pub mod random;
pub mod root_key;
pub mod sealed_box;
pub mod shamir;
pub mod signature;

pub use plugin_api::Secret;

pub use crate::{
    aead::Aead,
    compare::ct_eq,
    error::{Error, Result},
    hash::{sha1, sha256, sha256_hex, sha384, sha512},
    hmac::Hmac,
    pgp::PgpKey,
    root_key::RootKey,
};
