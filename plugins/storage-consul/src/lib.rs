//! The provider `consul`: a storage and an HA lock in the KV store of Consul.
//!
//! [`ConsulProvider`] reads the settings and opens the storage and the lock. Start with
//! `storage.rs`, which implements [`Storage`](plugin_api::Storage). `transaction.rs` has the format
//! of all calls except listings, and `agent.rs` sends them. [`Registration`] uses the same client for
//! `service_registration "consul"`.

mod agent;
mod config;
mod connection;
mod list;
mod lock;
mod provider;
mod reader;
mod registration;
mod storage;
mod switch;
mod transaction;

pub use crate::{
    provider::ConsulProvider,
    reader::{Reader, Stored},
    registration::{NodeState, Registration},
};

plugin_api::export! {
    provider = ConsulProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "consul",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "Storage and HA lock in the KV store of Consul.",
    },
    declaration = config::DECLARATION,
}
