//! The provider `gcpckms`: a seal that uses a key of Google Cloud KMS.
//!
//! [`GcpKmsProvider`] reads the settings and opens the seal. Start with `seal.rs`, which implements
//! [`Seal`](plugin_api::Seal). `api.rs` sends its requests,
//! with an access token from the crate `cloud`.

mod api;
mod checksum;
mod config;
mod provider;
mod seal;

pub use crate::provider::GcpKmsProvider;

plugin_api::export! {
    provider = GcpKmsProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "gcpckms",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Seal that uses a key of Google Cloud KMS.",
    },
    declaration = config::DECLARATION,
}
