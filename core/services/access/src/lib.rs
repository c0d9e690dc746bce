//! Tokens, leases, policies and response wrapping.
//!
//! Start with [`Access`], which combines these four parts, then read [`Tokens`] and [`Identity`].
//! All functions work in the transaction of a request. Caches and timers in memory are copies of
//! committed records, and change only in [`View::on_commit`](logical::View::on_commit).
//!
//! A revocation takes effect with its commit. Records that do not fit into one transaction are
//! deleted later, see `token/ancestry.rs` and `intent.rs`.

mod access;
mod batch_cipher;
mod batch_keys;
mod error;
pub mod import;
mod intent;
mod json;
mod lease;
mod marker;
mod mounts;
mod policies;
#[cfg(test)]
mod tests;
mod time;
mod token;
mod ttl;
mod wrapping;

pub use crate::{
    access::Access,
    batch_cipher::{BatchCipher, NamespaceCipher},
    batch_keys::{BATCH_KEY_TIMES, BATCH_KEYS, BatchKeys, FORMER_KEYS, OLD_KEYS_TIME_MIN},
    intent::{REVOKE_INTENTS, is_prefix_revocation},
    lease::{
        Lease, LeaseState, LeaseSubject,
        leases::{Leases, RegisteredLease, Registration, RenewedLease, RevokeMode},
        observer::LeaseObserver,
        records::LEASES,
        timers::LeaseId,
        undelivered::UndeliveredLease,
        unfinished::{LEASES_FOLLOW, UnfinishedLeases},
    },
    mounts::{LoginOwner, MountLookup, TokenRenewal},
    policies::{
        Policies,
        record::{PolicyRecord, PolicyWrite},
    },
    token::{
        IDS as TOKEN_IDS, Tokens,
        batch::is_batch_token,
        entry::TokenEntry,
        foreign::namespace_of_token,
        identity::Identity,
        issue::{IssuedToken, LoginContext, SERVICE_TOKEN_LENGTH},
        paths::token_endpoint_flags,
        remains::{Cubbyholes, has_dependents},
        remote::RemoteCaller,
        uses::Use,
    },
    ttl::TtlLimits,
    wrapping::{
        POLICY as WRAPPING_POLICY, WrapRequest, Wrapping, details::WrapDetails, jwt::PublicPoint,
    },
};
