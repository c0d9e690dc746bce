//! The provider `transit`: a seal that uses a key in the transit engine of Vault or OpenBao.
//!
//! [`TransitProvider`] reads the settings and opens the seal. Start with `seal.rs`, which
//! implements [`Seal`](plugin_api::Seal). `api.rs` sends its requests, and `renewal.rs` keeps its
//! token valid.

mod address;
mod api;
mod config;
mod provider;
mod renewal;
mod seal;
mod token;
mod transport;

pub use crate::provider::TransitProvider;

plugin_api::export! {
    provider = TransitProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "transit",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Seal that uses a key in the transit engine of Vault or OpenBao.",
    },
    declaration = config::DECLARATION,
}
