//! The storage provider `file`. It stores each entry in its own file. `README.md` describes the
//! layout and the guarantees.
//!
//! [`FileProvider`] reads the settings into a [`FileConfig`] and opens a [`FileStorage`]. Start
//! with `storage.rs`, which implements [`Storage`](plugin_api::Storage). It calls the engine in
//! `engine.rs`, which is synchronous code. [`StoppedFolder`] only reads, for a migration.

mod config;
mod engine;
mod error;
mod storage;

pub use crate::{
    config::FileConfig,
    engine::stopped::StoppedFolder,
    error::FileError,
    storage::{CAPABILITIES, FileProvider, FileStorage},
};

plugin_api::export! {
    provider = FileProvider,
    manifest = {
        name: "file",
        kinds: [storage],
        license: "Apache-2.0",
        description: "One file per key in a folder, as Vault and OpenBao lay them out.",
    },
    declaration = config::DECLARATION,
}
