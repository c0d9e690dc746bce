//! Property tests: each value and error of the contracts means the same to the server after the C
//! ABI, the channel and WIT.
//!
//! The tests call the provider of `tests/components/scripted` directly and through a plugin file,
//! and compare the results. If a value cannot be carried exactly, they check the safe direction.
//! `CONFORMANCE_SEED` repeats a run.

#![cfg(all(feature = "native", feature = "wasm", target_os = "linux"))]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test panics when it fails")]
#![expect(clippy::print_stdout, reason = "prints the seed")]

#[path = "../../../../../tests/components/scripted/src/cluster.rs"]
mod cluster;
#[path = "../../../../../tests/components/scripted/src/provider.rs"]
mod provider;
#[path = "../../../../../tests/components/scripted/src/script.rs"]
mod script;
#[path = "../../../../../tests/components/scripted/src/values.rs"]
mod values;

mod calls;
mod channel;
mod declaration;
mod opening;
mod pair;

use conformance::Random;
