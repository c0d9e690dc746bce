//! Reads the storages `s3`, `azure` and `gcs`. Each entry is an object with the name of its key.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use objects::{Bucket, Cloud, Listed, Reader};
use plugin_api::{EnvironmentLookup, Settings};

use super::{
    Backend, LOCK, SourceStanza, changed,
    pass::{Found, Pass},
    request::retried,
};
use crate::Result;

/// Maximum number of concurrent requests.
const REQUESTS_MAX: usize = 64;
/// Time for which Vault's lock in GCS is valid after its last renewal.
const LOCK_TIME: Duration = Duration::from_secs(15);

/// A bucket or container of the source.
pub(super) struct Objects {
    cloud: Cloud,
    settings: Settings,
    environment: EnvironmentLookup,
    /// Prefix of all objects. It is empty or ends in `/`.
    root: String,
    has_lock: bool,
    /// Whether listings may omit the object `a` if `a/b` exists, as those of SeaweedFS do.
    may_hide_objects: bool,
}

impl Objects {
    pub(super) fn new(cloud: Cloud, stanza: SourceStanza, environment: EnvironmentLookup) -> Self {
        // Vault ignores `path` for the other clouds.
        let path = if cloud == Cloud::S3 { stanza.get("path").unwrap_or_default() } else { "" };
        let segments = path.split('/').filter(|segment| !matches!(*segment, "" | "."));
        let root = segments.fold(String::new(), |root, segment| root + segment + "/");

        let has_lock = cloud == Cloud::Gcs && stanza.is_ha_enabled();
        let may_hide_objects = cloud == Cloud::S3 && stanza.get("endpoint").is_some();

        // Vault reaches an emulator of Azure with the setting `testHost`. The parser lowercases it.
        let emulator = stanza.get("testhost").zip(stanza.get("accountName"));
        let endpoint = emulator.map(|(host, account)| format!("http://{host}/{account}"));
        // The client takes the settings that it knows, and leaves the others.
        let mut settings = stanza.settings;
        settings.extend(endpoint.map(|endpoint| ("endpoint".to_owned(), endpoint)));
        Self {
            cloud,
            settings: Settings::new(settings),
            environment,
            root,
            has_lock,
            may_hide_objects,
        }
    }

    async fn reader(&self) -> Result<Reader> {
        let mut settings = self.settings.clone();
        let bucket = Bucket::open(self.cloud, &mut settings, self.environment.clone()).await;
        Ok(bucket.map(|bucket| Reader::new(self.cloud, bucket))?)
    }

    /// Returns the folders above `objects` as empty objects, each once, so that the caller can read
    /// an object that the listing has hidden.
    ///
    /// `last` is the name of the preceding object in the listing. The call updates it.
    fn folders(&self, objects: &[Listed], last: &mut String) -> Vec<Listed> {
        let mut folders = Vec::new();
        for object in objects {
            let parents = std::iter::successors(object.parent(), Listed::parent);
            folders.extend(parents.take_while(|folder| self.is_new_folder(folder.name(), last)));
            object.name().clone_into(last);
        }
        folders
    }

    /// Reports whether a folder lies within the root, and does not contain the object `last`.
    fn is_new_folder(&self, name: &str, last: &str) -> bool {
        !name.is_empty() && name.starts_with(&self.root) && !last.starts_with(&format!("{name}/"))
    }

    /// Reads one page of objects concurrently, and adds their entries to `pass`.
    async fn add_page(&self, reader: &Reader, objects: Vec<Listed>, pass: &mut Pass<'_>) -> Result {
        let mut running = FuturesUnordered::new();
        let mut waiting = objects.into_iter();
        loop {
            for object in waiting.by_ref().take(REQUESTS_MAX - running.len()) {
                running.push(self.read(reader, object, pass.needs_values()));
            }

            let Some(read) = running.next().await else { return Ok(()) };
            if let Some(found) = read? {
                pass.add(found)?;
            }
        }
    }

    /// Returns the entry in an object, or `None` if the object only marks a folder.
    async fn read(
        &self,
        reader: &Reader,
        object: Listed,
        needs_value: bool,
    ) -> Result<Option<Found>> {
        let key = object.name().strip_prefix(&self.root).unwrap_or(object.name()).to_owned();
        if object.is_empty() {
            return self.read_empty(reader, &object, &key).await;
        }

        let value = if needs_value {
            retried(|op| reader.get(op, &object)).await?.ok_or_else(changed)?
        } else {
            Bytes::new()
        };
        Ok(Some(Found { key, version: object.version().into_bytes(), value }))
    }

    /// Like [`Self::read`], for an object that the listing shows as empty. Its name is that of a
    /// folder. Only a read tells whether an entry has this name too.
    async fn read_empty(
        &self,
        reader: &Reader,
        object: &Listed,
        key: &str,
    ) -> Result<Option<Found>> {
        let value = retried(|op| reader.get(op, object)).await?.unwrap_or_default();

        // An entry that has lost its content must appear in the report. Azure and SeaweedFS serve a
        // folder like an empty object, so there the two look the same.
        let can_tell_apart = self.cloud != Cloud::Azure && !self.may_hide_objects;
        let is_entry = !value.is_empty()
            || (can_tell_apart && retried(|op| reader.exists(op, object)).await?);
        if !is_entry {
            return Ok(None);
        }
        Ok(Some(Found::unversioned(key.as_bytes(), value.into())))
    }
}

#[async_trait]
impl Backend for Objects {
    fn name(&self) -> String {
        format!("the storage \"{}\" of the source", self.cloud.name())
    }

    async fn is_locked(&self) -> Result<bool> {
        if !self.has_lock {
            return Ok(false);
        }
        let reader = self.reader().await?;
        let age = retried(|op| reader.age(op, LOCK)).await?;
        Ok(age.is_some_and(|age| age <= LOCK_TIME))
    }

    async fn scan(&self, pass: &mut Pass<'_>) -> Result {
        let reader = self.reader().await?;
        let mut token = None;
        let mut last = String::new();
        loop {
            let page = retried(|op| reader.list(op, &self.root, token.clone())).await;
            let (mut objects, next) = page?;
            if self.may_hide_objects {
                objects.extend(self.folders(&objects, &mut last));
            }
            self.add_page(&reader, objects, pass).await?;

            if next.is_none() {
                return Ok(());
            }
            token = next;
        }
    }
}
