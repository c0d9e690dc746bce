//! An activation: the state that an active node has loaded, and the work that it does on its own.
//!
//! An activation is one period in which a node is active. Start with [`active::Active`], which
//! requests and background workers share. This crate knows nothing of the request pipeline, of
//! snapshots or of other nodes. The crates above it keep their state in [`active::Active::attached`].
//!
//! | module | content |
//! |---|---|
//! | `builtin`, `errors`, `metrics`, `settings`, `status`, `storage_calls`, `waits` | shared types and constants |
//! | `active`, `data_format` | the loaded state, and the format of its commits |
//! | `performance`, `transfers` | replication: senders and receivers, applying changes, path filters |
//! | `background` | lease expiry, intents and maintenance |
//! | `compat` | code for older releases |

pub mod active;
pub mod background;
pub mod builtin;
mod compat;
pub mod data_format;
pub mod errors;
pub mod metrics;
pub mod performance;
pub mod settings;
pub mod status;
pub mod storage_calls;
pub mod transfers;
pub mod waits;
