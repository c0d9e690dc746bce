//! Clients of S3, Azure Blob Storage and Google Cloud Storage, and a storage on top of them.
//!
//! [`Bucket::open`] creates a client from settings. [`ObjectProvider`] implements the storage
//! contract in a bucket. Each cloud is a cargo feature.

#![cfg_attr(
    not(all(feature = "s3", feature = "azure", feature = "gcs")),
    allow(unused, reason = "the clouds share helpers, and each needs only some")
)]

mod bucket;
mod declaration;
mod failure;
mod provider;
mod response;
mod service;
mod storage;
mod transport;

use std::sync::Arc;

pub use cloud::aws_partitions::domains as aws_domains;
pub use object_store;
use plugin_api::EnvironmentLookup;

pub use crate::{
    bucket::Bucket,
    provider::ObjectProvider,
    service::Cloud,
    storage::reader::{Listed, Reader},
};

/// Returns the function that reads the environment variables of this process.
pub fn process_environment() -> EnvironmentLookup {
    Arc::new(plugin_api::variables::get)
}
