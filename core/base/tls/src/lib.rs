//! Certificates, keys and TLS settings for listeners, clients and providers.
//!
//! All parts of the server read their TLS files with this crate, so they accept the same files and
//! report the same errors:
//!
//! - [`certificates`] and [`private_key`] read PEM as editors, shells and OpenSSL write it.
//! - [`Identity`] is a certificate chain with its private key.
//! - [`Trust`] is a set of trusted certificates. [`client_config`] and [`client_verifier`] turn it
//!   into settings of rustls.
//! - [`Identity::watch`] and [`Trust::from_file`] follow their files, so a client that has them uses
//!   renewed certificates for its next connection.
//! - [`explain`] gives the cause and the remedy of a failed handshake.

mod carrier;
mod error;
mod explain;
mod identity;
mod inspect;
mod key;
mod pem;
mod trust;
mod verifier;

pub use error::{Error, Result};
pub use explain::explain;
pub use identity::Identity;
pub use inspect::{Rejection, serial_number, validity};
pub use key::{private_key, private_key_pem, remember_passphrase};
pub use pem::{
    PemBlock, certificates, certificates_pem, encode as pem_encode, files, is_pem, pem_blocks,
    pem_contents, public_key, public_key_pem, read, read_watched,
};
pub use trust::Trust;
pub use verifier::{
    Verification, client_config, client_config_of, client_verifier, server_verifier,
    tls13_client_config,
};
pub use watched::Files;

#[cfg(test)]
mod tests;
