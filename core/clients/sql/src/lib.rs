//! Connections to PostgreSQL and MySQL, for the storages and for the engine `database`.
//!
//! The callers keep their own pools and sessions, on top of [`IdleConnections`]. Each database has a
//! module and a cargo feature.

mod addresses;
mod idle;
pub mod lock;
#[cfg(feature = "mysql")]
pub mod mysql;
pub mod notation;
#[cfg(feature = "postgresql")]
pub mod postgresql;

pub use addresses::log_in_at_any;
pub use dial::Resolver;
pub use idle::IdleConnections;
