//! Reads the buckets of the identity store. Each of 256 entries holds the records of many items.

use bytes::Bytes;
use logical::View;
use prost::Message;

use crate::{
    Error, Result, old::decompress, part::Part, protobuf::decode, report::ItemKind, target::Target,
};

/// The report's note about an unreadable bucket. The old server cannot start with such a bucket
/// either, so the import is the only way to save the other data.
const LOST_RESTRICTIONS: &str = "An unreadable bucket holds unknown entities, aliases or groups. \
     Without it, disabled users may log in again, and policies that deny may no longer apply.";

#[derive(Message)]
struct Bucket {
    #[prost(message, repeated, tag = "2")]
    items: Vec<Item>,
    /// Another layout of the items, which no known version writes.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    item_map: Vec<Bytes>,
}

#[derive(Message)]
struct Item {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, optional, tag = "2")]
    message: Option<Any>,
}

/// A `google.protobuf.Any`. The folder of the bucket implies the type.
#[derive(Message)]
struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// Calls `convert` with the ID and the record of each item in a folder of buckets. If a bucket or a
/// record has an unknown format, the problem has the storage key of the bucket as its path.
pub(super) async fn each(
    part: &Part<'_>,
    folder: &str,
    convert: impl AsyncFn(&str, Bytes) -> Result,
) -> Result {
    part.covered(&[folder]);
    if part.has_damaged(folder) {
        part.note(LOST_RESTRICTIONS);
    }

    for name in part.names(folder) {
        let key = format!("{folder}{}", name?);
        match convert_bucket(part, &key, &convert).await {
            Err(error @ Error::Item(_)) => {
                part.note(LOST_RESTRICTIONS);
                part.refuse_item(&key, ItemKind::IdentityBucket, error).await?;
            }
            other => other?,
        }
    }
    Ok(())
}

/// Calls `convert` for each item of the bucket at `key`.
async fn convert_bucket(
    part: &Part<'_>,
    key: &str,
    convert: &impl AsyncFn(&str, Bytes) -> Result,
) -> Result {
    let bucket: Bucket = decode(decompress(part.get(key)?.unwrap_or_default())?)?;
    if !bucket.item_map.is_empty() {
        return Err(Error::item("the bucket has an unknown format"));
    }

    for item in bucket.items {
        convert(&item.id, item.message.unwrap_or_default().value).await?;
    }
    Ok(())
}

/// Reads from the items that have moved so far. Writes nothing, and adds no line to the report.
pub(super) async fn read_moved<T>(
    part: &Part<'_>,
    read: impl AsyncFnOnce(&dyn View) -> logical::Result<T>,
) -> Result<T> {
    let transaction = part.run.new.begin().without_read_checks();
    Target::within(part, &transaction, async |target| Ok(read(target.view).await?)).await
}
