//! Converts the data of Vault and OpenBao. No other crate knows their stored records.
//!
//! An import has three steps. `source` copies the encrypted entries into a temporary file. `convert`
//! decrypts and converts them into a second temporary file, which is a complete storage with the
//! same keys. The crate `offline` then copies this storage to the destination, as in a migration.
//! So a dry run does all the work of a real one, and a problem is found before the first write.
//!
//! Start with `convert.rs`, then read `part.rs` and a converter such as `auth/userpass.rs`.
//!
//! The code calls the data of Vault or OpenBao the *source*, and the new storage the *result*. An
//! item *moves* if the result gets it. Otherwise the item *stays behind*, and the report says why.

// Each group of modules uses only the groups above it.

// Reading the source.
mod error;
mod names;
mod old;
mod protobuf;
mod record;
mod scratch;
mod source;

// What all converters work with.
mod converter;
mod part;
mod report;
mod run;
mod target;

// The converters.
mod auth;
mod engines;
mod identity;
mod kinds;
mod plugins;
mod system;
mod tables;
mod tokens;

mod accounting;
mod convert;
mod keys;

use crate::names::shown;
pub use crate::{
    convert::convert,
    error::{Error, Result},
    keys::check_seals,
    report::Report,
    run::Options,
    scratch::{Keys, Scratch},
    source::{Copied, Source, SourceProgress, SourceStanza, is_snapshot},
};
