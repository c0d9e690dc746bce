//! State that other crates keep for the duration of one activation.

use std::{any::Any, sync::OnceLock};

/// A set with one value of each type. The activation drops the values without knowing their types.
///
/// The set is a list that only grows, so references to its values need no lock.
#[derive(Default)]
pub(super) struct Attached(OnceLock<Box<Entry>>);

struct Entry {
    value: Box<dyn Any + Send + Sync>,
    rest: Attached,
}

impl Attached {
    /// Returns the value of a type. The first call creates it.
    pub(super) fn get<T: Any + Default + Send + Sync>(&self) -> &T {
        let mut list = self;
        loop {
            let entry = list.0.get_or_init(|| {
                Box::new(Entry { value: Box::new(T::default()), rest: Self::default() })
            });

            match entry.value.downcast_ref() {
                Some(value) => return value,
                None => list = &entry.rest,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU8, AtomicU16, Ordering::Relaxed};

    use super::*;

    #[test]
    fn each_type_has_one_value() {
        let attached = Attached::default();
        attached.get::<AtomicU8>().store(1, Relaxed);
        attached.get::<AtomicU16>().store(2, Relaxed);

        assert_eq!(attached.get::<AtomicU8>().load(Relaxed), 1);
        assert_eq!(attached.get::<AtomicU16>().load(Relaxed), 2);
    }
}
