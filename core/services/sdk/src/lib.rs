//! The interface with which secrets engines, auth methods and `sys/` are written.
//!
//! An [`Engine`] declares its endpoints in [`Routes`]. A handler is an async function with a typed
//! input and a typed [`Reply`]. Both are structs that derive `serde` and [`JsonSchema`]. The
//! conversion of parameters, the checks of policies, the help texts and the OpenAPI document all
//! come from these structs. [`backend`] turns the engine into the [`logical::Backend`] that the
//! node calls.
//!
//! Start with `docs/internals/writing-engines.md`, which builds an engine and lists the rules for handlers.

mod backend;
mod collection;
mod context;
mod destinations;
mod engine;
mod flags;
mod help;
#[cfg(feature = "http")]
pub mod http;
mod lease;
mod locked;
mod login;
mod omitted;
pub mod openapi;
mod params;
mod password;
pub mod removals;
mod reply;
mod resource;
mod rotation;
mod routes;
mod slow;
mod survivors;
mod template;
pub mod testing;
pub mod tools;
mod twins;

pub use fair::{KeyedLimiter, Tenant, Ticket};
pub use logical::{
    Account, Alias, Backend, BackgroundCall, Code, CredentialKind, Data, Dependency, Error, Flag,
    Implied, LeaseCall, LeaseTerms, LoginAttempt, LoginTerms, MountInfo, NameHistory, Outcome,
    Parse, PathAuth, ProbeKind, Reason, RecoveryRules, RenewalOutcome, Result, RotatedCredential,
    RotationCheck, RotationWarnings, SimilarMount, StoredFeature, View, Warning, WriteTarget,
    Writes, budget, comma_separated, read_each,
    record::{keep_unknown, recode},
};
pub use patterns::{Placeholder, Scanner, glob};
pub use plugin_api::text::trim;
pub use schemars::JsonSchema;

pub use crate::{
    backend::backend,
    collection::{Collection, Item, NAME_BYTES_MAX, Record, check_name, decode, encode},
    context::{Context, Renewal},
    destinations::Destinations,
    engine::{Engine, add_task},
    flags::FlagIndex,
    help::Help,
    lease::{Leased, lease_data},
    locked::LockedText,
    login::{
        Accepted, AuthMethod, Lockout, LoginLimit, NoAutomation, NoAwsAutomation, NoRotation,
        OldTokenParams, RoleWrite, Subject, TokenChoice, TokenParams, Verdict, WithOldNames,
        WithUnset, session_data,
    },
    omitted::{is_omitted, ttl_restrictions},
    params::{
        Base64, Change, Changes, Cidr, DurationText, Input, Nothing, Object, Paging, PolicyNames,
        Seconds, Sensitive, SignedSeconds, check_size, refuse_unused,
    },
    password::PasswordPolicy,
    reply::{Encoded, Keys, Output, Reply},
    resource::Resource,
    rotation::locked_out,
    routes::{Endpoint, Handler, Routes},
    slow::generate_rsa,
    survivors::NOTHING_DELETED,
    template::Templates,
};
