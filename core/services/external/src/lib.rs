//! Runs the plugins of Vault and OpenBao, unchanged and confined.
//!
//! ```text
//! programs     the entry point, `ExternalPlugins`; `stanzas` reads its configuration
//! shared_state the processes that mounts share; a `launch_spec` says how to start one
//! backend      the `Backend` of one mount: starts its instance, restarts it, translates calls
//! instance     the plugin as it is set up for one mount
//! services     what an instance may call: its storage, and facts about the server
//! database     the plugin of a connection of the engine `database`
//! kms          a KMS plugin as the provider of a seal
//! link         the calls of one mount, connection or seal; `restarts` has the pauses between starts
//! history      the starts and failures of a plugin, for the health of the node
//! process      one running program: handshake, connection, broker
//! granted      notices that a granted file was replaced; `denial` recognizes a missing grant
//! trial        starts a program once, to test it; `diagnosis` does so without a server
//! child        the server's side of the launcher
//! launcher     the parent of a plugin, which confines it and ends it
//! ```
//!
//! Server and plugin speak gRPC (`grpc`, `messages`) over Unix sockets with mutual TLS (`mutual_tls`).

mod backend;
mod child;
mod database;
mod denial;
mod diagnosis;
mod granted;
mod grpc;
mod history;
mod instance;
mod kms;
mod launch_spec;
mod launcher;
mod link;
mod log;
mod messages;
mod mutual_tls;
mod process;
mod programs;
mod restarts;
mod services;
mod shared_state;
mod special_paths;
mod stanzas;
mod start_error;
mod trial;

pub use crate::{
    backend::responses::{imported_lease, imported_login},
    diagnosis::{DeclaredPlugin, try_undeclared},
    kms::{check_seals, seals},
    launcher::{LAUNCHER, confinement_gaps, digest_of, launch},
    programs::ExternalPlugins,
};

/// The version of Vault whose API the server speaks. Plugins choose their protocol by it.
const VAULT_VERSION: &str = "1.21.4";
