//! The storage provider `postgresql`, with an HA lock. `README.md` describes the settings, the
//! tables and the guarantees.
//!
//! [`PostgresqlProvider`] reads the settings and opens the storage and the lock. Start with
//! `storage.rs` and `lock.rs`, which implement the contracts. `query.rs` contains the SQL
//! statements. `pool.rs` runs them, with deadlines and retries. `address.rs` evaluates the
//! connection parameters, and `hosts.rs` opens connections.

mod address;
mod batch;
mod catalog;
mod config;
mod connection;
mod encryption;
mod environment;
mod error;
mod hosts;
mod lock;
mod parameters;
mod pool;
mod query;
mod reader;
mod schema;
mod session;
mod storage;

pub use crate::{
    reader::Reader,
    storage::{CAPABILITIES, PostgresqlProvider},
};

plugin_api::export! {
    provider = PostgresqlProvider,
    manifest = {
        name: "postgresql",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "Storage and HA lock in the tables of a PostgreSQL database.",
    },
    declaration = config::DECLARATION,
}
