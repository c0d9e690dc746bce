//! Read-only access to keys that another program has written, for an import.

use std::sync::Arc;

use etcd_client::{Client, GetOptions, KeyValue};
use plugin_api::{Op, Result, Settings};

use crate::{
    cluster::{Cluster, Repeat, kv},
    config::Config,
    keys::Keys,
};

/// A client that only reads.
pub struct Reader {
    cluster: Cluster,
    keys: Keys,
}

/// A request for one page of a range of etcd keys.
#[derive(Clone, Debug)]
pub struct Range {
    /// First possible key of the page.
    pub from: Vec<u8>,
    /// First key after the range.
    pub end: Vec<u8>,
    /// Revision of etcd at which the page is read. 0 is the newest revision.
    pub revision: i64,
    /// Maximum number of keys in the page.
    pub limit: i64,
    /// Whether the page contains the values.
    pub has_values: bool,
}

/// One page of a range of etcd keys.
pub struct RangePage {
    /// Entries of the page, in key order.
    pub entries: Vec<Stored>,
    /// Whether the range has further keys.
    pub more: bool,
    /// Newest revision of etcd.
    pub revision: i64,
}

/// An etcd key with its value.
pub struct Stored {
    /// The whole key, including the prefix.
    pub key: Vec<u8>,
    /// The value, if the request has asked for values.
    pub value: Vec<u8>,
    /// Revision of the last write to the key.
    pub revision: i64,
}

impl Reader {
    /// Creates a client from the settings of a storage. Sends no request.
    pub fn new(settings: Settings) -> Result<Self> {
        let config = Config::from_settings(settings)?;
        Ok(Self { keys: Keys::new(&config.path), cluster: Cluster::new(config) })
    }

    /// Returns the prefix of all etcd keys. It ends in `/`.
    pub fn root(&self) -> &str {
        self.keys.root()
    }

    /// Reads one page. Fails with the kind `TooLarge` if the response has too many bytes.
    pub async fn read(&self, op: Op, range: &Range) -> Result<RangePage> {
        let request = |client: Arc<Client>| async move {
            kv(&client).get(range.from.clone(), Some(options_for(range))).await
        };
        let mut response = self.cluster.call(op, Repeat::Allowed, request).await?;

        Ok(RangePage {
            more: response.more(),
            revision: response.header().map_or(0, |header| header.revision()),
            entries: response.take_kvs().into_iter().map(to_stored).collect(),
        })
    }
}

fn options_for(range: &Range) -> GetOptions {
    let options = GetOptions::new()
        .with_range(range.end.clone())
        .with_revision(range.revision)
        .with_limit(range.limit);
    if range.has_values { options } else { options.with_keys_only() }
}

fn to_stored(found: KeyValue) -> Stored {
    let revision = found.mod_revision();
    let (key, value) = found.into_key_value();
    Stored { key, value, revision }
}
