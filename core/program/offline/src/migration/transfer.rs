//! The two passes of a migration: the first copies the entries, the second compares both storages.

use std::{cmp::Ordering, time::Duration, vec};

use barrier::{CLAIM_KEY, MIGRATION_MARKER};
use bytes::Bytes;
use plugin_api::{Capabilities, Write};
use server::error::{Error, Result};
use storage::Foreign;
use tokio::time::Instant;

use super::{
    Reporter,
    destination::{Destination, Marker},
    quote_key,
    source::{self, Chunk, Chunks, Source},
};

/// Time between two writes of the marker, and between two looks for a server on the source. Google
/// Cloud Storage accepts one write of an object each second.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of entries that the log names as too large.
const NAMED_MAX: u64 = 100;
/// Number of compared entries between two reports of the progress.
const REPORT_ENTRIES: u64 = 256;

/// Copies and verifies all entries, and returns their number. The destination keeps its marker.
pub(super) async fn run(
    source: &Source,
    destination: &mut Destination,
    start: Option<&str>,
    reporter: &Reporter<'_>,
) -> Result<u64> {
    destination.begin(source).await?;
    copy(source, destination, start, reporter).await?;
    let entries = verify(source, destination, reporter).await?;
    source.check_unchanged().await?;
    Ok(entries)
}

/// Copies the entries after the last saved key, or from `start`.
pub(super) async fn copy(
    source: &Source,
    destination: &mut Destination,
    start: Option<&str>,
    reporter: &Reporter<'_>,
) -> Result {
    let in_source = source.foreign().await?;
    let in_destination = destination.foreign().await?;
    for warning in
        [in_source.warnings("the source"), in_destination.warnings("the destination")].concat()
    {
        tracing::warn!("{warning}");
    }

    let after = start.unwrap_or(&destination.marker.after).to_owned();
    reporter.step(&match start {
        Some(_) => format!("copying the entries from {}", quote_key(&after)),
        None if after.is_empty() => "copying the entries".to_owned(),
        None => format!("continuing an earlier copy after {}", quote_key(&after)),
    });

    let mut chunks = source.chunks(&after);
    let mut chunk = chunks.next().await?;
    // The scan skips the entries of other clusters and programs, which `in_source` describes. The
    // entry that `-start` names is read separately, so it needs the same test.
    if let Some(first) = first_entry(source, start).await?
        && !in_source.has(&first.0, &first.1)
    {
        chunk.insert(0, first);
    }

    let mut entries = 0;
    let mut bytes = 0;
    let mut saved: Option<Instant> = None;
    while let Some((last, _)) = chunk.last() {
        refuse_own_copy(&chunk, source)?;
        refuse_keys_of_other_cluster(&chunk, &in_destination)?;
        check_sizes(&chunk, &mut chunks, &destination.capabilities(), reporter).await?;

        let writes = chunk.iter().map(|(key, value)| Write::Put(key.clone(), value.clone()));
        destination.write(writes.collect()).await?;
        destination.marker.after.clone_from(last);
        if saved.is_none_or(|saved| saved.elapsed() >= CHECKPOINT_INTERVAL) {
            source.check_unchanged().await?;
            destination.save_marker().await?;
            saved = Some(Instant::now());
        }

        for (key, value) in &chunk {
            tracing::debug!("copied {key:?}");
            entries += 1;
            bytes += value.len();
        }
        reporter.progress(&format!("copied {entries} entries ({} MiB)", bytes >> 20));
        chunk = chunks.next().await?;
    }
    destination.save_marker().await
}

/// Returns the entry that `-start` names, because a scan begins after it.
async fn first_entry(source: &Source, start: Option<&str>) -> Result<Option<(String, Bytes)>> {
    let is_copied =
        |key: &&str| plugin_api::key::check_key(key).is_ok() && !source::is_left_out(key);
    let Some(key) = start.filter(is_copied) else { return Ok(None) };
    Ok(source.get(key).await?.map(|value| (key.to_owned(), value)))
}

/// Fails if the source contains the marker of this migration. The destination is then inside the
/// source, and the copy would never end.
fn refuse_own_copy(chunk: &Chunk, source: &Source) -> Result {
    let is_own = |(key, value): &(String, Bytes)| {
        key.ends_with(MIGRATION_MARKER)
            && serde_json::from_slice::<Marker>(value)
                .is_ok_and(|it| it.source == source.fingerprint)
    };
    if !chunk.iter().any(is_own) {
        return Ok(());
    }
    Err(Error::new(
        "the path of the destination is inside the source; delete the incomplete copy with -reset, \
         and then set a separate path",
    ))
}

/// Fails if a key of `chunk` is in the folder of another cluster in the destination. Such a folder
/// is outside the server's own top-level folders, so only `sys/raw` can have written the key.
fn refuse_keys_of_other_cluster(chunk: &Chunk, foreign: &Foreign) -> Result {
    let Some((key, _)) = chunk.iter().find(|(key, _)| foreign.has_cluster_at(key)) else {
        return Ok(());
    };
    Err(Error::new(format!(
        "another cluster in the destination has the path of {}; delete the incomplete copy with \
         -reset, and then set a separate path",
        quote_key(key)
    )))
}

