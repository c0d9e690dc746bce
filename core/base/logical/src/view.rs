//! Access of a backend to its own part of the storage, within one transaction.

use std::any::Any;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Error, KeyTree, Page, Parsed, Parser, PrefixView, Result};

#[cfg(test)]
mod tests;

/// Storage folder for the intents of backends. A key consists of this folder, the storage prefix of
/// the mount and the name of the intent.
pub const INTENTS: &str = "core/intents/";

/// Storage folder of the password policies of a namespace.
pub const PASSWORD_POLICIES: &str = "sys/password_policy/";

/// Maximum number of keys that a handler may change in one commit, on any storage.
pub const WRITES_MAX: usize = 96;

/// A decrypted part of the storage, within the transaction of one request.
///
/// Reads see earlier writes of the same transaction. All writes take effect together when the
/// pipeline commits. After a conflict the pipeline calls the handler again, so a handler must have
/// no side effects except through [`on_commit`](Self::on_commit) and
/// [`add_intent`](Self::add_intent).
#[async_trait]
pub trait View: Send + Sync {
    /// Returns the value of a storage key. The commit fails with a conflict if the value has
    /// changed by then.
    async fn get(&self, key: &str) -> Result<Option<Bytes>>;

    /// Reads a key like [`get`](Self::get), and parses its value. A view may return the result of an
    /// earlier call if the entry is unchanged. Handlers call `get_parsed`, which uses this method.
    async fn get_with(&self, key: &str, parser: Parser) -> Result<Option<Parsed>> {
        let value = if parser.peeks { self.peek(key).await? } else { self.get(key).await? };
        value.map(|value| (parser.parse)(key, value)).transpose()
    }

    /// Returns the value of a key without checking at commit whether it has changed. Use this for
    /// lists, which read more entries than one commit can check.
    async fn peek(&self, key: &str) -> Result<Option<Bytes>>;

    /// Lists the direct children of `prefix`, which is empty or ends in `/`. Returns at most
    /// `limit` names after `after`, in byte order. A `limit` of 0 returns all names.
    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page>;

    /// Returns the value that this transaction has written, or has read with [`get`](Self::get).
    /// Never reads the storage.
    fn seen(&self, _key: &str) -> Option<Bytes> {
        None
    }

    /// Sets the value of a storage key. For a JSON record, use `put_record`.
    fn put(&self, key: &str, value: Bytes) -> Result<()>;

    /// Deletes a storage key.
    fn delete(&self, key: &str) -> Result<()>;

    /// Returns the number of keys that a handler may change in this transaction, and also the number
    /// that it may read with [`get`](Self::get). Larger work must continue in an intent.
    fn writes_max(&self) -> usize {
        WRITES_MAX
    }

    /// Returns the size in bytes of the largest value that the storage takes in a commit whose other
    /// writes are small. [`put`](Self::put) does not check this size; the commit does.
    fn value_bytes_max(&self) -> usize {
        usize::MAX
    }

    /// Returns the size in bytes of the largest value that fits beside the writes so far, also on the
    /// replication secondaries. A handler can use this size to leave out optional data.
    fn value_room(&self) -> usize {
        usize::MAX
    }

    /// Creates an intent: work that the node passes to [`Backend::resume`](crate::Backend::resume)
    /// after this transaction is committed, even if the server restarts. Use intents for changes
    /// outside the storage, and for writes that do not fit into one transaction.
    ///
    /// `name` is a single key segment. An open intent with the same name is replaced.
    fn add_intent(&self, name: &str, work: Bytes) -> Result<()> {
        self.put(&format!("{INTENTS}{name}"), work)
    }

    /// Registers a commit hook, which updates in-memory state such as caches after the commit.
    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>);

    /// Returns the view of the local data, which is never copied to another cluster. Data that grows
    /// with usage belongs there, such as counters of failed logins.
    fn local(&self) -> PrefixView<'_>;

    /// Returns the record of a password policy of the namespace, like [`peek`](Self::peek). These
    /// are the only records outside its mount that an engine can read. `name` is a key segment.
    async fn password_policy(&self, name: &str) -> Result<Option<Bytes>> {
        self.peek(&format!("{PASSWORD_POLICIES}{name}")).await
    }

    /// Returns the barrier transaction, which `sys/` uses to change the encryption keys. Only a
    /// view of the whole storage that allows writes returns one.
    fn transaction(&self) -> Option<&dyn Any> {
        None
    }

    /// Returns the view of the namespace with this storage prefix, in the same transaction. Only the
    /// view of a whole namespace can do this, so an engine cannot leave its mount.
    fn in_namespace(&self, storage_prefix: &str) -> Result<Box<dyn View + '_>> {
        let _ = storage_prefix;
        Err(Error::internal("this view cannot reach other namespaces"))
    }
}

impl dyn View + '_ {
    /// Reports whether a key has a value, like a call of [`View::get`]. A damaged entry exists, so
    /// that only a client who may update it can replace it.
    pub async fn contains(&self, key: &str) -> Result<bool> {
        Ok(Error::unless_damaged(self.get(key).await)?.is_none_or(|value| value.is_some()))
    }
}

#[async_trait]
impl KeyTree for dyn View + '_ {
    type Error = Error;

    async fn children(&self, folder: &str, after: &str, limit: usize) -> Result<Page> {
        self.list(folder, after, limit).await
    }
}

/// A read-only view that reads with [`View::peek`], so that the commit checks none of the values.
pub struct PeekView<'a>(pub &'a dyn View);

#[async_trait]
impl View for PeekView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.0.peek(key).await
    }

    async fn get_with(&self, key: &str, parser: Parser) -> Result<Option<Parsed>> {
        self.0.get_with(key, Parser { peeks: true, ..parser }).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.0.peek(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.0.list(prefix, after, limit).await
    }

    fn put(&self, _key: &str, _value: Bytes) -> Result<()> {
        Err(Error::internal("cannot write to a read-only view"))
    }

    fn delete(&self, _key: &str) -> Result<()> {
        Err(Error::internal("cannot delete from a read-only view"))
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.0.on_commit(effect);
    }

    fn local(&self) -> PrefixView<'_> {
        self.0.local().peeking()
    }

    async fn password_policy(&self, name: &str) -> Result<Option<Bytes>> {
        self.0.password_policy(name).await
    }

    fn in_namespace(&self, storage_prefix: &str) -> Result<Box<dyn View + '_>> {
        self.0.in_namespace(storage_prefix)
    }
}
