//! The provider `azurekeyvault`: a seal with an RSA key in Azure Key Vault or Managed HSM.
//! `README.md` describes the settings.
//!
//! [`AzureKeyVaultProvider`] reads the settings and opens the seal. Start with `seal.rs`, which
//! implements [`Seal`](plugin_api::Seal). The crate `cloud` chooses the identity with which the
//! server asks for access tokens, and creates its credential. With the same identities,
//! [`download_certificate`] gets the certificate of a listener, and [`GrantedVaultKey`] authorizes
//! the requests of a sandboxed plugin.

mod addresses;
mod config;
mod credential;
mod download;
mod error;
mod grant;
mod http;
mod provider;
mod seal;
mod vault;

pub use crate::{
    config::KEY_VAULT_CERTIFICATE_SETTINGS, download::download_certificate, grant::GrantedVaultKey,
    provider::AzureKeyVaultProvider,
};

plugin_api::export! {
    provider = AzureKeyVaultProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "azurekeyvault",
        kinds: [seal],
        license: "Apache-2.0",
        description: "Seal with a key in Azure Key Vault or Managed HSM.",
    },
    declaration = config::DECLARATION,
}
