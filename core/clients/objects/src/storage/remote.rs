//! Single requests to a bucket, within a deadline and the limit of concurrent requests.

use std::{
    sync::atomic::Ordering,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use object_store::{
    Error as StoreError, GetResult, ObjectMeta, ObjectStoreExt, PutMode, UpdateVersion,
    list::{PaginatedListOptions, PaginatedListResult},
    path::Path,
};
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout_at},
};

use super::RETRY_PAUSES;
use crate::{Bucket, transport::ServiceTime};

/// Maximum size of an object that the storage reads. Vault allows larger values than this server.
const OBJECT_BYTES_MAX: u64 = 64 << 20;
/// Time limit for one page of a listing, however late the deadline of the whole listing is.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A client of a bucket with its own limit of concurrent requests.
pub(super) struct Remote {
    bucket: Bucket,
    permits: Semaphore,
}

/// An object that was read.
pub(super) struct Object {
    pub(super) content: Bytes,
    pub(super) tag: UpdateVersion,
    /// Time since the last write by the clock of the service, or zero if that is unknown.
    pub(super) age: Duration,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Action {
    Read,
    List,
    Write,
    Delete,
}

impl Remote {
    pub(super) fn new(bucket: Bucket, parallel: usize) -> Self {
        Self { bucket, permits: Semaphore::new(parallel) }
    }

    /// Returns a client of the same bucket without a limit of concurrent requests.
    pub(super) fn unlimited(&self) -> Self {
        self.limited_to(Semaphore::MAX_PERMITS)
    }

    /// Returns a client of the same bucket with its own limit of concurrent requests.
    pub(super) fn limited_to(&self, parallel: usize) -> Self {
        Self::new(self.bucket.clone(), parallel)
    }

    pub(super) fn url(&self) -> &str {
        self.bucket.url()
    }

    pub(super) fn keeps_empty_folders(&self) -> bool {
        self.bucket.keeps_empty_folders
    }

    /// Chooses whether all clients of the bucket remove the quotes from the ETag in a condition.
    pub(super) fn use_bare_etags(&self, is_bare: bool) {
        self.bucket.needs_bare_etags.store(is_bare, Ordering::Relaxed);
    }

    /// Reads an object. Fails if it is larger than [`OBJECT_BYTES_MAX`].
    pub(super) async fn get(&self, op: Op, path: &Path) -> Result<Option<Object>> {
        // The outer result has the errors of `object_store`, and the inner one that of the size.
        let request = async {
            let Some(found) = unless_missing(self.bucket.store().get(path).await)? else {
                return Ok(Ok(None));
            };
            if found.meta.size > OBJECT_BYTES_MAX {
                return Ok(Err(self.too_large(path)));
            }

            let age = age(&found);
            let tag = tag(found.meta.clone());
            Ok(Ok(Some(Object { content: found.bytes().await?, tag, age })))
        };
        self.run(op, Action::Read, path.as_ref(), request).await?
    }

    fn too_large(&self, path: &Path) -> Error {
        let message = format!(
            "the object {:?} in {} is too large for an entry; give the storage its own bucket or \
             path",
            path.as_ref(),
            self.url()
        );
        Error::new(ErrorKind::TooLarge, message)
    }

    /// Returns the ETag or generation of an object.
    pub(super) async fn head(&self, op: Op, path: &Path) -> Result<Option<UpdateVersion>> {
        let store = self.bucket.store();
        let request = async {
            match store.head(path).await {
                Ok(found) => Ok(Some(found)),
                // A response to `HEAD` has no body, so only `GET` can show that the object is
                // missing, or why the service has refused.
                Err(_) => unless_missing(store.get(path).await.map(|found| found.meta)),
            }
        };
        Ok(self.run(op, Action::Read, path.as_ref(), request).await?.map(tag))
    }

    /// Writes an object if it has the `expected` tag, or is missing for `None`. Returns the new tag,
    /// or `None` if the condition does not hold.
    pub(super) async fn put(
        &self,
        op: Op,
        path: &Path,
        content: Bytes,
        mut expected: Option<UpdateVersion>,
    ) -> Result<Option<UpdateVersion>> {
        if self.bucket.needs_bare_etags.load(Ordering::Relaxed)
            && let Some(UpdateVersion { e_tag: Some(e_tag), .. }) = &mut expected
        {
            e_tag.retain(|c| c != '"');
        }

        let is_update = expected.is_some();
        let mode = expected.map_or(PutMode::Create, PutMode::Update);

        let request = async {
            match self.bucket.store().put_opts(path, content.into(), mode.into()).await {
                Ok(written) => Ok(Some(written.into())),
                Err(StoreError::AlreadyExists { .. } | StoreError::Precondition { .. }) => Ok(None),
                Err(StoreError::NotFound { .. }) if is_update => Ok(None),
                Err(error) => Err(error),
            }
        };
        self.run(op, Action::Write, path.as_ref(), request).await
    }

