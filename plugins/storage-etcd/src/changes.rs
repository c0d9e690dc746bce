//! The change feed of the `Storage` contract: reports of changed keys, found with an etcd watch.
//! The server does not use this feed.
//!
//! A cursor is a revision of etcd. All changes up to this revision were reported. An *overflow*
//! tells the caller that changes were lost, so it must read the entries again.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use etcd_client::{Client, GetOptions, WatchOptions, WatchResponse, WatchStream};
use parking_lot::Mutex;
use plugin_api::{Changes, Error, ErrorKind, Op, Result};
use tokio::time::{Instant, timeout_at};

use crate::{
    cluster::{Cluster, Repeat, kv},
    error::{Failure, is_response_too_large},
    keys::Keys,
};

/// Maximum size of a message with changes, in bytes. etcd sends the missed changes of up to 1,000
/// transactions at once, with their values.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Maximum number of etcd revisions that a watch catches up on. etcd sends about 10,000 in a
/// second, so beyond this limit it is faster to read the entries again.
const MISSED_REVISIONS_MAX: i64 = 10_000;

/// Change feed that reports changed storage keys through an etcd watch.
pub(crate) struct Feed {
    cluster: Cluster,
    keys: Keys,
    /// The etcd watch that the last request for changes left open. The next call continues it if it
    /// has the right cursor.
    open_watch: Mutex<Option<Watch>>,
}

struct Watch {
    /// The etcd revision up to which the watch has reported all changes.
    revision: i64,
    stream: WatchStream,
}

impl Feed {
    pub(crate) fn new(cluster: Cluster, keys: Keys) -> Self {
        Self { cluster, keys, open_watch: Mutex::new(None) }
    }

    pub(crate) fn close(&self) {
        *self.open_watch.lock() = None;
        self.cluster.close();
    }

    /// Returns the keys that have changed after `cursor`. Waits up to `wait` for the first change.
    /// Without a cursor, returns the current one. An invalid cursor causes an overflow.
    pub(crate) async fn changes(
        &self,
        op: Op,
        cursor: Option<&str>,
        wait: Duration,
    ) -> Result<Changes> {
        let revision = match cursor.map(str::parse::<i64>) {
            None => return self.current_cursor(op, false).await,
            Some(Err(_)) => return self.current_cursor(op, true).await,
            Some(Ok(revision)) => revision,
        };
        let end = Instant::now() + wait.min(op.remaining());

        let open_watch = self.open_watch.lock().take().filter(|watch| watch.revision == revision);
        let mut watch = match open_watch {
            Some(watch) => watch,
            None => self.watch(op, revision).await?,
        };

        let mut keys = BTreeSet::new();
        while keys.is_empty() {
            // Without a change, the watch is kept for the next call.
            let Ok(message) = timeout_at(end, watch.stream.message()).await else { break };
            match message {
                Ok(Some(message)) if has_overflowed(&message, revision) => {
                    return self.current_cursor(op, true).await;
                }
                Ok(Some(message)) if !message.canceled() => {
                    watch.read(&message, &self.keys, &mut keys)
                }
                Ok(Some(message)) => {
                    // etcd cancels a watch whose token has expired. A new connection gets a new
                    // token.
                    self.cluster.close();
                    return Err(watch_ended(message.cancel_reason()));
                }
                Ok(None) => return Err(watch_ended("the connection was closed")),
                Err(error) if is_response_too_large(&error) => {
                    return self.current_cursor(op, true).await;
                }
                Err(error) => return Err(watch_ended(&Failure::from(error).error.message)),
            }
        }

        let cursor = watch.revision.to_string();
        *self.open_watch.lock() = Some(watch);
        Ok(Changes { cursor, keys: keys.into_iter().collect(), overflow: false })
    }

    /// Returns a cursor for all changes of storage keys from now on. `overflow` reports that
    /// earlier changes are lost.
    async fn current_cursor(&self, op: Op, overflow: bool) -> Result<Changes> {
        let root = self.keys.root();
        let request = |client: Arc<Client>| async move {
            kv(&client).get(root, Some(GetOptions::new().with_count_only())).await
        };
        let response = self.cluster.call(op, Repeat::Allowed, request).await?;

        let revision = response.header().map_or(0, |header| header.revision());
        Ok(Changes { cursor: revision.to_string(), keys: Vec::new(), overflow })
    }

    /// Opens a watch for all changes after `revision`.
    async fn watch(&self, op: Op, revision: i64) -> Result<Watch> {
        let root = self.keys.root();
        let request = |client: Arc<Client>| async move {
            let options = WatchOptions::new()
                .with_prefix()
                .with_start_revision(revision + 1)
                // etcd then reports its revision every ten minutes, so that the cursor of a quiet
                // store does not fall behind a compaction.
                .with_progress_notify();
            let mut watches = client.watch_client().max_decoding_message_size(MESSAGE_BYTES_MAX);
            watches.watch(root, Some(options)).await
        };

        let stream = self.cluster.call(op, Repeat::Allowed, request).await?;
        Ok(Watch { revision, stream })
    }
}

impl Watch {
    /// Collects the changed keys of an etcd watch response.
    fn read(&mut self, message: &WatchResponse, mapping: &Keys, keys: &mut BTreeSet<String>) {
        for changed in message.events().iter().filter_map(|event| event.kv()) {
            self.revision = self.revision.max(changed.mod_revision());
            keys.extend(mapping.entry_of(changed.key()).map(ToOwned::to_owned));
        }

        // A message without events reports progress. The first message does not count: it has the
        // present revision, although older changes may follow.
        if message.events().is_empty() && !message.created() {
            let revision = message.header().map_or(0, |header| header.revision());
            self.revision = self.revision.max(revision);
        }
    }
}

/// Reports whether the changes since an etcd revision are lost, or too many to catch up on. The
/// first message of a watch has the present revision.
fn has_overflowed(message: &WatchResponse, revision: i64) -> bool {
    let present = message.header().map_or(0, |header| header.revision());
    let is_compacted = message.compact_revision() > 0;
    is_compacted || (message.created() && present - revision > MISSED_REVISIONS_MAX)
}

fn watch_ended(reason: &str) -> Error {
    let message = format!("etcd has ended the watch for changes: {reason}");
    Error::new(ErrorKind::Unavailable, message)
}
