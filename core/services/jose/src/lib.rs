//! Signed JSON web tokens and their keys (RFC 7515, 7517 and 7519).
//!
//! [`sign`] creates a token. [`Jwt::parse`] reads one, and [`Jwt::verify`] returns its [`Claims`] if
//! a key has signed it. The caller then checks the claims. With the feature `issuer`, an `Issuer`
//! fetches the keys from the system that has issued the token.
//!
//! Only signatures with public keys exist here: no shared secrets, no unsigned and no encrypted
//! tokens. Keys and URLs in the header of a token are never used.
//!
//! The crate `jsonwebtoken` is not used, because it lacks ES512 (as of version 12), which Vault
//! accepts and issues.

mod claims;
#[cfg(feature = "issuer")]
mod issuer;
mod jwt;
mod keys;
#[cfg(test)]
mod tests;

pub use crypto::signature::{Algorithm, PrivateKey, PublicKey};

#[cfg(feature = "issuer")]
pub use crate::issuer::{Discovery, Issuer, Source};
pub use crate::{
    claims::Claims,
    jwt::{JWT_BYTES_MAX, Jwt, base64url, sign},
    keys::{Jwk, public_key_from_pem, public_key_to_pem},
};
