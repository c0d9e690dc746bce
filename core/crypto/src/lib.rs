//! Cryptography and random numbers of the server.
//!
//! The algorithms are in this crate, so that they are reviewed in one place. Only the code for TLS,
//! `plugin-api`, `userpass` and the providers call cryptographic libraries themselves. The functions
//! here wrap `aws-lc-rs`, and for PGP the crate `pgp`; only Shamir's secret sharing is our own.
//! Start reading at [`Aead`], then [`random`] and [`shamir`].

pub mod aead;
pub mod compare;
pub mod error;
pub mod es512;
pub mod hash;
pub mod hmac;
pub mod pgp;
pub mod random;
pub mod root_key;
pub mod shamir;

pub use plugin_api::Secret;

pub use crate::{
    aead::Aead,
    compare::ct_eq,
    error::{Error, Result},
    es512::SigningKey,
    hash::{sha1, sha256, sha384, sha512},
    hmac::Hmac,
    pgp::PgpKey,
    root_key::RootKey,
};
