//! The provider `etcd`: a storage and an HA lock on an etcd cluster. `README.md` describes the
//! settings and the guarantees.
//!
//! [`EtcdProvider`] reads the settings and opens the storage and the lock. Start with `storage.rs`,
//! which implements [`Storage`](plugin_api::Storage), and `lock.rs`, which implements
//! [`HaLock`](plugin_api::HaLock). Both send their requests through `cluster.rs`, which chooses a
//! member of the cluster.

mod channel;
mod cluster;
mod config;
mod error;
mod keys;
mod list;
mod lock;
mod provider;
mod reader;
mod status;
mod storage;
mod transaction;
mod version;

pub use crate::{
    provider::EtcdProvider,
    reader::{Range, RangePage, Reader, Stored},
};

plugin_api::export! {
    provider = EtcdProvider,
    manifest = {
        name: "etcd",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "Storage and HA lock on an etcd cluster.",
    },
    declaration = config::DECLARATION,
}
