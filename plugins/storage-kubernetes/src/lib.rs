//! The provider `kubernetes`: an HA lock on a `Lease` object. It has no storage.
//!
//! [`KubernetesProvider`] reads the settings. `leases.rs` stores the state of the lock, and the
//! crate `record_lock` has its rules.

mod leases;
mod provider;

pub use crate::provider::KubernetesProvider;

plugin_api::export! {
    provider = KubernetesProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "kubernetes",
        kinds: [ha_lock],
        license: "Apache-2.0",
        description: "HA lock on a Lease object of Kubernetes.",
    },
    declaration = provider::DECLARATION,
}
