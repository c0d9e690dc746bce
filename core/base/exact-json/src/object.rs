//! Parses the outermost object of a text, and notices a member that replaces an earlier one.

use std::{collections::BTreeSet, fmt};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::{Map, Value, map::Entry};

/// The members of a JSON object. Of several with one name, the last one counts.
#[derive(Default)]
pub struct Object {
    /// The members by name.
    pub data: Map<String, Value>,
    /// The names that the object repeats with another value.
    pub repeated: BTreeSet<String>,
}

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Object {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut members: M) -> Result<Self, M::Error> {
        while let Some((name, value)) = members.next_entry::<String, Value>()? {
            match self.data.entry(name) {
                Entry::Vacant(entry) => {
                    entry.insert(value);
                }
                Entry::Occupied(entry) if *entry.get() == value => {}
                Entry::Occupied(mut entry) => {
                    self.repeated.insert(entry.key().clone());
                    entry.insert(value);
                }
            }
        }
        Ok(self)
    }
}
