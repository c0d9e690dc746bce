//! Writes entries into a staging mount, in commits that each storage backend accepts.
//!
//! A *staging mount* is a stored mount that no request reaches. It collects the data from the
//! snapshot until one commit decides the recovery (see `mount::staging`).

use std::sync::Arc;

use barrier::Transaction;
use bytes::Bytes;
use logical::{Code, Error, Result, View};
use mount::{MountClass, MountRecord, NamespaceView, mount::data_prefix, staging};

use super::{Locality, Recovery};
use crate::RecoveryHost;

/// Maximum size of the entries in one commit, in bytes. A larger entry gets a commit of its own.
const BATCH_BYTES_MAX: usize = 128 << 10;

/// A staging mount. Its tasks wait until this value is dropped. In a dry run, it writes nothing.
pub(super) struct Stage {
    pub(super) host: Arc<dyn RecoveryHost>,
    pub(super) uuid: String,
    /// Folder of the data within the namespace.
    pub(super) prefix: String,
    namespace_prefix: String,
    /// The writes of the next commit. `None` in a dry run.
    batch: Option<Transaction>,
    writes: usize,
    bytes: usize,
    /// Whether the record of the staging mount is committed. This commit raises the data format, so
    /// it is delayed until there is an entry to store.
    is_stored: bool,
}

impl Stage {
    /// Creates a staging mount for data of the mount `target`.
    pub(super) fn create(recovery: &Recovery<'_>, target: &MountRecord) -> Result<Self> {
        let host = recovery.host(Locality::of(target))?;
        let record = target.staging();
        let stage = Self {
            batch: (!recovery.input.dry_run).then(|| host.begin()),
            host,
            uuid: record.uuid.clone(),
            prefix: data_prefix(MountClass::Secret, &record.uuid),
            namespace_prefix: recovery.sys.namespace.storage_prefix(),
            writes: 0,
            bytes: 0,
            is_stored: false,
        };

        stage.host.pause_tasks(&stage.prefix, true);
        if let Some(batch) = &stage.batch {
            staging::create(&stage.view(batch), &record)?;
        }
        Ok(stage)
    }

    /// Returns the view of the namespace in a transaction.
    pub(super) fn view<'t>(&self, transaction: &'t Transaction) -> NamespaceView<'t> {
        NamespaceView::new(transaction, self.namespace_prefix.clone())
    }

    /// Adds an entry. `area` precedes the prefix of the mount, and is empty for its shared data.
    pub(super) async fn put(&mut self, area: &str, key: &str, value: Bytes) -> Result<()> {
        let key = format!("{}{area}{}{key}", self.namespace_prefix, self.prefix);
        let bytes = key.len() + value.len();
        if !self.is_stored || self.lacks_room_for(bytes) {
            self.flush().await?;
        }

        if let Some(batch) = &self.batch {
            batch.put(&key, value);
            self.writes += 1;
            self.bytes += bytes;
        }
        Ok(())
    }

    /// Reports whether the next commit is too full for an entry of this size.
    fn lacks_room_for(&self, bytes: usize) -> bool {
        let Some(batch) = &self.batch else { return false };
        self.writes >= self.view(batch).writes_max()
            || self.bytes + bytes > BATCH_BYTES_MAX
            || bytes > batch.value_room()
    }

    /// Reports whether the shared data has an entry.
    pub(super) async fn has(&self, key: &str) -> Result<bool> {
        let Some(batch) = &self.batch else { return Ok(false) };
        Ok(self.view(batch).peek(&format!("{}{key}", self.prefix)).await?.is_some())
    }

    /// Commits the entries that were added.
    pub(super) async fn flush(&mut self) -> Result<()> {
        let Some(batch) = &mut self.batch else { return Ok(()) };
        let batch = std::mem::replace(batch, self.host.begin());
        self.writes = 0;
        self.bytes = 0;
        self.is_stored = true;

        let text = "nothing was recovered";
        self.host.commit(batch, None).await.map_err(|error| match error.code {
            // An unconfirmed commit affects only staged data, so the client can safely retry. A
            // conflict must not rerun the handler, because the snapshot is still being read.
            Code::Unconfirmed | Code::Conflict => {
                Error::unavailable(format!("{text}; retry the request"), error.with_cause())
            }
            _ => Error { public: format!("{text}: {error}").into(), ..error },
        })
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        self.host.pause_tasks(&self.prefix, false);
    }
}
