//! The provider `dynamodb`: a storage and an HA lock in a table of Amazon DynamoDB.
//!
//! [`DynamodbProvider`] reads the settings and opens the storage and the lock. Start with
//! `layout.rs`, which describes the items, and `log.rs`, which explains why reads are atomic.
//! `storage.rs` implements [`Storage`](plugin_api::Storage), and `client.rs` sends the requests.

mod client;
mod config;
mod failure;
mod layout;
mod list;
mod lock;
mod log;
mod pauses;
mod provider;
mod reader;
mod storage;
mod table;
mod transaction;
mod writer;

pub use crate::{
    provider::DynamodbProvider,
    reader::{Position, Reader, ScannedPage},
    storage::CAPABILITIES,
};

plugin_api::export! {
    provider = DynamodbProvider::new(std::sync::Arc::new(plugin_api::variables::get)),
    manifest = {
        name: "dynamodb",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "Storage and HA lock in a table of Amazon DynamoDB.",
    },
    declaration = config::DECLARATION,
}
