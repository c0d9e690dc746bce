//! Lists a folder by reading the index in *pieces*: queries for a limited number of rows. After
//! each piece, the listing continues after the last subfolder, so that its cost does not depend on
//! the size of the subfolders.
//!
//! The index has *row keys*. A row key is the storage key, or the start of a very long key followed
//! by its digest (see `sql.rs`).

use std::{collections::BTreeSet, sync::Arc};

use mysql_async::Row;
use plugin_api::{Page, Result};

use crate::{
    batch::end_transaction,
    pool::{Job, Session},
    sql::{
        SHORT_KEY_BYTES_MAX, TRANSACTION_IDLE_TIME, USUAL_IDLE_TIME, damaged, indexed_part,
        literal, read_only_guard, take, take_nullable,
    },
};

/// Minimum number of rows of a piece, which applies among large subfolders. Reading that many rows
/// costs about as much as a round trip.
const PIECE_ROWS_MIN: usize = 128;
/// Maximum number of rows of a piece.
const PIECE_ROWS_MAX: usize = 2_048;
/// Number of pieces after which a page ends, even if it is not full.
const PIECES_MAX: usize = 256;

/// The arguments of a listing.
pub(crate) struct Listing {
    pub(crate) table: Arc<str>,
    pub(crate) prefix: String,
    pub(crate) after: String,
    pub(crate) limit: usize,
}

/// The progress of a listing.
struct Scan<'a> {
    listing: &'a Listing,
    /// Row key at which the next piece begins.
    cursor: Vec<u8>,
    /// The first names that were found, at most one more than the limit.
    names: BTreeSet<String>,
    /// Number of rows of the next piece.
    rows: usize,
    /// Number of pieces that were read.
    pieces: usize,
}

impl Job for Listing {
    type Output = Page;

    async fn run(self, session: &mut Session) -> Result<Page> {
        // Most folders need one piece, and so no transaction.
        let mut scan = Scan::new(&self);
        let sql = format!("{}; {}", read_only_guard(USUAL_IDLE_TIME), scan.query());
        if let Some(page) = scan.add(session.request_with_retries(&sql).await?)? {
            return Ok(page);
        }

        // All pieces must come from one snapshot, so the listing starts again.
        let mut scan = Scan::new(&self);
        let begin = read_only_guard(TRANSACTION_IDLE_TIME);
        let mut sql = format!("{begin}; START TRANSACTION READ ONLY; {}", scan.query());
        loop {
            if let Some(page) = scan.add(session.request(&sql).await?)? {
                session.request(&end_transaction("COMMIT")).await?;
                return Ok(page);
            }
            sql = scan.query();
        }
    }
}

impl<'a> Scan<'a> {
    fn new(listing: &'a Listing) -> Self {
        let Listing { prefix, after, .. } = listing;
        // If `after` is in a subfolder, the listing begins behind it. `0` follows `/` in ASCII.
        let first = match after.split_once('/') {
            Some((subfolder, _)) => format!("{prefix}{subfolder}0"),
            None => format!("{prefix}{after}"),
        };
        let cursor = indexed_part(first.as_bytes()).to_vec();
        Self { listing, cursor, names: BTreeSet::new(), rows: PIECE_ROWS_MIN, pieces: 0 }
    }

    /// Returns the query for the next piece.
    fn query(&self) -> String {
        let mut range = format!("vault_key >= {}", literal(&self.cursor));
        if let Some(behind) = successor(indexed_part(self.listing.prefix.as_bytes())) {
            range += &format!(" AND vault_key < {}", literal(behind));
        }
        format!(
            "SELECT vault_key, long_key FROM {} FORCE INDEX (PRIMARY) WHERE {range} \
             ORDER BY vault_key LIMIT {}",
            self.listing.table, self.rows
        )
    }

    /// Adds the rows of a piece. Returns the page if it is complete.
    fn add(&mut self, rows: Vec<Row>) -> Result<Option<Page>> {
        let is_last = rows.len() < self.rows;
        let names_before = self.names.len();
        for row in rows {
            self.add_row(row)?;
        }

        // A piece that finds many new names is followed by a larger one.
        let new_names = self.names.len() - names_before;
        self.rows = (4 * new_names).clamp(PIECE_ROWS_MIN, PIECE_ROWS_MAX);
        self.pieces += 1;

        let limit = self.listing.limit;
        while self.names.len() > limit + 1 {
            self.names.pop_last();
        }

        let count = if is_last { self.names.len() } else { self.count_final_names() };
        let is_complete = is_last || count > limit || (count > 0 && self.pieces >= PIECES_MAX);
        if !is_complete {
            return Ok(None);
        }

        let keys = self.names.iter().take(count.min(limit)).cloned().collect();
        Ok(Some(Page { keys, more: !is_last || count > limit }))
    }

    /// Adds the name of a row, and moves the cursor behind the row or behind its subfolder.
    fn add_row(&mut self, mut row: Row) -> Result<()> {
        let Listing { prefix, after, .. } = self.listing;
        let row_key = take(&mut row, 0)?;
        let key = take_nullable(&mut row, 1).unwrap_or_else(|| row_key.clone());
        let key = String::from_utf8(key).map_err(|_| damaged("a key that is not UTF-8"))?;
        let name = key.strip_prefix(prefix).and_then(|rest| rest.split_inclusive('/').next());

        // A subfolder can be skipped only if its path is short enough to be a row key.
        let subfolder = name
            .filter(|name| name.ends_with('/'))
            .and_then(|name| key.as_bytes().get(..prefix.len() + name.len()))
            .filter(|path| path.len() <= SHORT_KEY_BYTES_MAX);
        self.cursor = subfolder.and_then(successor).unwrap_or_else(|| next_row_key(row_key));

        if let Some(name) = name
            && name > after.as_str()
        {
            self.names.insert(name.to_owned());
        }
        Ok(())
    }

    /// Returns how many of the first names are final. No later piece can add a name before those.
    fn count_final_names(&self) -> usize {
        // Long keys with the same indexed part are in the order of their digests. So a name has its
        // final place only if it is before the indexed part of the cursor.
        let prefix = self.listing.prefix.as_bytes();
        let Some(horizon) = indexed_part(&self.cursor).strip_prefix(prefix) else { return 0 };
        self.names.iter().take_while(|name| name.as_bytes() < horizon).count()
    }
}

/// Returns the first byte string behind all that begin with `start`, or `None` if `start` is empty.
/// UTF-8 never contains the byte 255.
fn successor(start: &[u8]) -> Option<Vec<u8>> {
    let (last, others) = start.split_last()?;
    Some([others, &[last.saturating_add(1)]].concat())
}

/// Returns the first row key that can follow `row_key`. It is never longer than the column.
fn next_row_key(mut row_key: Vec<u8>) -> Vec<u8> {
    if row_key.len() <= SHORT_KEY_BYTES_MAX {
        row_key.push(0);
        return row_key;
    }
    while row_key.last() == Some(&u8::MAX) {
        row_key.pop();
    }
    successor(&row_key).unwrap_or(row_key)
}
