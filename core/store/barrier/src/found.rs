//! A value that a transaction has found, and that is decrypted only if its parsed form is not
//! cached.

use std::any::TypeId;

use bytes::Bytes;

use crate::{
    Barrier, Result,
    parsed::{Parsed, Source},
};

/// A value that a transaction has read or written.
#[derive(Clone)]
pub(crate) enum Value {
    /// A value of the store, as it is stored.
    Encrypted(Source, Bytes),
    /// A value of the store, decrypted.
    Decrypted(Source, Bytes),
    /// A value that the transaction has written itself.
    Written(Bytes),
}

impl Value {
    pub(crate) fn source(&self) -> Option<&Source> {
        match self {
            Self::Encrypted(source, _) | Self::Decrypted(source, _) => Some(source),
            Self::Written(_) => None,
        }
    }

    /// Returns the decrypted value. It stays encrypted if it is damaged.
    pub(crate) fn decrypted(self, barrier: &Barrier, key: &str) -> Self {
        match self {
            Self::Encrypted(source, _) => {
                self.plaintext(barrier, key).map_or(self, |plain| Self::Decrypted(source, plain))
            }
            Self::Decrypted(..) | Self::Written(_) => self,
        }
    }

    pub(crate) fn plaintext(&self, barrier: &Barrier, key: &str) -> Result<Bytes> {
        match self {
            Self::Encrypted(_, stored) => barrier.with_keyring(|it| it.decrypt(key, stored)),
            Self::Decrypted(_, plaintext) | Self::Written(plaintext) => Ok(plaintext.clone()),
        }
    }
}

/// The result of [`Transaction::find`](crate::Transaction::find).
pub struct Found<'a> {
    pub(crate) barrier: &'a Barrier,
    pub(crate) key: &'a str,
    pub(crate) value: Value,
}

impl Found<'_> {
    /// Returns the approximate size of the value in bytes.
    pub fn bytes(&self) -> usize {
        let (Value::Encrypted(_, bytes) | Value::Decrypted(_, bytes) | Value::Written(bytes)) =
            &self.value;
        bytes.len()
    }

    /// Returns the decrypted value.
    pub fn plaintext(&self) -> Result<Bytes> {
        self.value.plaintext(self.barrier, self.key)
    }

    /// Returns the parsed form of the type `id`, if an earlier read of this value has kept it.
    pub fn cached(&self, id: TypeId) -> Option<Parsed> {
        let source = self.value.source()?;
        self.barrier.inner.parsed.get(self.key, &source.identity, id)
    }

    /// Offers the parsed form of the type `id` to later reads. The cache takes only values that are
    /// committed.
    pub fn keep(&self, id: TypeId, parsed: &Parsed) {
        if let Some(source) = self.value.source() {
            self.barrier.inner.parsed.insert(self.key, source, self.bytes(), id, parsed);
        }
    }
}
