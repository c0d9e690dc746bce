//! The provider `tang`: a seal that binds secrets to a Tang server.
//!
//! [`TangProvider`] reads the settings and opens the seal. Start with `seal.rs`, which implements
//! [`Seal`](plugin_api::Seal) with Tang's key exchange. `jwe.rs` has the stored format, `api.rs`
//! sends the requests, and `advertisement.rs` verifies the server's public keys.

mod advertisement;
mod api;
mod jwe;
mod jwk;
mod provider;
mod seal;

pub use crate::provider::TangProvider;

plugin_api::export! {
    provider = TangProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "tang",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Seal that uses a Tang server.",
    },
    declaration = provider::DECLARATION,
}
