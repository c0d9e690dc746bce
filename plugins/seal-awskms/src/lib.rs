//! The provider `awskms`: a seal that uses a key of AWS KMS. `README.md` describes the settings.
//!
//! [`AwsKmsProvider`] reads the settings and opens the seal. Start with `seal.rs`, which implements
//! [`Seal`](plugin_api::Seal). `client.rs` connects to KMS with the credentials that `config.rs`
//! has found in the stanza. `http.rs` sends the requests of the SDK. With the same settings,
//! [`GrantedKmsKey`] signs the requests of a sandboxed plugin.

mod client;
mod config;
mod environment;
mod error;
mod grant;
mod http;
mod provider;
mod seal;

pub use crate::{grant::GrantedKmsKey, provider::AwsKmsProvider};

plugin_api::export! {
    provider = AwsKmsProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "awskms",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Seal that uses a key of AWS KMS.",
    },
    declaration = config::DECLARATION,
}
