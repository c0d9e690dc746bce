//! The mount table: finds the backend that handles a path, and the part of the store that the
//! backend may use.
//!
//! A [`MountRecord`] is the stored form of a mount. A [`Mount`] is a record with its open backend,
//! and the [`MountTable`] has all of them. The [`BackendCatalog`] lists the types of backends that
//! can be mounted. Requests are routed without a lock, because each change replaces an immutable
//! snapshot of the table.
//!
//! Start with [`mount`] and [`table`]. The changes of the table are in [`enable`], [`disable`] and
//! [`tune`]. [`TransactionView`] gives backends access to a barrier transaction.
//! [`keys`] tells replication which clusters receive a storage key.

pub mod builtin;
pub mod catalog;
pub mod class;
mod closing;
pub mod damaged;
pub mod disable;
pub mod enable;
pub mod import;
pub mod keys;
pub mod lockout;
pub mod mount;
mod namespace_view;
mod namespaces;
pub mod programs;
pub mod record;
mod refresh;
mod remount;
pub mod removed;
mod retry;
pub mod routes;
pub mod staging;
pub mod table;
pub mod ttl;
pub mod tune;
pub mod view;

pub use crate::{
    builtin::{CUBBYHOLE_PATH, IDENTITY_PATH, UnsupportedBackend},
    catalog::{Alias, BUILTIN_VERSION, BackendCatalog, BackendType, OpenBackend, OpenWithPlugins},
    class::{MountClass, Scope},
    enable::EnableRequest,
    lockout::LockoutDefaults,
    mount::Mount,
    namespace_view::NamespaceView,
    record::{IssuedTokens, Lockout, MountConfig, MountRecord},
    refresh::Follower,
    removed::{PURGE_INTENTS, purge, start_purge},
    retry::{ATTEMPTS_MAX, Retries, retry_conflicts},
    table::MountTable,
    ttl::SystemTtls,
    tune::{LockoutChanges, TuneRequest},
    view::{TransactionView, conflict, is_replicated, translate},
};
