//! What all commands of the program share: their declaration, flags, input, output and failures.
//!
//! A [`Command`](command::Command) is data: its name, its help text, its flags, and the function
//! that runs it. The function prints its result with [`show`].

pub mod api_path;
pub mod args;
pub mod command;
pub mod durations;
pub mod exports;
pub mod failure;
pub mod flags;
pub mod format;
pub mod globals;
pub mod node_file;
pub mod out;
pub mod pairs;
pub mod pasted;
pub mod pgp_key;
pub mod show;
pub mod stdout;
pub mod unseal_keys;
pub mod warnings;
