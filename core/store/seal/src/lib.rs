//! Seals, which protect the root key: Shamir's unseal keys, or a key of a KMS for auto-unseal.
//!
//! A [`Protection`] is all seals of a store. At initialization it creates the root key and its
//! wrapped copy; at unseal it returns the root key. Later it keeps the stored records up to date, so
//! that each seal can open the store. A [`Rekey`] replaces the unseal keys or the recovery keys. The
//! records of the main seal have Vault's formats, so that existing unseal keys and stores remain
//! usable. Start reading at [`Protection`], and then at the table in `records.rs`.

mod authorization;
mod auto;
mod blob;
mod config;
mod configured;
mod envelope;
mod error;
mod health;
mod init;
mod monitor;
mod name;
mod protection;
mod quorum;
mod records;
mod rekey;
mod retired;
mod seal_key;
mod shamir;
mod split;
mod static_key;
mod stored;
mod stored_keys;
mod unseal;

pub use crate::{
    authorization::Authorization,
    auto::{AutoSeal, Reopen, WrapMode},
    blob::{BlobInfo, BlobKeyInfo},
    config::{SHAMIR, SealConfig},
    configured::ConfiguredSeal,
    envelope::{OpenedEnvelope, SealedEnvelope, open_envelope, seal_envelope},
    error::{Error, Purpose, Result, SplitError},
    health::RESCUE,
    init::{InitParams, InitialKeys},
    monitor::{HealthChecks, retry::with_retries},
    name::SealName,
    protection::{
        KeyChange, KeyMismatch, MaintenanceOutcome, NextStep, Protection, RESTORED_SHAMIR,
        SealFailure, SealInfo, StopProbe, WrappingKey, wrapping_key_ids,
    },
    quorum::{Quorum, QuorumProgress, ShareOutcome},
    rekey::{NewKeys, Rekey, RekeyRequest, RekeyStatus, RekeyTarget},
    seal_key::{SHAMIR_KEK, store_seal_key, stored_seal_key},
    split::{KEY_BYTES_MAX, KEY_BYTES_MIN, Split, SplitRequest},
    static_key::{StaticKey, StaticProvider},
    stored_keys::StoredKeys,
    unseal::{UnsealOutcome, UnsealedKeys},
};
