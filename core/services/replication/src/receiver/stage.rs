//! The stage: a change set that is too large for one commit, stored in numbered parts.
//!
//! A part has a version byte, a flag and a piece of encoded changes. The flag is set if the next
//! part continues these changes, so a value may be longer than a part.
//!
//! One commit stores a [`Mark`], which says that the stage is complete and names the next part to
//! apply. After a crash, applying the same parts again in order leads to the same data. So the mark
//! only needs to advance before parts are deleted.

use std::ops::Range;

use barrier::CommitLimits;
use bytes::{Buf, Bytes};
use plugin_api::ErrorKind;

use super::replica::Replica;
use crate::{
    Change, Error, Kind, Result,
    state::{self, Mark, State, VERSION, folder},
};

/// Maximum size of a part. The DR secondary of a performance secondary gets the parts as entries,
/// so they must fit into any storage.
const PART_BYTES_MAX: usize = 128 << 10;
/// Bytes that a commit reserves for the key and the header of a part.
const PART_OVERHEAD: usize = 128;
/// Size of the changes that are held in memory between reading and writing, in bytes.
pub(super) const GROUP_BYTES: usize = 2 << 20;
/// Number of parts that are listed and deleted at a time.
const LISTED_MAX: usize = 1_024;

/// The changes that one call of [`append`] has stored.
struct Group {
    changes: Vec<Change>,
    /// Number of the first part after the group.
    end: u64,
}

/// Stores changes as parts, of which the first gets the number `next`. Returns the next free number.
pub(super) async fn append(replica: &Replica, next: u64, changes: &[Change]) -> Result<u64> {
    debug_assert!(replica.state.mark.is_none(), "a marked stage gets no further parts");

    let mut encoded = Vec::with_capacity(changes.iter().map(Change::bytes).sum());
    changes.iter().for_each(|change| change.encode(&mut encoded));

    let room = part_room(replica.limits);
    let end = next + encoded.len().div_ceil(room) as u64;
    let parts = (next..end).zip(encoded.chunks(room)).map(|(number, piece)| {
        let continues = number + 1 < end;
        let header = [VERSION, u8::from(continues)];
        Change { key: key(replica, number), value: Some([&header, piece].concat().into()) }
    });

    replica.write(parts.collect()).await?;
    Ok(end)
}

/// Returns the number of bytes of encoded changes that one part can hold.
fn part_room(limits: CommitLimits) -> usize {
    let value_bytes =
        limits.bytes.saturating_sub(CommitLimits::WRITE_OVERHEAD).min(limits.value_bytes);
    value_bytes.saturating_sub(PART_OVERHEAD).clamp(1, PART_BYTES_MAX)
}

/// Checks that the storage has all parts, before they are marked. A database that fails over to a
/// lagging replica can lose some.
pub(super) async fn verify(replica: &Replica, parts: u64) -> Result<()> {
    if count_parts(replica).await? >= parts {
        return Ok(());
    }

    let problem = "the storage has lost writes that it had confirmed";
    let cause = plugin_api::Error::new(ErrorKind::Unavailable, problem);
    Err(barrier::Error::Storage(cause).into())
}

async fn count_parts(replica: &Replica) -> Result<u64> {
    let folder = parts_folder(replica);
    let mut after = String::new();
    let mut count = 0;

    loop {
        let mut page = replica.target.barrier().list(&folder, &after, LISTED_MAX).await?;
        count += page.keys.len() as u64;
        match page.keys.pop() {
            Some(last) if page.more => after = last,
            Some(_) | None => return Ok(count),
        }
    }
}

/// Applies the marked stage and removes the mark. The caller has paused the target.
pub(super) async fn apply(replica: &mut Replica) -> Result<()> {
    let Some(Mark { mut next, parts }) = replica.state.mark else { return Ok(()) };
    // The target of a performance secondary must see the whole set first (`Target::prepare`).
    if replica.kind == Kind::Performance {
        prepare(replica, next..parts).await?;
    }

    while replica.state.mark.is_some() {
        let Group { changes, end } = read_group(replica, next).await?;
        replica.apply_in_pieces(changes).await?;

        let mark = (end < parts).then_some(Mark { next: end, parts });
        replica.store(State { mark, ..replica.state.clone() }).await?;
        if mark.is_none() {
            replica.target.resume().await;
        }

        // The space of these parts is then free for the next changes.
        delete(replica, next..end).await?;
        next = end;
    }

    Ok(())
}

/// Shows the target all changes in these parts, before the first of them is applied.
async fn prepare(replica: &Replica, parts: Range<u64>) -> Result<()> {
    let mut next = parts.start;
    while next < parts.end {
        let group = read_group(replica, next).await?;
        replica.prepare(&group.changes).await?;
        next = group.end;
    }

    Ok(())
}

/// Deletes all parts. The stage must not be marked.
pub(super) async fn discard(replica: &Replica) -> Result<()> {
    debug_assert!(replica.state.mark.is_none(), "a marked stage is never discarded");

    let folder = parts_folder(replica);
    loop {
        let page = replica.target.barrier().list(&folder, "", LISTED_MAX).await?;
        let names = page.keys.iter().filter(|name| !name.ends_with('/'));
        let deletion = |name| Change { key: format!("{folder}{name}"), value: None };
        let deletions: Vec<Change> = names.map(deletion).collect();
        if deletions.is_empty() {
            return Ok(());
        }

        replica.write(deletions).await?;
    }
}

/// Reads the group that begins with the part `next`.
async fn read_group(replica: &Replica, mut next: u64) -> Result<Group> {
    let mut encoded = Vec::new();
    let last_key = loop {
        let key = key(replica, next);
        let Some(part) = replica.target.barrier().get(&key).await? else {
            return Err(Error::Damaged(key));
        };

        let mut content = state::content(&key, &part)?;
        let Ok(continues) = content.try_get_u8() else { return Err(Error::Damaged(key)) };
        encoded.extend_from_slice(&content);
        next += 1;
        if continues == 0 {
            break key;
        }
    };

    let changes = decode_all(encoded.into()).ok_or(Error::Damaged(last_key))?;
    Ok(Group { changes, end: next })
}

fn decode_all(mut encoded: Bytes) -> Option<Vec<Change>> {
    let mut changes = Vec::new();
    while !encoded.is_empty() {
        changes.push(Change::decode(&mut encoded)?);
    }
    Some(changes)
}

async fn delete(replica: &Replica, parts: Range<u64>) -> Result<()> {
    let deletions = parts.map(|number| Change { key: key(replica, number), value: None });
    replica.write(deletions.collect()).await
}

fn parts_folder(replica: &Replica) -> String {
    format!("{}stage/", folder(replica.kind))
}

fn key(replica: &Replica, number: u64) -> String {
    format!("{}{number:012}", parts_folder(replica))
}
