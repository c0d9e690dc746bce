//! The client of one bucket or container.

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use async_trait::async_trait;
use object_store::{ObjectStore, ObjectStoreExt, list::PaginatedListStore, path::Path};
use outbound::{Pause, Resolver};
use plugin_api::{EnvironmentLookup, Error, ErrorKind, Op, Result, Settings};

use crate::{
    Cloud,
    failure::{self, Failure},
    service::{self, Context},
    transport::UnconfirmedDeletion,
};

/// Default time after which the operating system gives up data that the service has not
/// acknowledged.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest pause after `Retry-After`. It is short, because a pause also delays the renewals of the
/// HA lock and the lease. MinIO asks for 60 s while it starts.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The client of a bucket, or of a container in Azure. Clones share the connections.
///
/// The client repeats no request and limits only the time for connecting and sending.
#[derive(Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    pub(crate) lister: Arc<dyn PaginatedListStore>,
    url: String,
    pause: Arc<Pause>,
    /// Whether the service may list folders whose objects are deleted.
    pub(crate) keeps_empty_folders: bool,
    /// Whether the ETag in a condition must have no quotes, as for Ceph. `storage/conditions.rs`
    /// finds this out.
    pub(crate) needs_bare_etags: Arc<AtomicBool>,
    /// The client for old versions, if the service has the API of S3 and is not Amazon's.
    pub(crate) versions: Option<Arc<dyn Versions>>,
    /// The client for deletions, if the service is Azure.
    #[cfg(feature = "azure")]
    pub(crate) container: Option<Arc<service::azure::Container>>,
}

/// Access to the old versions of objects, in a bucket with versioning.
#[async_trait]
pub(crate) trait Versions: Send + Sync {
    /// Returns the IDs of an object's versions and delete markers that are not current. Reads only
    /// one page of the listing.
    async fn list_old(&self, path: &Path) -> object_store::Result<Vec<String>>;

    /// Deletes the version of an object with this ID for good.
    async fn delete(&self, path: &Path, id: &str) -> object_store::Result<()>;
}

impl Bucket {
    /// Creates the client from the settings of its cloud, and removes these from `settings`. The
    /// environment provides proxies, and credentials that the settings lack. Sends no request.
    pub async fn open(
        cloud: Cloud,
        settings: &mut Settings,
        environment: EnvironmentLookup,
    ) -> Result<Self> {
        Self::open_with(cloud, settings, environment, Resolver::Standard, SEND_TIMEOUT).await
    }

    pub(crate) async fn open_with(
        cloud: Cloud,
        settings: &mut Settings,
        environment: EnvironmentLookup,
        resolver: Resolver,
        send_timeout: Duration,
    ) -> Result<Self> {
        settings.declare(cloud.declaration().settings);
        let ca_file = settings.take_filled("tls_ca_file");
        let pause = Arc::new(Pause::capped(PAUSE_MAX));
        let context = Context { environment, ca_file, resolver, send_timeout, pause };

        match cloud {
            #[cfg(feature = "s3")]
            Cloud::S3 => service::s3::open(settings, &context).await,
            #[cfg(feature = "azure")]
            Cloud::Azure => service::azure::open(settings, &context),
            #[cfg(feature = "gcs")]
            Cloud::Gcs => service::gcs::open(settings, &context),
            #[allow(unreachable_patterns, reason = "reached only without a cloud's feature")]
            _ => {
                let name = cloud.name();
                let message = format!(
                    "this server has no client for {name}; to add it, build the server with: cargo \
                     build --release --features {name}"
                );
                Err(Error::config(message))
            }
        }
    }

    pub(crate) fn new<S>(store: S, url: String, context: &Context) -> Self
    where
        S: ObjectStore + PaginatedListStore,
    {
        let store = Arc::new(store);
        Self {
            store: store.clone(),
            lister: store,
            url,
            pause: context.pause.clone(),
            keeps_empty_folders: false,
            needs_bare_etags: Arc::default(),
            versions: None,
            #[cfg(feature = "azure")]
            container: None,
        }
    }

    /// Returns the objects of the whole bucket.
    pub fn store(&self) -> &Arc<dyn ObjectStore> {
        &self.store
    }

    /// Returns the name of the bucket for messages, such as `s3://secrets`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Waits while the service has asked for a pause. Fails if the pause ends after the deadline.
    pub async fn pause(&self, op: Op) -> Result<()> {
        self.pause.wait(op, &self.url).await
    }

    /// Deletes an object. Succeeds if the object is missing.
    pub async fn delete(&self, path: &Path) -> object_store::Result<()> {
        match self.send_deletion(path).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) if failure::find::<UnconfirmedDeletion>(&error).is_some() => {
                self.confirm_deletion(path).await
            }
            result => result,
        }
    }

    async fn send_deletion(&self, path: &Path) -> object_store::Result<()> {
        #[cfg(feature = "azure")]
        if let Some(container) = &self.container {
            return container.delete(path).await;
        }
        self.store.delete(path).await
    }

    /// Fails unless the service says that an object is missing. Only its response to `GET` has a
    /// body that says so.
    async fn confirm_deletion(&self, path: &Path) -> object_store::Result<()> {
        let error = match self.store.get(path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(()),
            Err(error) => failure::cause(&error),
            Ok(_) => {
                let message = "the object still exists; check any proxy in front of the service";
                Error::new(ErrorKind::Unavailable, message)
            }
        };

        let source = Box::new(Failure(error.maybe_applied()));
        Err(object_store::Error::Generic { store: "deletion", source })
    }

    /// Converts the error of a request to a sentence with a remedy and without secrets. `action`
    /// completes "cannot …". The result never has `maybe_applied` set.
    pub fn error(&self, action: &str, error: object_store::Error) -> Error {
        Error { maybe_applied: false, ..self.write_error(action, &error) }
    }

    /// Converts the error of a write. Sets `maybe_applied` unless the write has certainly had no
    /// effect.
    pub(crate) fn write_error(&self, action: &str, error: &object_store::Error) -> Error {
        let cause = failure::cause(error);
        Error { message: format!("cannot {action} in {}: {}", self.url, cause.message), ..cause }
    }
}
