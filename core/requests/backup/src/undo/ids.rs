//! Recognizes the undo of a restore that has brought in another cluster's data.
//!
//! After such a restore, the safety snapshot looks foreign too. So the present data first gets a
//! random ID, which the safety snapshot then contains. The restored data lists that ID.
//!
//! Neither entry is encrypted, because the two sets of data may have different keys. Older releases
//! neither replicate nor verify a key that begins with `core/restore`.

use activation::{
    Active,
    storage_calls::{op, storage_error},
};
use bytes::Bytes;
use logical::Result;
use plugin_api::{ErrorKind, Write};

use super::has_user_data;
use crate::{Archives, copy::Edits};

/// Storage key of the ID of the data that a restore is about to replace.
pub(crate) const UNDO_ID: &str = "core/restore-undo-id";
/// Storage key of the IDs of the data that earlier restores have replaced, one per line.
const REPLACED_IDS: &str = "core/restore-replaced-ids";
/// Maximum number of listed IDs. A folder keeps about as many safety snapshots.
const IDS_MAX: usize = 20;

/// The IDs of the data that restores have replaced in this storage, the newest first.
pub(crate) struct ReplacedIds(Vec<String>);

impl Archives {
    /// Reads the IDs of the replaced data. A corrupt list counts as empty.
    pub(crate) async fn replaced_ids(&self) -> Result<ReplacedIds> {
        let value = match self.storage.get(op(), REPLACED_IDS).await {
            Ok(entry) => entry.map(|entry| entry.value).unwrap_or_default(),
            Err(error) if error.kind == ErrorKind::Corrupt => Bytes::new(),
            Err(error) => return Err(storage_error(error)),
        };

        let text = String::from_utf8_lossy(&value);
        Ok(ReplacedIds(text.lines().take(IDS_MAX).map(str::to_owned).collect()))
    }
}

impl ReplacedIds {
    /// Reports whether the list has this value of [`UNDO_ID`].
    pub(crate) fn contains(&self, id: &[u8]) -> bool {
        self.0.iter().any(|listed| listed.as_bytes() == id)
    }

    /// Stores a new ID in the present data, and adds it to the list. Does nothing if the restore
    /// saves no safety snapshot.
    pub(crate) async fn add_present(&mut self, active: &Active) -> Result<()> {
        if !has_user_data(active).await {
            return Ok(());
        }

        let id = crypto::random::uuid();
        let transaction = active.begin();
        transaction.overwrite_plain(Write::Put(UNDO_ID.to_owned(), id.clone().into()));
        transaction.allow_reserve();
        active.commit(transaction).await?;

        self.0.insert(0, id);
        self.0.truncate(IDS_MAX);
        Ok(())
    }

    /// Returns the edits that replace the IDs in an archive by this list.
    pub(crate) fn into_edits(self) -> Edits {
        let list = if self.0.is_empty() { None } else { Some(Bytes::from(self.0.join("\n"))) };
        let mut edits = Edits::default();
        edits.entries.insert(REPLACED_IDS.to_owned(), list);
        edits.entries.insert(UNDO_ID.to_owned(), None);
        edits
    }
}
