//! The types and sizes of keys that a role accepts.

use std::collections::BTreeMap;

use keypair::{Curve, KeyKind};
use logical::FieldType;
use sdk::{Data, Error, Result};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use ssh_key::public::KeyData;

/// Sizes in bits, by the name of a key type. An empty map accepts all keys.
#[derive(Default, Serialize)]
#[serde(transparent)]
pub(crate) struct KeyLengths(BTreeMap<String, Vec<i64>>);

/// The type and size of a key.
pub(crate) struct KeyShape<'a> {
    /// Names of the type that a role must list with the size of the key.
    sized_names: &'a [&'a str],
    /// Names of the type that imply the size.
    exact_names: &'a [&'a str],
    bits: i64,
}

impl<'de> Deserialize<'de> for KeyLengths {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let sizes = |given| serde_json::from_value(FieldType::IntList.convert(&given).ok()?).ok();
        let entries = Data::deserialize(deserializer)?.into_iter();
        let converted: Option<_> =
            entries.map(|(name, given)| Some((name, sizes(given)?))).collect();
        let expected = "expected a number or a list of numbers for each key type";
        converted.map(Self).ok_or_else(|| D::Error::custom(expected))
    }
}

impl KeyLengths {
    /// Reports whether the role accepts all keys.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Fails unless the role accepts keys of this type and size.
    pub(crate) fn check(&self, key: &KeyShape<'_>) -> Result<()> {
        let sizes = |name: &&str| self.0.get(*name).map(Vec::as_slice).unwrap_or_default();
        if self.0.is_empty()
            || key.sized_names.iter().any(|name| sizes(name).contains(&key.bits))
            || key.exact_names.iter().any(|name| !sizes(name).is_empty())
        {
            return Ok(());
        }
        let name = key.sized_names.iter().chain(key.exact_names).next().unwrap_or(&"unknown");
        let why = match key.sized_names.iter().any(|name| self.0.contains_key(*name)) {
            true => format!("key is of an invalid size: {}", key.bits),
            false => format!("key of type {name} is not allowed"),
        };
        Err(Error::invalid(format!(
            "public_key failed to meet the key requirements: {why}; see allowed_user_key_lengths \
             of the role"
        )))
    }
}

impl KeyShape<'static> {
    /// Returns the shape of a key that the server would generate.
    pub(crate) fn of_kind(kind: KeyKind) -> Self {
        let (sized_names, exact_names): (&[&str], &[&str]) = match kind {
            KeyKind::Rsa(_) => (&["rsa", "ssh-rsa"], &[]),
            KeyKind::Ecdsa(Curve::P256) => (&["ecdsa", "ec"], &["ecdsa-sha2-nistp256"]),
            KeyKind::Ecdsa(Curve::P384) => (&["ecdsa", "ec"], &["ecdsa-sha2-nistp384"]),
            KeyKind::Ecdsa(Curve::P521) => (&["ecdsa", "ec"], &["ecdsa-sha2-nistp521"]),
            KeyKind::Ed25519 => (&[], &["ed25519", "ssh-ed25519"]),
        };
        Self { sized_names, exact_names, bits: kind.bits().into() }
    }

    /// Returns the shape of a client's key. A key on a FIDO token counts as a key of its curve.
    pub(crate) fn of_key(key: &KeyData) -> Self {
        let kind = match key {
            KeyData::Rsa(key) => KeyKind::Rsa(key.key_size()),
            KeyData::Ecdsa(key) => KeyKind::Ecdsa(crate::public_key::curve(key.curve())),
            KeyData::SkEcdsaSha2NistP256(_) => KeyKind::Ecdsa(Curve::P256),
            KeyData::Ed25519(_) | KeyData::SkEd25519(_) => KeyKind::Ed25519,
            KeyData::Dsa(key) => {
                let bits = i64::try_from(key.p().as_bytes().len() * 8).unwrap_or(0);
                return Self { sized_names: &["dsa", "ssh-dss"], exact_names: &[], bits };
            }
            _ => return Self { sized_names: &[], exact_names: &[], bits: 0 },
        };
        Self::of_kind(kind)
    }
}
