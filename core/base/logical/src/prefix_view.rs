//! A view of the keys below a prefix, which can refuse writes.

use std::{
    any::Any,
    borrow::Cow,
    sync::{Arc, OnceLock},
};

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Error, Page, Parsed, Parser, Result, View, Writes};

/// Storage folder of the data that stays in one cluster. Below it, each mount has the same prefix
/// as for its shared data.
pub const LOCAL: &str = "local/";

/// A view of the storage keys below a prefix.
#[derive(Clone)]
pub struct PrefixView<'a> {
    inner: &'a dyn View,
    prefix: Cow<'a, str>,
    /// Whether this is a view of local data, which lies below [`LOCAL`].
    is_local: bool,
    /// Whether [`View::get`] reads like [`View::peek`].
    peeks: bool,
    /// The only data that may be written. `None` allows shared and local data.
    writes: Option<Writes>,
    /// With [`Writes::SharedOrLocal`], which of the two the first write has changed. This view and
    /// its local view share the cell, so that later writes cannot change the other kind.
    chosen: Option<Arc<OnceLock<Writes>>>,
}

impl<'a> PrefixView<'a> {
    /// Creates a view of the keys below `prefix`, which is empty or ends in `/`.
    pub fn new(inner: &'a dyn View, prefix: impl Into<Cow<'a, str>>) -> Self {
        let prefix = prefix.into();
        Self { inner, prefix, is_local: false, peeks: false, writes: None, chosen: None }
    }

    /// Creates the result of [`View::local`] for a view of the whole storage.
    pub fn local_of(storage: &'a dyn View) -> Self {
        Self { is_local: true, ..Self::new(storage, LOCAL) }
    }

    /// Makes the view reject all writes that an endpoint has not declared. If the view already has
    /// a different restriction, it becomes read-only.
    #[must_use]
    pub fn allowing(self, writes: Writes) -> Self {
        let agrees = self.writes.is_none_or(|before| before == writes);
        let writes = if agrees { writes } else { Writes::Nothing };
        let chosen = (writes == Writes::SharedOrLocal).then(|| self.chosen.unwrap_or_default());
        Self { writes: Some(writes), chosen, ..self }
    }

    /// Returns the data that a handler with [`Writes::SharedOrLocal`] has written, if any.
    pub fn chosen(&self) -> Option<Writes> {
        self.chosen.as_ref()?.get().copied()
    }

    /// Makes the view read-only, and keeps its reads out of the checks of the commit.
    pub(crate) fn peeking(self) -> Self {
        Self { peeks: true, ..self.allowing(Writes::Nothing) }
    }

    fn key(&self, key: &str) -> String {
        let mut full = String::with_capacity(self.prefix.len() + key.len());
        full.push_str(&self.prefix);
        full.push_str(key);
        full
    }

    /// Returns the full key for a write. Fails if the view does not allow writes to its kind of
    /// data. With [`Writes::SharedOrLocal`], the first call fixes the allowed kind.
    fn writable_key(&self, key: &str) -> Result<String> {
        let needed = if self.is_local { Writes::Local } else { Writes::Shared };
        let chosen = self.chosen.as_ref().map(|chosen| *chosen.get_or_init(|| needed));
        match chosen.or(self.writes) {
            Some(declared) if declared != needed => Err(Error::internal(format!(
                "a handler that declares Writes::{declared:?} needs Writes::{needed:?}"
            ))),
            Some(_) | None => Ok(self.key(key)),
        }
    }
}

#[async_trait]
impl View for PrefixView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        match self.peeks {
            true => self.peek(key).await,
            false => self.inner.get(&self.key(key)).await,
        }
    }

    async fn get_with(&self, key: &str, parser: Parser) -> Result<Option<Parsed>> {
        let peeks = parser.peeks || self.peeks;
        self.inner.get_with(&self.key(key), Parser { peeks, ..parser }).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.inner.peek(&self.key(key)).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(&self.key(prefix), after, limit).await
    }

    fn seen(&self, key: &str) -> Option<Bytes> {
        self.inner.seen(&self.key(key))
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        self.inner.put(&self.writable_key(key)?, value)
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.inner.delete(&self.writable_key(key)?)
    }

    fn add_intent(&self, name: &str, work: Bytes) -> Result<()> {
        self.inner.add_intent(&self.writable_key(name)?, work)
    }

    fn writes_max(&self) -> usize {
        self.inner.writes_max()
    }

    fn value_bytes_max(&self) -> usize {
        self.inner.value_bytes_max()
    }

    fn value_room(&self) -> usize {
        self.inner.value_room()
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.inner.on_commit(effect);
    }

    fn local(&self) -> PrefixView<'_> {
        if self.is_local {
            return self.clone();
        }
        // The local view has the same prefix below `local/`, and inherits the restriction of
        // writes.
        let mut local = self.inner.local();
        local.prefix.to_mut().push_str(&self.prefix);
        local.chosen = local.chosen.or_else(|| self.chosen.clone());
        match self.writes {
            Some(writes) => local.allowing(writes),
            None => local,
        }
    }

    async fn password_policy(&self, name: &str) -> Result<Option<Bytes>> {
        self.inner.password_policy(name).await
    }

    fn transaction(&self) -> Option<&dyn Any> {
        let may_write = self.writes != Some(Writes::Nothing);
        self.inner.transaction().filter(|_| self.prefix.is_empty() && may_write)
    }

    fn in_namespace(&self, storage_prefix: &str) -> Result<Box<dyn View + '_>> {
        match self.prefix.is_empty() {
            true => self.inner.in_namespace(storage_prefix),
            false => Err(Error::internal("the view of a mount cannot reach other namespaces")),
        }
    }
}
