//! Read-only access to a table that Vault has written, for an import.
//!
//! Vault stores the entry `a/b/c` with the partition key `a/b` and the sort key `c`. It adds an
//! item for each folder, whose sort key ends in `/`.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use plugin_api::{EnvironmentLookup, Op, Result, Settings};
use serde_json::{Value, json};

use crate::{
    client::Client,
    config::Config,
    failure::Cause,
    layout::{ENTRIES, Item, primary_key},
};

/// Partition key of Vault's entries that are in no folder.
const TOP: &str = " ";

/// A client that only reads.
pub struct Reader(Client);

/// The place at which a scan continues.
#[derive(Clone)]
pub struct Position(Value);

/// A part of the entries of a table, in no particular order.
pub struct ScannedPage {
    /// Keys and values.
    pub entries: Vec<(String, Vec<u8>)>,
    /// Start of the next page. `None` after the last page.
    pub next: Option<Position>,
}

impl Reader {
    /// Creates a client from the settings of a storage. Sends no request.
    pub async fn new(settings: Settings, environment: EnvironmentLookup) -> Result<Self> {
        let config = Config::new(settings, &environment).await?;
        Ok(Self(Client::new(Arc::new(config), 1)))
    }

    /// Reports whether a Vault holds its HA lock, by the clock of this machine.
    pub async fn is_locked(&self, op: Op) -> Result<bool> {
        let request = json!({"Key": primary_key("core", "_lock"), "ConsistentRead": true});
        let mut response = match self.0.call(op, "GetItem", self.0.in_table(request)).await {
            // The table of an `ha_storage` may be deleted already.
            Err(failure) if failure.cause == Cause::MissingTable => {
                let error = failure.error;
                tracing::warn!(%error, "cannot check the HA lock; make sure that Vault is stopped");
                return Ok(false);
            }
            response => response?,
        };

        let Some(lock) = Item::take(&mut response, "Item") else { return Ok(false) };
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok(Duration::from_nanos(lock.number("Expires")?) > now)
    }

    /// Returns the entries in the next megabyte of the table. `start` is `None` for the first page.
    pub async fn scan(&self, op: Op, start: Option<Position>) -> Result<ScannedPage> {
        let page = self.0.page(op, "Scan", json!({}), start.map(|it| it.0)).await?;
        let entries = page.items.iter().filter_map(|item| entry(item).transpose());
        Ok(ScannedPage { entries: entries.collect::<Result<_>>()?, next: page.next.map(Position) })
    }
}

/// Returns the key and the value of an item, unless it is a folder or a lock.
fn entry(item: &Item) -> Result<Option<(String, Vec<u8>)>> {
    let key = match (item.text("Path")?, item.text("Key")?) {
        (_, name) if name.ends_with('/') || item.has("Expires") => return Ok(None),
        // Entries of this server keep their keys, by which the import recognizes this server's
        // data.
        (TOP | ENTRIES, name) => name.to_owned(),
        (folder, name) => format!("{folder}/{name}"),
    };

    // Vault stores an empty value as null.
    Ok(Some((key, item.bytes("Value").unwrap_or_default())))
}
