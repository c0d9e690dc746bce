//! Alternative names of certificates, which are also the subtrees of name constraints.

use std::{fmt, net::IpAddr};

use crate::{
    Name,
    der::{FIELD_0, content, identifier, items, items_of, tagged},
};

/// A `GeneralName` of RFC 5280.
#[derive(Clone, Debug, PartialEq)]
pub enum GeneralName {
    /// A host name.
    Dns(String),
    /// An e-mail address.
    Email(String),
    /// A URI.
    Uri(String),
    /// The bytes of an IP address. In a name constraint, the mask follows.
    Ip(Vec<u8>),
    /// A distinguished name.
    Directory(Name),
    /// An `otherName`: the content of its identifier, and its value in DER.
    Other(Vec<u8>, Vec<u8>),
    /// A name of the rare type with this tag.
    Unsupported(u8),
}

impl GeneralName {
    /// Parses the value of the extension `subjectAltName`.
    pub fn parse_all(value: &[u8]) -> Option<Vec<Self>> {
        items(value)?.into_iter().map(Self::parse).collect()
    }

    pub(crate) fn parse(value: &[u8]) -> Option<Self> {
        let bytes = content(value)?;
        let text = || String::from_utf8_lossy(bytes).into_owned();
        // The low bits of the tag are the number of the alternative in RFC 5280, section 4.2.1.6.
        Some(match *value.first()? {
            0xa0 => {
                let [id, value] = items_of(FIELD_0, value)?.try_into().ok()?;
                Self::Other(identifier(id)?.to_vec(), tagged(FIELD_0, value)?.to_vec())
            }
            0x81 => Self::Email(text()),
            0x82 => Self::Dns(text()),
            0xa4 => Self::Directory(Name::parse(bytes)?),
            0x86 => Self::Uri(text()),
            0x87 => Self::Ip(bytes.to_vec()),
            // x400Address, ediPartyName and registeredID
            tag @ (0xa3 | 0xa5 | 0x88) => Self::Unsupported(tag),
            _ => return None,
        })
    }

    /// Returns the IP address, if the name is a valid one.
    pub fn address(&self) -> Option<IpAddr> {
        let Self::Ip(bytes) = self else { return None };
        let short = <[u8; 4]>::try_from(bytes.as_slice()).map(IpAddr::from);
        short.or_else(|_| <[u8; 16]>::try_from(bytes.as_slice()).map(IpAddr::from)).ok()
    }
}

impl From<IpAddr> for GeneralName {
    fn from(address: IpAddr) -> Self {
        Self::Ip(match address {
            IpAddr::V4(it) => it.octets().to_vec(),
            IpAddr::V6(it) => it.octets().to_vec(),
        })
    }
}

impl fmt::Display for GeneralName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.address()) {
            (_, Some(address)) => write!(f, "{address}"),
            (Self::Dns(text) | Self::Email(text) | Self::Uri(text), _) => f.write_str(text),
            (Self::Directory(name), _) => f.write_str(&name.texts().join(", ")),
            (Self::Other(_, value), _) => f.write_str(&crate::der::text(value).unwrap_or_default()),
            (Self::Ip(_) | Self::Unsupported(_), _) => f.write_str("(unsupported type)"),
        }
    }
}
