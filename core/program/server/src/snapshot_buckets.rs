//! Uploads, lists and deletes automatic snapshots in S3, Azure Blob Storage and GCS.

mod overlap;
mod settings;

use std::{fs::File, io, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use logical::{Code, Error, Result};
use node::{SnapshotBucket, SnapshotBuckets, SnapshotSchedule};
use objects::{
    Bucket,
    object_store::{self, MultipartUpload, ObjectStoreExt, path::Path},
};
use plugin_api::{ErrorKind, Op};
use tokio::{
    io::{AsyncReadExt, AsyncSeekExt},
    runtime::Handle,
    time::{sleep, timeout},
};

/// Size of the parts of an upload, in bytes. S3 and GCS need at least 5 MiB.
const PART_BYTES: u64 = 8 << 20;
/// Maximum number of parts in S3 and GCS. A file that needs more gets larger parts.
const PARTS_MAX: u64 = 10_000;
/// Maximum time for one request, such as the upload of a part.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(300);
/// Maximum number of attempts after temporary failures.
const ATTEMPTS_MAX: u32 = 3;
/// Pause before the second attempt. It grows with each attempt.
const PAUSE: Duration = Duration::from_secs(1);
const UPLOAD: &str = "write the snapshot";

/// The clients for the buckets of all clouds that this build supports.
pub(crate) struct CloudBuckets {
    /// The `storage` stanza, to detect a schedule that writes into the server's own storage.
    pub(crate) storage: config::Stanza,
}

/// The folder of a schedule in a bucket.
struct Folder {
    bucket: Bucket,
    path: Path,
}

/// An upload in parts. If it is dropped before it is complete, its parts are deleted.
struct UploadGuard(Option<Box<dyn MultipartUpload>>);

#[async_trait]
impl SnapshotBuckets for CloudBuckets {
    fn is_in_storage(&self, schedule: &SnapshotSchedule) -> Option<bool> {
        overlap::is_in_storage(schedule, &self.storage)
    }

    async fn open(&self, schedule: &SnapshotSchedule) -> Result<Box<dyn SnapshotBucket>> {
        let path = Path::parse(schedule.path_prefix.trim_matches('/')).map_err(|_malformed| {
            Error::invalid(
                "path_prefix must not contain control characters, or the segments \"\", \".\" and \
                 \"..\"",
            )
        })?;
        let folder = Folder { bucket: settings::open(schedule).await?, path };
        // This call only checks that the prefix gives valid object names.
        folder.object(&schedule.file_prefix)?;
        Ok(Box::new(folder))
    }
}

#[async_trait]
impl SnapshotBucket for Folder {
    async fn upload(&self, name: &str, file: File) -> Result<String> {
        let path = self.object(name)?;
        with_retries(|| self.upload_once(&path, &file)).await?;
        Ok(format!("{}/{path}", self.bucket.url()))
    }

    async fn names(&self) -> Result<Vec<String>> {
        let list = || self.bucket.store().list_with_delimiter(Some(&self.path));
        let objects = with_retries(|| self.request("list the snapshots", list())).await?.objects;
        Ok(objects.iter().filter_map(|it| it.location.filename().map(str::to_owned)).collect())
    }

    async fn delete(&self, name: &str) -> Result<()> {
        let path = self.object(name)?;
        with_retries(|| self.request("delete an old snapshot", self.bucket.delete(&path))).await
    }
}

impl Folder {
    /// Returns the path of the object with this name in the folder.
    fn object(&self, name: &str) -> Result<Path> {
        Path::parse(format!("{}/{name}", self.path)).map_err(|_malformed| {
            Error::invalid("file_prefix must be the beginning of a name without control characters")
        })
    }

    /// Uploads a whole file. Only one part is in memory at a time.
    async fn upload_once(&self, path: &Path, file: &File) -> plugin_api::Result<()> {
        let mut file = tokio::fs::File::from_std(file.try_clone().map_err(unreadable)?);
        file.rewind().await.map_err(unreadable)?;
        let bytes = file.metadata().await.map_err(unreadable)?.len();
        let part_bytes = PART_BYTES.max(bytes.div_ceil(PARTS_MAX));

        let store = self.bucket.store();
        if bytes <= part_bytes {
            let content = read_part(&mut file, bytes).await?;
            return self.request(UPLOAD, store.put(path, content.into())).await.map(drop);
        }

        let mut guard = UploadGuard(None);
        let upload = guard.0.insert(self.request(UPLOAD, store.put_multipart(path)).await?);
        for _ in 0..bytes.div_ceil(part_bytes) {
            let part = read_part(&mut file, part_bytes).await?;
            self.request(UPLOAD, upload.put_part(part.into())).await?;
        }

        self.request(UPLOAD, upload.complete()).await?;
        // The upload is complete, so the guard must not abort it.
        guard.0 = None;
        Ok(())
    }

    /// Sends a request with a time limit, after the pause that the service has asked for.
    async fn request<T>(
        &self,
        action: &str,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> plugin_api::Result<T> {
        self.bucket.pause(Op::within(REQUEST_TIME_MAX)).await?;
        let Ok(answer) = timeout(REQUEST_TIME_MAX, request).await else {
            let url = self.bucket.url();
            let seconds = REQUEST_TIME_MAX.as_secs();
            let message = format!("cannot {action}: {url} has not answered within {seconds} s");
            return Err(plugin_api::Error::new(ErrorKind::Timeout, message));
        };
        answer.map_err(|error| self.bucket.error(action, error))
    }
}

impl Drop for UploadGuard {
    fn drop(&mut self) {
        // Without a runtime, the process is about to exit.
        if let (Some(mut upload), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            runtime.spawn(async move { drop(timeout(REQUEST_TIME_MAX, upload.abort()).await) });
        }
    }
}

/// Retries an attempt after temporary failures. A timeout is not retried, because it has already
/// taken [`REQUEST_TIME_MAX`].
async fn with_retries<T, F>(attempt: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = plugin_api::Result<T>>,
{
    let mut tried = 0;
    loop {
        tried += 1;
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(it) if it.retryable && it.kind != ErrorKind::Timeout && tried < ATTEMPTS_MAX => {}
            Err(error) => return Err(Error::new(Code::Unavailable, error.message)),
        }
        sleep(PAUSE * tried).await;
    }
}

async fn read_part(file: &mut tokio::fs::File, bytes: u64) -> plugin_api::Result<Bytes> {
    let mut part = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
    file.take(bytes).read_to_end(&mut part).await.map_err(unreadable)?;
    Ok(part.into())
}

fn unreadable(error: io::Error) -> plugin_api::Error {
    let message = format!("cannot read the temporary file of the snapshot: {error}");
    plugin_api::Error::new(ErrorKind::Internal, message)
}
