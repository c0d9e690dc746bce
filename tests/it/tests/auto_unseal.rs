//! Tests of servers that unseal themselves with a KMS or an HSM.
//!
//! `kms.rs` starts emulations of Azure Key Vault and AWS KMS. The servers run with a configuration
//! for Vault: the nodes store the data themselves, and find each other by `retry_join`.

mod cluster;
mod faults;
mod forms;
pub(crate) mod granted_keys;
mod hsm;
mod key_versions;
pub(crate) mod kms;
mod own_cluster;
mod rescue;
mod restart;
mod retries;
mod self_init;
mod services;
mod tang;
mod tpm;
mod variables;
mod verdicts;
