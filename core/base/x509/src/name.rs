//! The subject or issuer of a certificate or a CRL.

use crate::{
    Oid,
    der::{OID, SET, items, items_of, tagged, text},
    oid,
};

/// A distinguished name. As in OpenSSL, comparisons ignore the string types, the case of ASCII
/// letters, and repeated or outer spaces.
#[derive(Clone, Debug)]
pub struct Name {
    /// The original bytes.
    pub der: Vec<u8>,
    /// The identifiers and values of the attributes whose values are text.
    attributes: Vec<(Oid, String)>,
    /// Each set of attributes in the form that is compared.
    canonical: Vec<Vec<Vec<u8>>>,
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.canonical == other.canonical
    }
}

impl Name {
    /// Parses a name in DER.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let mut attributes = Vec::new();
        let mut canonical = Vec::new();
        for set in items(der)? {
            let mut members = Vec::new();
            for attribute in items_of(SET, set)? {
                let [id, value] = items(attribute)?.try_into().ok()?;
                let Some(text) = text(value) else {
                    members.push(attribute.to_vec());
                    continue;
                };

                let words: Vec<_> = text.split_ascii_whitespace().collect();
                members.push([id, words.join(" ").to_ascii_lowercase().as_bytes()].concat());
                // The storage keys of CRLs and roles are derived from these attributes, so the
                // selection must not change.
                attributes.extend(Oid::from_bytes(tagged(OID, id)?).ok().map(|id| (id, text)));
            }

            members.sort_unstable();
            if !members.is_empty() {
                canonical.push(members);
            }
        }
        Some(Self { der: der.to_vec(), attributes, canonical })
    }

    /// Returns the values of an attribute.
    pub fn values(&self, id: Oid) -> impl Iterator<Item = &str> {
        let found = self.attributes.iter().filter(move |(it, _)| *it == id);
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the values of all attributes.
    pub fn texts(&self) -> Vec<&str> {
        self.attributes.iter().map(|(_, value)| value.as_str()).collect()
    }

    /// Returns the last common name, as Go does, or an empty text.
    pub fn common_name(&self) -> &str {
        self.values(oid::COMMON_NAME).last().unwrap_or_default()
    }

    /// Returns a short text that names the holder in messages.
    pub fn label(&self) -> String {
        match self.common_name() {
            "" => shortened(&self.texts().join(", ")),
            name => shortened(name),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.canonical.is_empty()
    }

    /// Reports whether this name lies in the subtree `base`: it begins with the same attribute
    /// sets.
    pub(crate) fn starts_with(&self, base: &Self) -> bool {
        self.canonical.starts_with(&base.canonical)
    }
}

/// Limits a text that a peer has chosen, for use in a message.
pub(crate) fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 256;
    text.chars().take(CHARS_MAX).collect()
}
