//! The adapter for native storage and seal plugins of ABI 0.2.
//!
//! The entry point, the host table, the seal table and the arguments of most functions are the same
//! as in the current ABI. `compat.rs` in the crate root describes the limits of such plugins, and
//! `tests/contracts/abi-0.2` of the repository contains their header.
//!
//! - `structs.rs`: the structs and constants that differ.
//! - `storage.rs`: the storage table, which has `put` and `delete` besides `apply`.
//! - `answer.rs`: conversion of answers, whose buffers the server may have to release.

mod answer;
mod storage;
#[deny(unsafe_code)]
mod structs;

use plugin_api::Manifest;

pub(super) use self::{
    answer::decode,
    structs::{Batch, StorageTable},
};
use crate::{EarlierContract, native::abi_version::AbiVersion};

/// The version of the ABI that this adapter translates.
pub(super) const VERSION: AbiVersion = AbiVersion { major: 0, minor: 2 };

/// Returns the earlier contract that a library was built for, if it needs this adapter.
pub(super) fn earlier_contract(manifest: &Manifest) -> Option<EarlierContract> {
    (AbiVersion::of_manifest(manifest) == Some(VERSION)).then_some(EarlierContract::Abi02)
}
