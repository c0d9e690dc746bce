//! Access of backends to a barrier transaction.

use std::any::Any;

use async_trait::async_trait;
use barrier::Transaction;
use bytes::Bytes;
use logical::{Code, Error, Page, Result, View};
use plugin_api::ErrorKind;

#[cfg(test)]
mod tests;

/// View of the whole barrier in one transaction.
pub struct TransactionView<'a>(pub &'a Transaction);

#[async_trait]
impl View for TransactionView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.0.get(key).await.map_err(translate)
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.0.peek(key).await.map_err(translate)
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let mut all = Page::default();
        loop {
            let from = all.keys.last().map_or(after, String::as_str);
            let remaining = limit.saturating_sub(all.keys.len());
            // A storage may return fewer names than the limit.
            let page = self.0.list(prefix, from, remaining).await.map_err(translate)?;
            let last = !page.more || page.keys.is_empty();
            all.more = page.more;
            all.keys.extend(page.keys);
            if last || (limit > 0 && all.keys.len() >= limit) {
                return Ok(all);
            }
        }
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        self.0.put(key, value);
        Ok(())
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.0.delete(key);
        Ok(())
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.0.on_commit(effect);
    }

    fn transaction(&self) -> Option<&dyn Any> {
        Some(self.0)
    }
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
        barrier::Error::Deposed => Error::unavailable(public, error),
        barrier::Error::Sealed => with_source(Error::new(Code::Sealed, "Vault is sealed"), error),
        barrier::Error::Reserved(_) => with_source(Error::invalid(public), error),
        barrier::Error::Storage(cause) => match cause.kind {
            ErrorKind::InvalidArgument => with_source(Error::invalid(public), error),
            ErrorKind::TooLarge => with_source(Error::new(Code::TooLarge, public), error),
            ErrorKind::Full => {
                let public = "the storage has no space left, so nothing was written";
                with_source(Error::new(Code::Internal, public), error)
            }
            // A former Raft leader reports `Unavailable` as not retryable, but its successor can
            // serve the client.
            kind if cause.retryable || kind == ErrorKind::Unavailable => {
                Error::unavailable("the storage does not respond; retry the request", error)
            }
            _ => Error::internal(error),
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
        Some(barrier::Error::Storage(cause)) => !matches!(
            cause.kind,
            ErrorKind::InvalidArgument | ErrorKind::TooLarge | ErrorKind::Corrupt
        ),
        _ => false,
    }
}

fn with_source(error: Error, source: barrier::Error) -> Error {
    Error { source: Some(Box::new(source)), ..error }
}
