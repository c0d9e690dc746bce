//! Tests of the engine `database` with real servers of PostgreSQL, MariaDB and MySQL.
//!
//! The start of a server takes seconds, so one test runs several cases. The kit runs each task
//! twice, as the node does after a crash.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test panics when it fails")]

mod encryption;
mod mount;
mod mysql;
mod rotations;
mod settings;
mod users;
