//! Names of HSM keys, and the search for a key in the PKCS#11 token.

use std::fmt;

use cryptoki::{
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::Session,
};
use plugin_api::{Error, ErrorKind, Result};

use crate::{error::convert, mechanism::Mechanism};

/// Label and ID of an HSM key. `Display` writes them in the form that OpenBao stores: `label:id`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct KeyName {
    /// Label of the HSM key, or empty if the ID is enough.
    label: String,
    /// Hexadecimal ID of the HSM key as in the configuration, or empty if the label is enough.
    hex: String,
    id: Vec<u8>,
}

impl KeyName {
    /// Creates the name of an HSM key from its label and ID. Returns `None` if `hex` is not
    /// hexadecimal.
    pub(crate) fn new(label: &str, hex: &str) -> Option<Self> {
        let id = hex::decode(hex).ok()?;
        Some(Self { label: label.to_owned(), hex: hex.to_owned(), id })
    }

    /// Parses the name of an HSM key, as stored with the secret that the key has encrypted.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (label, hex) = text.rsplit_once(':')?;
        // OpenBao ignores an ID that is not hexadecimal, but stores it.
        let name = Self::new(label, hex).or_else(|| Self::new(label, ""));
        name.filter(|name| !name.label.is_empty() || !name.id.is_empty())
    }

    fn attributes(&self) -> Vec<Attribute> {
        let label = (!self.label.is_empty()).then(|| Attribute::Label(self.label.clone().into()));
        let id = (!self.id.is_empty()).then(|| Attribute::Id(self.id.clone()));
        label.into_iter().chain(id).collect()
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.label, self.hex)
    }
}

/// Finds the decryption key in the HSM, and returns its PKCS#11 mechanism and handle. Without a
/// `wanted` mechanism, an AES key comes before an RSA key.
pub(crate) fn find(
    session: &Session,
    name: &KeyName,
    wanted: Option<Mechanism>,
) -> Result<(Mechanism, ObjectHandle)> {
    let is_wanted = |mechanism: &Mechanism| wanted.is_none_or(|wanted| wanted == *mechanism);
    for mechanism in Mechanism::ALL.into_iter().filter(is_wanted) {
        if let Some(key) = find_one(session, mechanism.key_attributes(), name.attributes())? {
            return Ok((mechanism, key));
        }
    }
    let message = "the token has no such key; check \"key_label\", \"key_id\" and \"mechanism\"";
    Err(Error::new(ErrorKind::PermissionDenied, message))
}

/// Finds the public key that belongs to a private RSA key in the HSM.
pub(crate) fn find_public(
    session: &Session,
    name: &KeyName,
    private_key: ObjectHandle,
) -> Result<ObjectHandle> {
    let class = [Attribute::Class(ObjectClass::PUBLIC_KEY), Attribute::KeyType(KeyType::RSA)];
    if let Some(key) = find_one(session, class.clone(), name.attributes())? {
        return Ok(key);
    }
    // The public key may have another label.
    let id = session.get_attributes(private_key, &[AttributeType::Id]).map_err(convert)?;
    let has_id = id.iter().any(|id| matches!(id, Attribute::Id(id) if !id.is_empty()));
    let key = if has_id { find_one(session, class, id)? } else { None };
    key.ok_or_else(|| {
        let message = "the token has no public key for the private key; import it with the same ID";
        Error::new(ErrorKind::PermissionDenied, message)
    })
}

/// Returns the object that has all these attributes, if there is one. Fails if there are several.
fn find_one(
    session: &Session,
    class: [Attribute; 2],
    name: Vec<Attribute>,
) -> Result<Option<ObjectHandle>> {
    let attributes: Vec<_> = class.into_iter().chain(name).collect();
    match session.find_objects(&attributes).map_err(convert)?.as_slice() {
        [] => Ok(None),
        [key] => Ok(Some(*key)),
        _ => {
            let message = "the token has several keys with this name; set \"key_id\"";
            Err(Error::new(ErrorKind::PermissionDenied, message))
        }
    }
}
