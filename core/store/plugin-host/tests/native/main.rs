//! Tests of native plugins: loading, calls, faults and reloads.

#![cfg(all(feature = "native", target_os = "linux"))]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test panics when it fails")]

mod calls;
mod contracts;
mod declared;
mod empty;
mod fixtures;
mod late_writes;
mod limited;
mod refused;
mod reload;
mod rust;
mod telemetry;
