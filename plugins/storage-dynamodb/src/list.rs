//! Lists a folder with queries, and corrects the result with the [commit log](crate::log).
//!
//! A *name* is the first segment of a key below the folder: `a` for the key `a`, and `b/` for the
//! key `b/c`. If a query ends inside a subfolder, the next one begins after that subfolder. So the
//! cost of a listing does not depend on the size of the subfolders.
//!
//! Commits can change keys while the queries run. The listing therefore replays those commits on
//! the keys that it has read. If they have deleted too many of these keys, it starts again and
//! reads more.

use std::collections::BTreeSet;

use plugin_api::{Op, Page, Result};
use serde_json::{Value, json};

use crate::{
    client::Client,
    layout::{ENTRIES, Item, KEY_BYTES_MAX, merged},
    log::{self, ChangedKeys},
    pauses::Pauses,
};

/// Number of names in a page if the caller sets no limit.
const DEFAULT_LIMIT: usize = 1_000;
/// Minimum number of items of a query, which applies among large subfolders. It is small, because
/// DynamoDB charges for each item with its value.
const QUERY_ITEMS_MIN: usize = 32;
const QUERY_ITEMS_MAX: usize = 1_000;
/// Number of items that a query requests for each name that the last query has found.
const ITEMS_PER_NAME: usize = 16;
/// Number of queries after which a page ends, so that the log still has all commits since its start.
const QUERIES_MAX: usize = 64;

/// One attempt to list a page.
struct Listing<'a> {
    prefix: &'a str,
    after: &'a str,
    limit: usize,
    /// Number of additional names that the attempt reads beyond the limit, because concurrent
    /// commits may delete some. For the same reason, it reads this many keys of a subfolder before
    /// it skips the rest.
    margin: usize,
    /// Keys that the queries have returned, without the prefix.
    keys: BTreeSet<String>,
    /// Subfolders whose remaining keys the queries have not read.
    skipped_subfolders: Vec<String>,
    /// Last name that the queries have reached, unless they have reached the end of the folder.
    last_reached_name: Option<String>,
}

/// The position that the queries of one attempt have reached.
#[derive(Default)]
struct Progress {
    last_name: String,
    /// Number of keys that the queries have returned for `last_name`.
    keys_of_last_name: usize,
    /// Number of different names so far.
    names: usize,
}

/// Returns a page of the names in a folder, as they were at one instant.
pub(crate) async fn list(
    client: &Client,
    op: Op,
    prefix: &str,
    after: &str,
    limit: usize,
) -> Result<Page> {
    if prefix.len() >= KEY_BYTES_MAX {
        return Ok(Page::default());
    }

    let limit = if limit == 0 { DEFAULT_LIMIT } else { limit };
    let mut pauses = Pauses::new();
    let mut margin = 1;

    loop {
        let mut listing = Listing::new(prefix, after, limit, margin);

        // The head comes first, so that the log covers all commits during the queries.
        let start = log::head(client, op).await?;
        listing.read(client, op).await?;

        if let Some(changes) = log::changes_since(client, op, start).await? {
            match listing.into_page(changes) {
                Some(page) => return Ok(page),
                // Concurrent commits have deleted too many keys, so the next attempt reads more.
                None => margin = margin.saturating_mul(QUERY_ITEMS_MIN),
            }
        }

        pauses.wait(op).await?;
    }
}

impl<'a> Listing<'a> {
    fn new(prefix: &'a str, after: &'a str, limit: usize, margin: usize) -> Self {
        Self {
            prefix,
            after,
            limit,
            margin,
            keys: BTreeSet::new(),
            skipped_subfolders: Vec::new(),
            last_reached_name: None,
        }
    }

    /// Sends queries until they have returned enough names.
    async fn read(&mut self, client: &Client, op: Op) -> Result<()> {
        let wanted = self.limit.saturating_add(self.margin);
        let mut from = self.first_key(self.after);
        let mut start = None;
        let mut items = wanted.saturating_add(1).min(QUERY_ITEMS_MIN);
        let mut progress = Progress::default();

        for queries in 1.. {
            let page = client.page(op, "Query", self.query(&from, items), start).await?;
            let names_before = progress.names;
            self.add_keys(&page.items, &mut progress)?;

            start = page.next;
            if start.is_none() {
                break;
            }

            let names = progress.names;
            items = self.next_query_items(names - names_before, wanted.saturating_sub(names));

            // The rest of a subfolder is skipped only after `margin` of its keys.
            let is_in_subfolder = progress.last_name.ends_with('/');
            if is_in_subfolder && progress.keys_of_last_name < self.margin {
                continue;
            }
            if is_in_subfolder && self.skipped_subfolders.last() != Some(&progress.last_name) {
                from = self.first_key(&progress.last_name);
                start = None;
                self.skipped_subfolders.push(progress.last_name.clone());
            }

            if names >= wanted || (names >= self.margin && queries >= QUERIES_MAX) {
                self.last_reached_name = Some(progress.last_name);
                break;
            }
        }
        Ok(())
    }

