//! Read-only access to objects that another program has written, for an import.

use std::time::Duration;

use bytes::Bytes;
use object_store::{ObjectMeta, list::PaginatedListOptions, path::Path};
use plugin_api::{Op, Result};
use tokio::sync::Semaphore;

use super::remote::Remote;
use crate::{Bucket, Cloud};

/// A client that only reads. It takes no lease, and does not limit concurrent requests.
pub struct Reader {
    remote: Remote,
    cloud: Cloud,
}

/// An object in a listing.
pub struct Listed(ObjectMeta);

impl Reader {
    /// Creates a reader of a bucket.
    pub fn new(cloud: Cloud, bucket: Bucket) -> Self {
        Self { remote: Remote::new(bucket, Semaphore::MAX_PERMITS), cloud }
    }

    /// Returns one page of all objects whose names begin with `prefix`, and the token for the next
    /// page if there is one.
    pub async fn list(
        &self,
        op: Op,
        prefix: &str,
        page_token: Option<String>,
    ) -> Result<(Vec<Listed>, Option<String>)> {
        let options = PaginatedListOptions { page_token, ..Default::default() };
        let page = self.remote.list(op, prefix, options).await?;

        let objects = page.result.objects.into_iter().map(Listed).collect();
        Ok((objects, page.page_token.filter(|token| !token.is_empty())))
    }

    /// Returns the content of an object, or `None` if it was deleted after the listing.
    pub async fn get(&self, op: Op, object: &Listed) -> Result<Option<Bytes>> {
        if let Some(found) = self.remote.get(op, &object.0.location).await? {
            return Ok(Some(found.content));
        }

        // The real name may end in a slash, which `object_store` removes from a listing. An empty
        // segment restores the slash. Azure needs two, because its client removes one again.
        let path = object.0.location.clone().join("");
        let path = if self.cloud == Cloud::Azure { path.join("") } else { path };
        Ok(self.remote.get(op, &path).await?.map(|found| found.content))
    }

    /// Reports whether an object has exactly this name, so that the name is not that of a folder.
    pub async fn exists(&self, op: Op, object: &Listed) -> Result<bool> {
        Ok(self.remote.get(op, &object.0.location).await?.is_some())
    }

    /// Returns the time since the last write to an object, by the clock of the service.
    pub async fn age(&self, op: Op, name: &str) -> Result<Option<Duration>> {
        Ok(self.remote.get(op, &Path::from(name)).await?.map(|found| found.age))
    }
}

impl Listed {
    /// Returns the whole name of the object, without a final slash.
    pub fn name(&self) -> &str {
        self.0.location.as_ref()
    }

    /// Returns an empty object with the name of the folder that contains this object.
    pub fn parent(&self) -> Option<Self> {
        Some(Self(ObjectMeta { location: self.0.location.parent()?, size: 0, ..self.0.clone() }))
    }

    /// Reports whether the object has no content.
    pub fn is_empty(&self) -> bool {
        self.0.size == 0
    }

    /// Returns a text that changes with the content of the object.
    pub fn version(&self) -> String {
        let ObjectMeta { e_tag, size, last_modified, .. } = &self.0;
        format!("{} {size} {last_modified:?}", e_tag.as_deref().unwrap_or_default())
    }
}
