//! The storage provider `postgresql`, with an HA lock. It uses the tables of Vault and OpenBao.
//! `README.md` describes the settings, the tables and the guarantees.
//!
//! [`PostgresqlProvider`] reads the settings and opens the storage and the lock. Start with
//! `storage.rs` and `lock.rs`, which implement the contracts. `query.rs` contains the SQL
//! statements. `pool.rs` runs them, with deadlines and retries.

mod address;
mod batch;
mod config;
mod connection;
mod error;
mod lock;
mod pool;
mod query;
mod schema;
mod storage;
mod tls;

pub use crate::storage::PostgresqlProvider;

plugin_api::export! {
    provider = PostgresqlProvider,
    manifest = {
        name: "postgresql",
        kinds: [storage, storage_changes, ha_lock],
        license: "Apache-2.0",
        description: "Tables in a PostgreSQL database, as Vault and OpenBao lay them out.",
    }
}
