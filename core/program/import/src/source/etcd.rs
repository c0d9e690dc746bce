//! Reads the storage `etcd`, at one revision.

use async_trait::async_trait;
use plugin_api::{ErrorKind, Settings};
use storage_etcd::{Range, Reader, Stored};

use super::{
    Backend, LOCK, SourceStanza,
    pass::{Found, Pass},
    request::retried,
};
use crate::Result;

const SETTINGS: [&str; 10] = [
    "address",
    "discovery_srv",
    "etcd_api",
    "path",
    "sync",
    "username",
    "password",
    "tls_ca_file",
    "tls_cert_file",
    "tls_key_file",
];
/// Maximum number of keys in a page. etcd counts all remaining keys for each page, so small pages
/// are slow.
const PAGE_KEYS_MAX: i64 = 4096;

pub(super) struct Etcd(Settings);

impl Etcd {
    pub(super) fn new(stanza: &SourceStanza) -> Self {
        Self(stanza.select(&SETTINGS, &[("request_timeout", "30s")]))
    }

    fn reader(&self) -> Result<Reader> {
        Ok(Reader::new(self.0.clone())?)
    }
}

#[async_trait]
impl Backend for Etcd {
    fn name(&self) -> String {
        "the storage \"etcd\" of the source".to_owned()
    }

    async fn is_locked(&self) -> Result<bool> {
        let reader = self.reader()?;
        // Each unsealed node has a key in this folder, which ends with the lease of the node.
        let range = Range { limit: 1, ..folder(&format!("{}{LOCK}/", reader.root())) };
        Ok(!retried(|op| reader.read(op, &range)).await?.entries.is_empty())
    }

    async fn scan(&self, pass: &mut Pass<'_>) -> Result {
        let reader = self.reader()?;
        let mut range = Range { has_values: pass.needs_values(), ..folder(reader.root()) };
        loop {
            let read = retried(|op| reader.read(op, &range)).await;
            let page = match read {
                // A page that is too large is read again with fewer keys. After each success, the
                // size doubles.
                Err(error) if error.kind == ErrorKind::TooLarge && range.limit > 1 => {
                    range.limit = (range.limit / 8).max(1);
                    continue;
                }
                read => read?,
            };

            // All later pages are read at the revision of the first one.
            if range.revision == 0 {
                range.revision = page.revision;
            }
            range.limit = (range.limit * 2).min(PAGE_KEYS_MAX);

            for Stored { key, value, revision } in page.entries {
                let name = key.get(reader.root().len()..).unwrap_or_default();
                pass.add(Found {
                    key: String::from_utf8_lossy(name).into(),
                    version: revision.to_be_bytes().into(),
                    value: value.into(),
                })?;
                // This is the first possible key after the entry.
                range.from = [&key[..], &[0]].concat();
            }
            if !page.more {
                return Ok(());
            }
        }
    }
}

/// Returns the range of the keys in a folder, without values. `prefix` ends in `/`.
fn folder(prefix: &str) -> Range {
    // '0' follows '/' in ASCII, so this is the first possible key after the folder.
    let end = format!("{}0", prefix.strip_suffix('/').unwrap_or(prefix)).into_bytes();
    Range { from: prefix.into(), end, revision: 0, limit: PAGE_KEYS_MAX, has_values: false }
}
