//! What all commands of the program share: their declaration, flags, input, output and failures.
//!
//! A [`Command`] is data: its name, its help text, its flags, and the function
//! that runs it. The function prints its result with [`show`].

pub mod api_path;
mod args;
mod budget;
mod command;
pub mod durations;
pub mod exports;
mod failure;
pub mod flags;
mod format;
pub mod globals;
pub mod key_file;
pub mod node_file;
pub mod out;
pub mod pairs;
pub mod pasted;
pub mod pgp_key;
pub mod show;
pub mod stdout;
pub mod unseal_keys;
pub mod warnings;

pub use crate::{
    args::Args,
    budget::Budget,
    command::{Arguments, Command, Group},
    failure::{Failure, Outcome},
    flags::{Flag, FlagType, FlagValues},
    format::Format,
    globals::Globals,
};
