//! Tests of the storages `s3`, `azure` and `gcs`, with SeaweedFS, Azurite and a double of GCS.

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod connections;
#[cfg(test)]
mod errors;
#[cfg(test)]
mod history;
#[cfg(test)]
mod late_writes;
#[cfg(test)]
mod layout;
#[cfg(test)]
mod lease;
#[cfg(test)]
mod proxies;
#[cfg(test)]
mod services;
#[cfg(test)]
mod support;
