//! Credentials and requests for the APIs of AWS, Azure and Google Cloud, without the SDKs of their
//! services.
//!
//! Seals, storages, `auto_join`, the auth methods and the command `login` all get their
//! credentials here, so an identity that works for one works for all. Each cloud has a module and a
//! cargo feature.

#[cfg(feature = "aws")]
pub mod aws;
pub mod aws_partitions;
#[cfg(feature = "azure")]
pub mod azure;
pub mod cache;
mod client;
#[cfg(feature = "gcp")]
pub mod gcp;
pub mod settings;

use std::collections::HashMap;

pub use outbound::Retries;
use plugin_api::{Error, ErrorKind};

pub use crate::client::{Http, endpoint, reason};

/// Environment variables by their names.
pub type Variables = HashMap<String, String>;

/// Returns the environment variables of this process that are text and not empty.
pub fn process_variables() -> Variables {
    plugin_api::variables::all().filter(|(_, value)| !value.is_empty()).collect()
}

fn failed(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Unavailable, message)
}
