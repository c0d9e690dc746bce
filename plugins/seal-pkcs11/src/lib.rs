//! The provider `pkcs11`: a seal with a key in an HSM. `README.md` describes the settings.
//!
//! [`Pkcs11Provider`] reads the settings and opens the seal. Start with `seal.rs`, which implements
//! [`Seal`](plugin_api::Seal). `library.rs` opens a session for each call, and `cipher.rs` encrypts
//! and decrypts in this session.

mod cipher;
mod config;
mod error;
mod gcm;
mod key;
mod library;
mod mechanism;
mod provider;
mod seal;
mod token;

pub use crate::provider::Pkcs11Provider;

plugin_api::export! {
    provider = Pkcs11Provider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "pkcs11",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Seal with a key in an HSM.",
    },
    declaration = config::DECLARATION,
}