    /// Adds the keys that a query has returned, and counts their names.
    fn add_keys(&mut self, items: &[Item], progress: &mut Progress) -> Result<()> {
        for item in items {
            let Some(key) = self.relative(item.text("Key")?) else { continue };

            if name_of(key) != progress.last_name {
                progress.last_name = name_of(key).to_owned();
                progress.keys_of_last_name = 0;
                progress.names += 1;
            }

            progress.keys_of_last_name += 1;
            self.keys.insert(key.to_owned());
        }
        Ok(())
    }

    /// Returns the number of items for the next query. A query that has found many `new_names` is
    /// followed by a larger one, as far as the `missing_names` need it.
    fn next_query_items(&self, new_names: usize, missing_names: usize) -> usize {
        let promising = new_names.saturating_mul(ITEMS_PER_NAME).max(self.margin);
        let needed = missing_names.saturating_mul(ITEMS_PER_NAME);
        promising.min(needed).clamp(QUERY_ITEMS_MIN, QUERY_ITEMS_MAX)
    }

    /// Replays the changes, and returns the page. Returns `None` if they have deleted too many of
    /// the keys that were read.
    fn into_page(mut self, changes: ChangedKeys) -> Option<Page> {
        self.replay(changes);

        let names: BTreeSet<&str> = self.keys.iter().map(|key| name_of(key)).collect();
        let more = self.last_reached_name.is_some() || names.len() > self.limit;

        // A skipped subfolder whose known keys are all deleted may still have other keys.
        let has_all_skipped =
            self.skipped_subfolders.iter().all(|name| names.contains(name.as_str()));
        // An empty page has no name after which the caller could continue.
        let can_continue = !(more && names.is_empty());

        let keys = names.into_iter().take(self.limit).map(str::to_owned).collect();
        (has_all_skipped && can_continue).then_some(Page { keys, more })
    }

    /// Applies the changes to the keys. Ignores a new key after `last_reached_name`, because the
    /// page would lack the unread names before it.
    fn replay(&mut self, changes: ChangedKeys) {
        for (key, exists) in changes {
            let Some(key) = self.relative(&key) else { continue };

            if !exists {
                self.keys.remove(key);
            } else if self.last_reached_name.as_deref().is_none_or(|last| name_of(key) <= last) {
                self.keys.insert(key.to_owned());
            }
        }
    }

    /// Returns a key without the prefix, if its name may be in the page.
    fn relative<'k>(&self, key: &'k str) -> Option<&'k str> {
        key.strip_prefix(self.prefix).filter(|rest| name_of(rest) > self.after)
    }

    /// Returns a sort key at which a query finds all names after `after`. `0` follows `/` in ASCII.
    fn first_key(&self, after: &str) -> String {
        let mut key = match after.split_once('/') {
            Some((subfolder, _)) => format!("{}{subfolder}0", self.prefix),
            None => format!("{}{after}", self.prefix),
        };
        key.truncate(key.floor_char_boundary(KEY_BYTES_MAX));
        key
    }

    /// Returns the query for the keys of the folder from the sort key `from` on.
    fn query(&self, from: &str, items: usize) -> Value {
        let (range, bounds) = match self.prefix.strip_suffix('/') {
            Some(folder) => (
                " AND #key BETWEEN :from AND :to",
                json!({":from": {"S": from}, ":to": {"S": format!("{folder}0")}}),
            ),
            // A sort key must not be empty.
            None if from.is_empty() => ("", Value::Null),
            None => (" AND #key >= :from", json!({":from": {"S": from}})),
        };

        json!({
            "KeyConditionExpression": format!("#path = :path{range}"),
            "ProjectionExpression": "#key",
            "ExpressionAttributeNames": {"#path": "Path", "#key": "Key"},
            "ExpressionAttributeValues": merged(json!({":path": {"S": ENTRIES}}), bounds),
            "Limit": items,
        })
    }
}

/// Returns the first segment of a key, with the slash that follows it.
fn name_of(key: &str) -> &str {
    key.split_inclusive('/').next().unwrap_or_default()
}
