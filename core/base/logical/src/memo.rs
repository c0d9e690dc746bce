//! Results of slow work, which all attempts of one request share.

use std::{
    any::Any,
    sync::{Mutex, PoisonError},
};

/// A cache for one request. It keeps the results of slow work when a conflict repeats the handler.
///
/// An entry is found by its key, and by the types of its key and its value.
#[derive(Default)]
pub struct Memo {
    entries: Mutex<Vec<Box<dyn Any + Send>>>,
}

/// The key that marks a detached call.
#[derive(PartialEq)]
struct Detached;

impl Memo {
    /// Reports whether this call of the handler is *detached*: it is the last call, and no conflict
    /// repeats it. Such a call may change other systems, but cannot write to its view.
    ///
    /// A handler asks for such a call with [`Response::pending`](crate::Response::pending).
    pub fn is_detached(&self) -> bool {
        self.get::<_, ()>(&Detached).is_some()
    }

    /// Notes that the next call of the handler is [detached](Self::is_detached).
    pub fn detach(&self) {
        self.insert(Detached, ());
    }

    /// Returns the value that was inserted with an equal key of the same type.
    pub fn get<K: PartialEq + 'static, V: Clone + 'static>(&self, key: &K) -> Option<V> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let mut pairs = entries.iter().filter_map(|entry| entry.downcast_ref::<(K, V)>());
        pairs.find(|(known, _)| known == key).map(|(_, value)| value.clone())
    }

    /// Keeps a value until the request ends.
    pub fn insert<K: Send + 'static, V: Send + 'static>(&self, key: K, value: V) {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner).push(Box::new((key, value)));
    }
}
