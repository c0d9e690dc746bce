//! Stored values in parsed form, which a view reuses while the entry is unchanged.

use std::{
    any::{Any, TypeId},
    sync::Arc,
};

use bytes::Bytes;

use crate::{Error, Result, View};

/// A type that is made from a stored value, such as a key pair or a pool of connections.
pub trait Parse: Any + Send + Sync + Sized {
    /// Parses the value of the entry `key`. The result must depend on nothing but the value.
    fn parse(key: &str, value: Bytes) -> Result<Self>;
}

/// A parsed value of any type.
pub type Parsed = Arc<dyn Any + Send + Sync>;

/// A [`Parse`] implementation without its type, for [`View::get_with`].
#[derive(Clone, Copy)]
pub struct Parser {
    /// Type of the parsed value.
    pub id: TypeId,
    /// Parses the value of a key.
    pub parse: fn(&str, Bytes) -> Result<Parsed>,
    /// Whether the key is read like [`View::peek`], so that the commit does not check it.
    pub peeks: bool,
}

impl dyn View + '_ {
    /// Reads a key like [`View::get`], and returns its parsed value. The value is parsed again only
    /// if the entry has changed, or has left the cache. So a backend needs no cache of its own.
    pub async fn get_parsed<P: Parse>(&self, key: &str) -> Result<Option<Arc<P>>> {
        let parser = Parser {
            id: TypeId::of::<P>(),
            parse: |key, value| Ok(Arc::new(P::parse(key, value)?)),
            peeks: false,
        };
        let Some(parsed) = self.get_with(key, parser).await? else { return Ok(None) };
        let typed = parsed.downcast();
        typed.map(Some).map_err(|_| Error::internal("a cached value has the wrong type"))
    }
}
