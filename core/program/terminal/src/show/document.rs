//! JSON documents whose members have a fixed order.
//!
//! `serde_json` sorts the members of an object by name. The output has the order of Vault's and
//! OpenBao's output instead, so that the two can be compared with `diff`.

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// A JSON document.
#[derive(Clone, Debug)]
pub enum Document {
    /// Any JSON value to print. Members of objects are sorted by name.
    Leaf(Value),
    /// A JSON object whose fields are printed in the given order.
    Members(Vec<(String, Self)>),
    /// A JSON array.
    List(Vec<Self>),
}

impl Document {
    /// Creates a JSON object that begins with the members named in `first`, in that order. The
    /// others follow, sorted by name.
    pub fn ordered(object: &Map<String, Value>, first: &[&str]) -> Self {
        let leaf = |name: &str, value: &Value| (name.to_owned(), Self::Leaf(value.clone()));
        let mut members: Vec<(String, Self)> =
            first.iter().filter_map(|name| Some(leaf(name, object.get(*name)?))).collect();
        let rest = object.iter().filter(|(name, _)| !first.contains(&name.as_str()));
        members.extend(rest.map(|(name, value)| leaf(name, value)));
        Self::Members(members)
    }

    /// Appends the members of `defaults` that an object with ordered members lacks.
    #[must_use]
    pub fn with_defaults(mut self, defaults: &Value) -> Self {
        if let Self::Members(members) = &mut self {
            for (name, value) in defaults.as_object().into_iter().flatten() {
                if members.iter().all(|(member, _)| member != name) {
                    members.push((name.clone(), Self::Leaf(value.clone())));
                }
            }
        }
        self
    }

    /// Replaces the value of a JSON object's member, if the member exists.
    pub fn replace(&mut self, name: &str, document: Self) {
        let Self::Members(members) = self else { return };
        if let Some((_, value)) = members.iter_mut().find(|(member, _)| member == name) {
            *value = document;
        }
    }

    /// Formats the CLI's output document as indented JSON. Like Go, it escapes `<`, `>` and `&` for
    /// use in web pages.
    pub fn json(&self) -> String {
        let text = serde_json::to_string_pretty(self).unwrap_or_default();
        text.replace('<', "\\u003c")
            .replace('>', "\\u003e")
            .replace('&', "\\u0026")
            .replace('\u{2028}', "\\u2028")
            .replace('\u{2029}', "\\u2029")
    }

    /// Converts the document to a JSON value, in which object members are sorted by name.
    pub fn value(&self) -> Value {
        serde_json::to_value(self).unwrap_or_default()
    }
}

impl Serialize for Document {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Leaf(value) => value.serialize(serializer),
            Self::Members(members) => {
                serializer.collect_map(members.iter().map(|(name, document)| (name, document)))
            }
            Self::List(items) => items.serialize(serializer),
        }
    }
}
