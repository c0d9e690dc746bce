//! Tests of plugins that are WASM components.

#![cfg(feature = "wasm")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test panics when it fails")]
#![expect(clippy::print_stdout, reason = "prints reports, and the names of missing tools")]

mod bad;
mod contracts;
mod declared;
mod dialer;
mod fixtures;
mod folders;
mod kms;
mod languages;
mod late_writes;
mod ledger;
mod refused;
mod reload;
mod seal;
mod storage;
mod tcp_tls;
mod tls;
