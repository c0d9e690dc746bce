//! The adapter for storage and seal components of WIT 0.1. It converts to and from the types of
//! the current version, so that the same code validates the answers of both.
//!
//! `compat.rs` describes the limits of such plugins.
//!
//! - `plugin.wit`, `bindings.rs`: the exported interfaces.
//! - `exports.rs`: the exports of an instance. `convert.rs`: conversion of arguments and results.
//! - `imports.rs`: the functions of the host under their earlier names.

mod bindings;
pub(crate) mod convert;
mod exports;
mod imports;

pub(crate) use self::{
    exports::{Exports, Indices},
    imports::add_to_linker,
};

/// The version of the WIT package.
pub(crate) const VERSION: &str = "0.1.0";
