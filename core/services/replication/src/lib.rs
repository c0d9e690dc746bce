//! Replication between clusters, for disaster recovery and for performance secondaries.
//!
//! A change set takes a secondary from one position of its primary to a later one. The [`Sender`]
//! builds change sets, and the [`Receiver`] applies only complete ones. So a secondary always holds
//! data that its primary has had. [`link`] connects the two, and [`Roles`] says which one runs.
//!
//! The *stage* is the part of a secondary's storage that collects a change set that is too large
//! for one commit. A stage is *marked* once it is complete, and must then be applied.
//!
//! Start with `message.rs`, then read `sender/sets.rs` and `receiver/session.rs`.

#[cfg(fuzzing)]
pub mod fuzz;
pub mod link;

mod change;
mod connection;
mod error;
mod message;
mod progress;
mod receiver;
mod restore;
mod role;
mod sender;
mod source;
mod state;
mod target;

pub use crate::{
    change::Change,
    connection::Link,
    error::{Error, Result},
    link::Kind,
    progress::{Compared, ComparisonState, CopyProgress, Phase, Progress, Status},
    receiver::Receiver,
    restore::PlainEntries,
    role::{DR_SECONDARY_FOLDER, Mode, Role, Roles, TookOver, Unfinished},
    sender::Sender,
    source::{Filter, Source},
    state::{
        Consent, has_marked_stage, permit_copy, reset, set_position, stored_filter,
        stored_position, withdraw_consent,
    },
    target::Target,
};
