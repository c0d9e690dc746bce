//! Implementation of the `Storage` trait for DynamoDB.

use plugin_api::{
    Capabilities, Check, Entry, Op, Page, Result, Storage, Version, Write, async_trait, key,
};

use crate::{
    client::Client,
    failure::Cause,
    layout::{ENTRIES, Item, KEY_BYTES_MAX, primary_key},
    list::list,
    log,
    pauses::Pauses,
    writer::Writer,
};

/// Maximum number of writes in a batch, and of checks. A transaction has at most 100 items, and
/// the commit log needs two of them.
const BATCH_OPS_MAX: usize = 49;
/// Maximum size of a batch. DynamoDB accepts 4 MB, but a partition takes only 1,000 write units a
/// second, and a transaction needs two units for each KiB.
const BATCH_BYTES_MAX: usize = 448 << 10;
/// Maximum size of a value. An item has at most 400 KiB, with its key and its other attributes.
const VALUE_BYTES_MAX: usize = 392 << 10;

/// Capabilities and limits of the storage `dynamodb`.
pub const CAPABILITIES: Capabilities = Capabilities::basic()
    .with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX)
    .with_checks()
    .with_entry_limits(KEY_BYTES_MAX, VALUE_BYTES_MAX);

/// An open storage in DynamoDB.
pub(crate) struct DynamodbStorage {
    client: Client,
    writer: Writer,
}

impl DynamodbStorage {
    pub(crate) fn new(client: Client) -> Self {
        Self { client, writer: Writer::default() }
    }

    /// Reads the item of an entry. A plain `GetItem` is not enough, because DynamoDB applies a
    /// commit item by item. It could return an old value after another read has seen a part of the
    /// same commit.
    async fn item(&self, op: Op, key: &str) -> Result<Option<Item>> {
        let client = &self.client;
        let mut pauses = Pauses::new();

        loop {
            match client.get_if_idle(op, primary_key(ENTRIES, key)).await {
                Err(failure) if failure.cause == Cause::Conflict => {}
                idle => return Ok(idle?),
            }

            // A transaction includes the item. Waiting could take long, because an entry that each
            // commit checks is rarely idle. So a plain read is used, if the commit log shows that
            // no commit has changed the entry meanwhile.
            let start = log::head(client, op).await?;
            let item = client.get(op, primary_key(ENTRIES, key)).await?;
            let changes = log::changes_since(client, op, start).await?;
            if changes.is_some_and(|changes| !changes.contains_key(key)) {
                return Ok(item);
            }

            pauses.wait(op).await?;
        }
    }
}

#[async_trait]
impl Storage for DynamodbStorage {
    fn capabilities(&self) -> Capabilities {
        CAPABILITIES
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        CAPABILITIES.check_entry(key, 0)?;
        let Some(item) = self.item(op, key).await? else { return Ok(None) };

        let version =
            Version::new(&item.bytes("Version")?).ok_or_else(|| item.damaged("Version"))?;
        Ok(Some(Entry { value: item.bytes("Value")?.into(), version }))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        list(&self.client, op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        CAPABILITIES.check_batch(checks, writes)?;
        self.writer.apply(&self.client, op, checks, writes).await
    }

    async fn health(&self, op: Op) -> Result<()> {
        log::head(&self.client, op).await.map(drop)
    }
}
