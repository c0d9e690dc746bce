//! Measures a YAML document as if its aliases were expanded, without building it. Nested aliases
//! can make a small file expand to gigabytes.

use std::{cell::Cell, fmt};

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Maximum size of a document after its aliases are replaced.
pub(super) const EXPANDED_BYTES_MAX: usize = 16 << 20;
/// Estimated memory of a value besides its text.
const VALUE_BYTES: usize = 32;

/// Reports whether a document stays within the limit. Fails if it is invalid.
pub(super) fn fits(content: &[u8]) -> Result<bool, serde_norway::Error> {
    let bytes = Cell::new(0);
    let measured = Counter(&bytes).deserialize(serde_norway::Deserializer::from_slice(content));
    if bytes.get() > EXPANDED_BYTES_MAX { Ok(false) } else { measured.map(|()| true) }
}

/// A visitor that adds up the size of all values, and fails at the limit.
#[derive(Clone, Copy)]
struct Counter<'a>(&'a Cell<usize>);

impl Counter<'_> {
    fn add<E: Error>(self, bytes: usize) -> Result<(), E> {
        self.0.update(|sum| sum + bytes);
        if self.0.get() > EXPANDED_BYTES_MAX { Err(E::custom("too large")) } else { Ok(()) }
    }
}

impl<'de> DeserializeSeed<'de> for Counter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<(), D::Error> {
        self.add(VALUE_BYTES)?;
        value.deserialize_any(self)
    }
}

/// Defines visitor methods for scalars that need no memory beyond [`VALUE_BYTES`].
macro_rules! skip {
    ($($method:ident($($kind:ty)?)),*) => {
        $(fn $method<E: Error>(self $(, _: $kind)?) -> Result<(), E> { Ok(()) })*
    };
}

impl<'de> Visitor<'de> for Counter<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value without a custom tag")
    }

    skip!(visit_unit(), visit_none(), visit_bool(bool), visit_f64(f64));
    skip!(visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128));

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        self.add(text.len())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while members.next_entry_seed(self, self)?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::kubeconfig::parse;

    #[test]
    fn aliases_work_up_to_the_limit() {
        let file = |count: usize| {
            let (token, copies) = ("x".repeat(100_000), ", *u".repeat(count));
            format!("users: [&u {{name: a, user: {{token: {token}}}}}{copies}]")
        };
        assert_eq!(parse(file(2).as_bytes()).unwrap().users.unwrap().len(), 3);
        assert!(parse(file(200).as_bytes()).is_err_and(|it| it.message.contains("aliases")));
    }
}
