//! The storage provider `mysql` for MySQL and MariaDB, with an HA lock.
//! `docs/reference/storage/mysql.md` describes the settings, the tables and the guarantees.
//!
//! [`MysqlProvider`] reads the settings and opens the storage and the lock. Start with `storage.rs`
//! and `lock.rs`, which implement the contracts. `batch.rs` writes entries, and `list.rs` lists
//! them. `pool.rs` runs their SQL statements on the connections that `connector.rs` opens.

mod batch;
mod config;
mod connector;
mod error;
mod list;
mod lock;
mod pool;
mod reader;
mod schema;
mod sql;
mod storage;
mod unconfirmed;

pub use crate::{
    reader::Reader,
    storage::{CAPABILITIES, MysqlProvider},
};

plugin_api::export! {
    provider = MysqlProvider,
    manifest = {
        name: "mysql",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "Storage and HA lock in the tables of a MySQL or MariaDB database.",
    },
    declaration = config::DECLARATION,
}
