//! Tests of stored data from earlier releases and from other servers.
//!
//! `tests/golden/README.md` describes the data. `fixture.rs` unpacks it, and `databases.rs` loads
//! it into etcd and PostgreSQL.

mod content;
pub(crate) mod databases;
pub(crate) mod fixture;
mod foreign;
mod mfa;
mod migrations;
mod mixed;
mod neighbors;
mod newer;
mod plugins;
mod providers;
mod releases;
mod revocation;
mod seal_status;
mod secondaries;
mod upgrade;
