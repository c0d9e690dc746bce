//! The tools that work on the storage and the configuration of a server that does not run.
//!
//! [`checks`] tests a configuration, [`migration`] copies the data of one storage to another, and
//! `import` converts that of Vault. [`restore`] restores a snapshot. They open their providers
//! as the crate `server` does.

pub mod checks;
#[cfg(feature = "import")]
pub mod import;
pub mod migration;
pub mod restore;
pub mod snapshot_keys;
