//! The contracts between the server and its providers of storage, HA locks and seals.
//!
//! A provider implements [`Provider`], which opens a [`Storage`], an [`HaLock`] or a [`Seal`]. The
//! same provider can be linked into the server or loaded from a file: [`export!`] builds a native
//! library or a WASM component from it. A provider depends on this crate and on no other crate of
//! this repository.
//!
//! Start with [`provider`] and [`storage`]. [`abi`] and `include/strongroom_plugin.h` define the C
//! ABI of native libraries, `wit/` the interfaces of components.

pub mod abi;
pub mod account;
#[doc(hidden)]
pub mod bounded;
pub mod capabilities;
#[cfg(all(feature = "native", not(target_family = "wasm")))]
#[doc(hidden)]
pub mod channel;
pub mod clustered;
pub mod declaration;
pub mod digest;
pub mod duration;
pub mod error;
mod export;
pub mod ha_lock;
pub mod key;
pub mod manifest;
#[cfg(all(feature = "native", not(target_family = "wasm")))]
pub mod native;
pub mod op;
pub mod plaintext;
pub mod properties;
pub mod provider;
pub mod seal;
pub mod secret;
pub mod settings;
pub mod storage;
#[doc(hidden)]
pub mod text;
pub mod transport;
pub mod units;
#[doc(hidden)]
pub mod variables;
pub mod walk;
#[cfg(all(feature = "wasm", target_family = "wasm"))]
pub mod wasm;

pub use async_trait::async_trait;
pub use bytes::Bytes;

pub use crate::{
    account::Account,
    capabilities::Capabilities,
    clustered::{
        Candidate, ClusteredStorage, Describe, EntryStream, Member, Membership, NodeIdentity,
        Probe, Progress,
    },
    declaration::{Declaration, WrapMode},
    error::{Error, ErrorKind, Result},
    ha_lock::HaLock,
    manifest::Manifest,
    op::Op,
    properties::{Placement, Properties},
    provider::{Existing, Opened, Provider},
    seal::{Blob, Seal, SealStatus},
    secret::Secret,
    settings::{EnvironmentLookup, Setting, SettingType, Settings},
    storage::{Check, Entry, Page, Storage, Version, Write},
    transport::{Connection, Fingerprint, MessageReceiver, MessageSender, PeerService, Transport},
};
