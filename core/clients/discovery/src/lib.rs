//! Finds the nodes of a cluster in the APIs of Kubernetes, AWS and Azure, for
//! `auto_join = "provider=…"`. The keys and their quoting are those of go-discover, which Vault uses.
//!
//! Start reading at [`Search`]. `keys.rs` parses its text, and each service has a module that
//! implements the traits of `provider.rs`.

#[cfg(feature = "aws")]
mod aws;
#[cfg(feature = "azure")]
mod azure;
#[cfg(any(feature = "aws", feature = "azure"))]
mod calls;
mod k8s;
mod keys;
mod provider;
mod search;

pub use crate::{
    keys::SEARCH_BYTES_MAX,
    provider::Variables,
    search::{ADDRESSES_MAX, Search, SearchError},
};
