//! The provider that opens a storage in a bucket.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use plugin_api::{
    Declaration, EnvironmentLookup, Existing, Opened, Provider, Result, Settings, duration,
    key::check_key, settings::invalid,
};

use crate::{
    Bucket, Cloud,
    storage::{Holder, ObjectStorage, Options, ServiceCheck, TTL_MAX, Tenancy},
};

/// Shortest time to live of the lease. GCS takes one write of an object per second.
const TTL_MIN: Duration = Duration::from_secs(3);
const PARALLEL_MAX: usize = 4096;
const PATH_BYTES_MAX: usize = 200;

/// Provider of a storage in a bucket, for one server or one cluster.
///
/// The storages that one provider opens count as one server, so the server can open a new instance
/// before it closes the old one.
pub struct ObjectProvider {
    cloud: Cloud,
    environment: EnvironmentLookup,
    holder: Arc<Holder>,
    /// Whether `open` has succeeded, so that the server has its own instance of the storage.
    has_opened: AtomicBool,
}

impl ObjectProvider {
    /// Creates a provider that reads environment variables with this function.
    pub fn new(cloud: Cloud, environment: EnvironmentLookup) -> Self {
        Self { cloud, environment, holder: Arc::new(Holder::new()), has_opened: false.into() }
    }

    async fn connect(&self, mut settings: Settings, check: ServiceCheck) -> Result<Opened> {
        let cloud = self.cloud;
        let options = options(cloud, &mut settings)?;

        let environment = self.environment.clone();
        let timeout = options.tenancy.send_timeout();
        let resolver = outbound::Resolver::ForProviders;
        let bucket =
            Bucket::open_with(cloud, &mut settings, environment, resolver, timeout).await?;
        settings.finish()?;

        let storage =
            ObjectStorage::open(cloud, bucket, options, self.holder.clone(), check).await?;
        Ok(Opened { storage: Some(Arc::new(storage)), ..Opened::default() })
    }
}

#[async_trait]
impl Provider for ObjectProvider {
    fn name(&self) -> &str {
        self.cloud.name()
    }

    fn declaration(&self) -> Declaration {
        self.cloud.declaration()
    }

    #[cfg(feature = "s3")]
    fn account(&self, settings: Settings) -> Result<Option<plugin_api::Account>> {
        match self.cloud {
            Cloud::S3 => cloud::aws::storage_account(settings, &self.environment),
            Cloud::Azure | Cloud::Gcs => Ok(None),
        }
    }

    /// Opens the storage. If a server has ended without closing it, waits until its lease expires.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let opened = self.connect(settings, ServiceCheck::AtOpen).await?;
        self.has_opened.store(true, Ordering::Relaxed);
        Ok(opened)
    }

    /// Opens the storage. If the server already has its own instance, as during its restart check,
    /// this writes nothing: the test of conditional writes waits for the first write.
    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        let has_opened = self.has_opened.load(Ordering::Relaxed);
        let check = if has_opened { ServiceCheck::AtFirstWrite } else { ServiceCheck::AtOpen };
        self.connect(settings, check).await.map(Existing::Open)
    }
}

/// Removes and checks the settings that all clouds have.
fn options(cloud: Cloud, settings: &mut Settings) -> Result<Options> {
    settings.declare(cloud.declaration().settings);
    let is_cluster = settings.require_with("ha_enabled", Settings::take_bool)?;

    if cloud == Cloud::Gcs {
        let ignored = [("chunk_size", "each value is written with one request")];
        for warning in settings.take_without_effect(&ignored) {
            tracing::warn!("storage \"gcs\": {warning}");
        }
    }

    let ttl = settings.require_with("lease_ttl", |settings, name| {
        settings.take_parsed(name, "a duration from \"3s\" to \"60s\"", parse_ttl)
    })?;
    let parallel = settings.require_with("max_parallel", Settings::take_limit)?;

    Ok(Options {
        root: take_root(settings)?,
        tenancy: if is_cluster { Tenancy::Cluster } else { Tenancy::Server { ttl } },
        parallel: parallel.min(PARALLEL_MAX),
    })
}

fn parse_ttl(text: &str) -> Option<Duration> {
    duration::parse(text).ok().filter(|ttl| (TTL_MIN..=TTL_MAX).contains(ttl))
}

/// Removes the setting `path`, and returns the prefix of all objects. It is empty or ends in `/`.
fn take_root(settings: &mut Settings) -> Result<String> {
    let path = settings.take("path").unwrap_or_default();
    let path = path.trim_matches('/');
    if path.is_empty() {
        return Ok(String::new());
    }

    let is_valid = check_key(path).is_ok()
        && path.len() <= PATH_BYTES_MAX
        && !path.contains(|c: char| c.is_control() || c == '\\');
    if !is_valid {
        return invalid("path", "must be a folder such as \"prod/secrets\", of at most 200 bytes");
    }
    Ok(format!("{path}/"))
}