    pub(super) async fn delete(&self, op: Op, path: &Path) -> Result<()> {
        self.run(op, Action::Delete, path.as_ref(), self.bucket.delete(path)).await
    }

    /// Reports whether this client can delete old versions of objects.
    pub(super) fn deletes_versions(&self) -> bool {
        self.bucket.versions.is_some()
    }

    /// Returns the IDs of an object's versions that are not current, up to one page of a listing.
    pub(super) async fn old_versions(&self, op: Op, path: &Path) -> Result<Vec<String>> {
        let Some(versions) = &self.bucket.versions else { return Ok(Vec::new()) };
        self.run(op, Action::List, path.as_ref(), versions.list_old(path)).await
    }

    /// Deletes a version that [`old_versions`](Self::old_versions) has returned.
    pub(super) async fn delete_version(&self, op: Op, path: &Path, id: &str) -> Result<()> {
        let Some(versions) = &self.bucket.versions else { return Ok(()) };
        self.run(op, Action::Delete, path.as_ref(), versions.delete(path, id)).await
    }

    /// Returns one page of a listing. Retries a later page after a temporary failure, because the
    /// server's own retry would start the whole listing again. The first page is left to that
    /// retry.
    pub(super) async fn list(
        &self,
        op: Op,
        prefix: &str,
        options: PaginatedListOptions,
    ) -> Result<PaginatedListResult> {
        let is_first = options.page_token.is_none();

        for pause in RETRY_PAUSES {
            match self.list_once(op, prefix, options.clone()).await {
                Err(error) if error.retryable && !is_first && op.remaining() > pause => {}
                result => return result,
            }
            sleep(pause).await;
        }
        self.list_once(op, prefix, options).await
    }

    /// Requests one page. Fails unless the listing makes progress within [`PAGE_TIMEOUT`].
    async fn list_once(
        &self,
        op: Op,
        prefix: &str,
        options: PaginatedListOptions,
    ) -> Result<PaginatedListResult> {
        let op = Op::within(op.remaining().min(PAGE_TIMEOUT));
        let token = options.page_token.clone();

        let request =
            self.bucket.lister.list_paginated(Some(prefix).filter(|it| !it.is_empty()), options);
        let page = self.run(op, Action::List, prefix, request).await?;

        if token.is_some() && page.page_token == token {
            let message = format!(
                "cannot list {prefix:?} in {}: the service repeats a page; check the state of the \
                 service",
                self.url()
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        Ok(page)
    }

    /// Reports whether a folder has an object, at any depth. `folder` ends in `/`.
    pub(super) async fn has_objects(&self, op: Op, folder: &str) -> Result<bool> {
        // The first object may be the empty one that a web console creates for a folder.
        let mut options = PaginatedListOptions { max_keys: Some(2), ..Default::default() };
        loop {
            let page = self.list(op, folder, options.clone()).await?;
            if page.result.objects.iter().any(|it| it.location.as_ref().starts_with(folder)) {
                return Ok(true);
            }

            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(false);
            }
        }
    }

    /// Runs a request for the object or prefix `name`, after any pause that the service has asked for.
    async fn run<T>(
        &self,
        op: Op,
        action: Action,
        name: &str,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let describe = || format!("{} {name:?}", action.verb());
        let timed_out = |cause: &str| {
            let message = format!("cannot {} in {}: {cause}", describe(), self.url());
            Error::new(ErrorKind::Timeout, message)
        };

        self.bucket.pause(op).await?;
        // The permit is held until the request ends.
        let permit = timeout_at(op.deadline.into(), self.permits.acquire()).await;
        if permit.is_err() || op.remaining().is_zero() {
            return Err(timed_out("the deadline passed before the request; try again"));
        }

        let error = match timeout_at(op.deadline.into(), request).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) => self.bucket.write_error(&describe(), &error),
            Err(_) => {
                timed_out("no answer in time; check the network and the service").maybe_applied()
            }
        };

        let is_write = matches!(action, Action::Write | Action::Delete);
        Err(Error { maybe_applied: is_write && error.maybe_applied, ..error })
    }
}

impl Action {
    fn verb(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::List => "list",
            Self::Write => "write",
            Self::Delete => "delete",
        }
    }
}

/// Returns the time since the last write of an object by the clock of the service, or else zero.
fn age(object: &GetResult) -> Duration {
    let written = SystemTime::from(object.meta.last_modified);
    let now = object.extensions.get::<ServiceTime>();
    now.and_then(|now| now.0.duration_since(written).ok()).unwrap_or_default()
}

fn tag(meta: ObjectMeta) -> UpdateVersion {
    UpdateVersion { e_tag: meta.e_tag, version: meta.version }
}

fn unless_missing<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(StoreError::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}
