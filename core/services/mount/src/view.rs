//! Access of backends to a barrier transaction.

use std::any::Any;

use async_trait::async_trait;
use barrier::Transaction;
use bytes::Bytes;
use logical::{Code, Error, Page, Parsed, Parser, PrefixView, Result, View, budget};
use plugin_api::ErrorKind;

use crate::NamespaceView;

#[cfg(test)]
mod tests;

/// View of the whole barrier in one transaction.
///
/// A cache or a storage in memory answers without waiting. So each read spends units of the task's
/// [`budget`], and a loop over many entries yields to other tasks.
pub struct TransactionView<'a>(pub &'a Transaction);

// `NamespaceView` calls these methods directly, because each async call through `View` allocates.
impl TransactionView<'_> {
    pub(crate) async fn read(&self, key: &str) -> Result<Option<Bytes>> {
        spend_on(self.0.get(key).await.map_err(|it| translate_read(key, it))?).await
    }

    pub(crate) async fn read_with(&self, key: &str, parser: Parser) -> Result<Option<Parsed>> {
        let found =
            self.0.find_or_peek(key, parser.peeks).await.map_err(|it| translate_read(key, it))?;
        budget::spend(1).await;

        let Some(found) = found else { return Ok(None) };
        if let Some(parsed) = found.cached(parser.id) {
            return Ok(Some(parsed));
        }

        budget::spend(budget::of_bytes(found.bytes())).await;
        let parsed = (parser.parse)(key, found.plaintext().map_err(translate)?)?;
        found.keep(parser.id, &parsed);
        Ok(Some(parsed))
    }
}

#[async_trait]
impl View for TransactionView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.read(key).await
    }

    async fn get_with(&self, key: &str, parser: Parser) -> Result<Option<Parsed>> {
        self.read_with(key, parser).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        spend_on(self.0.peek(key).await.map_err(|it| translate_read(key, it))?).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let mut all = Page::default();
        loop {
            let from = all.keys.last().map_or(after, String::as_str);
            let remaining = limit.saturating_sub(all.keys.len());
            // A storage may return fewer names than the limit, so this reads several pages. A
            // `limit` of 0 means no limit, and `remaining` is then 0 too.
            let page = self.0.list(prefix, from, remaining).await.map_err(translate)?;
            budget::spend(1 + budget::of_names(&page.keys)).await;

            let is_last = !page.more || page.keys.is_empty();
            all.more = page.more;
            all.keys.extend(page.keys);
            if is_last || (limit > 0 && all.keys.len() >= limit) {
                return Ok(all);
            }
        }
    }

    fn seen(&self, key: &str) -> Option<Bytes> {
        self.0.seen(key)
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        self.0.put(key, value);
        Ok(())
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.0.delete(key);
        Ok(())
    }

    fn writes_max(&self) -> usize {
        self.0.writes_max().min(logical::WRITES_MAX)
    }

    fn value_bytes_max(&self) -> usize {
        self.0.value_bytes_max()
    }

    fn value_room(&self) -> usize {
        self.0.value_room()
    }

    fn local(&self) -> PrefixView<'_> {
        PrefixView::local_of(self)
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.0.on_commit(effect);
    }

    fn transaction(&self) -> Option<&dyn Any> {
        Some(self.0)
    }

    fn in_namespace(&self, storage_prefix: &str) -> Result<Box<dyn View + '_>> {
        Ok(Box::new(NamespaceView::new(self.0, storage_prefix.to_owned())))
    }
}

/// Spends the units of work for reading and decoding a value, and returns the value.
async fn spend_on(value: Option<Bytes>) -> Result<Option<Bytes>> {
    budget::spend(1 + budget::of_bytes(value.as_ref().map_or(0, Bytes::len))).await;
    Ok(value)
}

/// Converts the error of a read. A storage that cannot decode an entry does not report its key.
fn translate_read(key: &str, error: barrier::Error) -> Error {
    if error.is_damage() { Error::damaged(key, error) } else { translate(error) }
}

/// Converts an error of the barrier into one that clients can read. The barrier's error becomes its
/// source.
pub fn translate(error: barrier::Error) -> Error {
    let public = error.to_string();

    match &error {
        barrier::Error::Conflict => {
            let public = "another request changed the same data; retry the request";
            with_source(Error::new(Code::Conflict, public), error)
        }
        barrier::Error::Deposed | barrier::Error::StreamEnded | barrier::Error::ReadOnly => {
            Error::unavailable(public, error)
        }
        barrier::Error::Sealed => with_source(Error::sealed(), error),
        barrier::Error::Reserved(_) | barrier::Error::Replicated(_) => {
            with_source(Error::invalid(public), error)
        }
        barrier::Error::Corrupt { key, .. } | barrier::Error::UnknownTerm { key, .. } => {
            Error::damaged(key, error.clone())
        }
        barrier::Error::Storage(cause) if error.is_omission() => {
            with_source(Error::new(Code::Internal, cause.message.clone()), error)
        }
        barrier::Error::Storage(cause) => match cause.kind {
            ErrorKind::InvalidArgument => with_source(Error::invalid(public), error),
            ErrorKind::TooLarge => with_source(Error::new(Code::TooLarge, public), error),
            ErrorKind::Full => {
                let public = "the storage has no space left, so nothing was written; an operator \
                              must free or add space, then retry the request";
                with_source(Error::new(Code::Internal, public), error)
            }
            // A former Raft leader reports `Unavailable` as not retryable, but its successor can
            // serve the client.
            kind if cause.retryable || kind == ErrorKind::Unavailable => {
                Error::unavailable("the storage does not respond; retry the request", error)
            }
            _ => Error::io("the storage backend cannot read or write its data", error),
        },
        _ => Error::internal(error),
    }
}

/// Returns the error for a handler that has read outdated data: the node runs the handler again, as
/// after a commit with a conflict.
pub fn conflict() -> Error {
    translate(barrier::Error::Conflict)
}

/// Reports whether the store as a whole fails, and not only the entry that was read or written. The
/// barrier's error may be anywhere in the chain of sources.
pub fn is_store_failure(error: &Error) -> bool {
    match error.chain::<barrier::Error>().next() {
        Some(barrier::Error::Conflict | barrier::Error::Deposed | barrier::Error::Sealed) => true,
        Some(barrier::Error::StreamEnded) => true,
        Some(barrier::Error::Storage(cause)) => !matches!(
            cause.kind,
            ErrorKind::InvalidArgument | ErrorKind::TooLarge | ErrorKind::Corrupt
        ),
        _ => false,
    }
}

/// Reports whether a commit was refused because this cluster receives one of its keys from a primary.
pub fn is_replicated(error: &Error) -> bool {
    matches!(error.chain::<barrier::Error>().next(), Some(barrier::Error::Replicated(_)))
}

fn with_source(error: Error, source: barrier::Error) -> Error {
    Error { source: Some(Box::new(source)), ..error }
}
