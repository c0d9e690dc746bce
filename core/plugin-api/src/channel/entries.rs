//! Carries an [`EntryStream`] through a channel. A batch of entries travels as a list of byte
//! strings, in which keys and values alternate.

use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::Mutex;

use super::{
    Object, Reply, invalid,
    message::{Message, Received},
    remote::Remote,
};
use crate::{Bytes, EntryStream, Error, Op, Result};

/// The proxy for a stream of the other side.
pub(super) struct RemoteEntries(pub(super) Remote);

/// A stream of this side, which the other side reads with the method `next`.
pub(super) struct EntriesObject(pub(super) Mutex<Box<dyn EntryStream>>);

#[async_trait]
impl EntryStream for RemoteEntries {
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>> {
        let mut batch = self.0.start("next", Message::default()).await?;

        let mut entries = Vec::with_capacity(batch.blobs.len() / 2);
        while let Some(key) = batch.blobs.pop_front() {
            let key = str::from_utf8(&key).map_err(|_| invalid("a key is not UTF-8"))?;
            entries.push((key.to_owned(), batch.take_blob()?));
        }
        Ok(entries)
    }
}

impl Object for EntriesObject {
    fn call(self: Arc<Self>, method: &str, _: Op, _: Received) -> Result<Reply> {
        if method != "next" {
            return Err(Error::unsupported(method));
        }

        Ok(Reply::later(async move {
            let entries = self.0.lock().await.next().await?;
            let blobs = entries.into_iter().flat_map(|(key, value)| [key.into(), value]);
            Ok(Message::default().with_blobs(blobs))
        }))
    }
}
