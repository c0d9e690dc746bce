//! Bounded searches for valid tokens, for the counts in warnings.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use logical::{Result, View, Walk};

use crate::{TokenEntry, Tokens, token::foreign::NAMESPACE_MARK};

/// Number of records that a search reads even from a slow storage backend.
const RECORDS_MIN: usize = 10;
const RECORDS_MAX: usize = 1000;
const TIME_MAX: Duration = Duration::from_millis(200);

/// The valid service tokens among the first keys of an index.
pub(super) struct TokenSample {
    /// The tokens, each with its key relative to the folder of the index.
    pub tokens: Vec<(String, TokenEntry)>,
    /// Whether the search has read the whole folder.
    pub is_complete: bool,
}

impl TokenSample {
    /// Returns the number of tokens, such as `3` or `at least 1000`.
    pub(super) fn count(&self) -> String {
        format!("{}{}", if self.is_complete { "" } else { "at least " }, self.tokens.len())
    }
}

/// Reports whether a search that has read this number of records must stop.
pub(super) fn is_exhausted(records: usize, start: Instant) -> bool {
    records >= RECORDS_MAX || (records >= RECORDS_MIN && start.elapsed() > TIME_MAX)
}

impl Tokens {
    /// Searches a storage folder whose keys end in token IDs. The commit does not check the reads.
    pub(super) async fn sample(
        &self,
        view: &dyn View,
        folder: &str,
        now: Timestamp,
    ) -> Result<TokenSample> {
        let mut walk = Walk::new(view, folder).with_page_size(RECORDS_MAX + 1);
        let mut sample = TokenSample { tokens: Vec::new(), is_complete: true };
        let start = Instant::now();
        let mut records = 0;

        while let Some(key) = walk.next().await? {
            if is_exhausted(records, start) {
                sample.is_complete = false;
                break;
            }
            records += 1;

            let id = key.rsplit('/').next().unwrap_or_default();
            // This entry stands for a lower namespace, in which the token may have further
            // children.
            if id.starts_with(NAMESPACE_MARK) {
                sample.is_complete = false;
                continue;
            }

            let entry = self.entry(view, id, now).await?;
            sample.tokens.extend(entry.map(|entry| (key, entry)));
        }

        Ok(sample)
    }
}