/// Fails if the destination cannot hold an entry of `chunk`. It then reads the `rest` of the
/// source, so that the operator learns of all such entries at once.
async fn check_sizes(
    chunk: &Chunk,
    rest: &mut Chunks,
    limits: &Capabilities,
    reporter: &Reporter<'_>,
) -> Result {
    let Some(first) = chunk.iter().find_map(|entry| size_problem(entry, limits)) else {
        return Ok(());
    };

    reporter.step("an entry is too large for the destination; looking for further ones");
    let mut count = 0;
    let mut chunk = chunk.clone();
    while !chunk.is_empty() {
        for problem in chunk.iter().filter_map(|entry| size_problem(entry, limits)) {
            count += 1;
            if count <= NAMED_MAX {
                tracing::error!("{problem}");
            }
        }
        chunk = rest.next().await?;
    }
    Err(Error::new(format!(
        "the destination cannot hold {count} of the entries: {first}; raise its limit and run the \
         command again, or remove such entries through a server on the source and begin with -reset"
    )))
}

fn size_problem((key, value): &(String, Bytes), limits: &Capabilities) -> Option<String> {
    let value_max = limits.max_value_bytes.min(limits.max_batch_bytes.saturating_sub(key.len()));
    let (part, size, limit) = if key.len() > limits.max_key_bytes {
        ("key", key.len(), limits.max_key_bytes)
    } else if value.len() > value_max {
        ("value of", value.len(), value_max)
    } else {
        return None;
    };
    Some(format!("the {part} {} has {size} bytes, and the limit is {limit}", quote_key(key)))
}

/// Reads both storages again and compares every key and value. Returns the number of entries.
pub(super) async fn verify(
    source: &Source,
    destination: &mut Destination,
    reporter: &Reporter<'_>,
) -> Result<u64> {
    reporter.step("comparing the copy with the source");
    let mut originals = Entries::new(source.chunks(""));
    let mut copies = Entries::new(destination.chunks());
    let moved_claim = source.moved_claim().await?;

    let mut entries = 0;
    let mut last_equal = String::new();
    let mut checked = Instant::now();
    let difference = loop {
        let copy = copies.next().await?;
        // A closed source has its claim under another key.
        if let Some((key, value)) = &copy
            && key == CLAIM_KEY
            && Some(value) == moved_claim.as_ref()
        {
            entries += 1;
            continue;
        }

        match (originals.next().await?, copy) {
            (None, None) => return Ok(entries),
            (Some(original), Some(copy)) if original == copy => last_equal = original.0,
            (Some((original, _)), Some((copy, _))) => break Difference::between(original, copy),
            (Some((original, _)), None) => break Difference::Missing(original),
            (None, Some((copy, _))) => break Difference::Extra(copy),
        }

        tracing::debug!("verified {last_equal:?}");
        entries += 1;
        if entries.is_multiple_of(REPORT_ENTRIES) {
            reporter.progress(&format!("verified {entries} entries"));
        }
        if checked.elapsed() >= CHECKPOINT_INTERVAL {
            source.check_unchanged().await?;
            checked = Instant::now();
        }
    };

    // A server on the source is the likely cause, and needs another remedy.
    source.check_unchanged().await?;
    // The next run copies again from the first difference on.
    destination.marker.after = last_equal;
    destination.save_marker().await?;
    Err(difference_error(&difference, destination.marker.import))
}

/// The first difference between the source and its copy, with the key of the entry.
enum Difference {
    /// Only the source has the entry.
    Missing(String),
    OtherValue(String),
    /// Only the destination has the entry.
    Extra(String),
}

impl Difference {
    /// Classifies two unequal entries. Both scans are sorted, so the other storage lacks the smaller key.
    fn between(original_key: String, copy_key: String) -> Self {
        match original_key.cmp(&copy_key) {
            Ordering::Less => Self::Missing(original_key),
            Ordering::Equal => Self::OtherValue(original_key),
            Ordering::Greater => Self::Extra(copy_key),
        }
    }
}

fn difference_error(difference: &Difference, is_import: bool) -> Error {
    let (key, problem) = match difference {
        Difference::Missing(key) => (key, "is missing in the destination"),
        Difference::OtherValue(key) => (key, "has another value in the destination"),
        Difference::Extra(key) => (key, "is not in the source"),
    };
    let remedy = match difference {
        _ if is_import => "run the command again",
        Difference::Extra(_) => "delete the copy with -reset, and start over",
        Difference::Missing(_) | Difference::OtherValue(_) => {
            "run the command again without -start, to copy from there"
        }
    };

    Error::new(format!(
        "the copy differs from the source: {} {problem}; make sure that no other process writes to \
         either storage, and {remedy}",
        quote_key(key)
    ))
}

/// The entries of [`Chunks`], one by one.
struct Entries {
    chunks: Chunks,
    current: vec::IntoIter<(String, Bytes)>,
}

impl Entries {
    fn new(chunks: Chunks) -> Self {
        Self { chunks, current: Chunk::new().into_iter() }
    }

    /// Returns the next entry. No call may follow the result `None`.
    async fn next(&mut self) -> Result<Option<(String, Bytes)>> {
        if self.current.len() == 0 {
            self.current = self.chunks.next().await?.into_iter();
        }
        Ok(self.current.next())
    }
}
