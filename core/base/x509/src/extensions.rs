//! The extensions of a certificate (RFC 5280, section 4.2).
//!
//! Each is decoded when it is needed, so a damaged one does not make a stored certificate unreadable.
//! A validation calls `check_extensions` before it relies on any of them.

use crate::{
    Cause, Certificate, GeneralName, NameConstraints, Oid,
    der::{
        BIT_STRING, BOOLEAN, FIELD_0, INTEGER, OCTET_STRING, OID, PLAIN_0, SEQUENCE, content,
        count, encode, fields, flag, identifier, items, optional, tagged,
    },
    oid, policies,
};

/// The names of the key usages in Vault's API, in the order of their bits.
pub const KEY_USAGES: [&str; 9] = [
    "DigitalSignature",
    "ContentCommitment",
    "KeyEncipherment",
    "DataEncipherment",
    "KeyAgreement",
    "CertSign",
    "CRLSign",
    "EncipherOnly",
    "DecipherOnly",
];

/// The bit `keyCertSign` of the key usage.
const CERT_SIGN: u16 = 1 << 5;

/// Reports whether the value of an extension is intact.
type IsIntact = fn(&[u8]) -> bool;

/// The extensions that this crate understands, each with the check of its value. Only these may be
/// critical.
const KNOWN: [(Oid, IsIntact); 12] = [
    (oid::BASIC_CONSTRAINTS, |it| basic_constraints(it).is_some()),
    (oid::KEY_USAGE, |it| key_usage(it).is_some()),
    (oid::EXT_KEY_USAGE, |it| purposes(it).is_some()),
    (oid::SUBJECT_ALT_NAME, |it| GeneralName::parse_all(it).is_some()),
    (oid::NAME_CONSTRAINTS, |it| NameConstraints::parse(it).is_some()),
    (oid::POLICIES, |it| policies::identifiers(it).is_some()),
    (oid::POLICY_MAPPINGS, |it| policies::mappings(it).is_some()),
    (oid::POLICY_CONSTRAINTS, |it| policies::constraints(it).is_some()),
    (oid::INHIBIT_ANY_POLICY, |it| it.starts_with(&[INTEGER]) && count(it).is_some()),
    (oid::CRL_DISTRIBUTION_POINTS, |it| items(it).is_some()),
    (oid::NETSCAPE_CERT_TYPE, |it| tagged(BIT_STRING, it).is_some()),
    (oid::OCSP_NO_CHECK, |_| true),
];

/// An extension of a certificate, a CRL or an OCSP message.
#[derive(Clone, Debug, PartialEq)]
pub struct Extension {
    /// Content of the object identifier. Some, such as those with a UUID, do not fit into an [`Oid`].
    pub id: Vec<u8>,
    /// Whether a reader that does not know the extension must refuse the certificate.
    pub is_critical: bool,
    /// The value in DER.
    pub value: Vec<u8>,
}

impl Extension {
    pub(crate) fn parse_all(list: &[u8]) -> Option<Vec<Self>> {
        items(list)?.into_iter().map(Self::parse).collect()
    }

    fn parse(extension: &[u8]) -> Option<Self> {
        let [id, critical, value] = fields([OID, BOOLEAN, OCTET_STRING], extension)?;
        Some(Self {
            id: content(id?)?.to_vec(),
            value: content(value?)?.to_vec(),
            is_critical: flag(critical)?,
        })
    }

    /// Returns the extension in DER.
    pub fn encode(&self) -> Vec<u8> {
        let critical: &[u8] = if self.is_critical { &[BOOLEAN, 1, 0xff] } else { &[] };
        encode(
            SEQUENCE,
            &[&encode(OID, &[&self.id]), critical, &encode(OCTET_STRING, &[&self.value])],
        )
    }

    pub(crate) fn is(&self, id: Oid) -> bool {
        self.id == id.as_bytes()
    }

    /// Returns the identifier in dotted form, or in hex if it has a very large number.
    fn label(&self) -> String {
        // Each number has 7 bits per byte, and ends with a byte below 0x80.
        let push = |sum: u128, byte: &u8| Some(sum.checked_mul(128)? | u128::from(byte & 0x7f));
        let numbers = self.id.split_inclusive(|byte| *byte < 0x80);
        let numbers: Option<Vec<_>> = numbers.map(|it| it.iter().try_fold(0, push)).collect();
        crate::name::shortened(&match numbers.as_deref() {
            Some([first, rest @ ..]) => {
                // The first number holds the first two parts, as 40 * first + second.
                let top = (first / 40).min(2);
                let start = format!("{top}.{}", first - top * 40);
                rest.iter().fold(start, |text, number| text + &format!(".{number}"))
            }
            _ => hex::encode(&self.id),
        })
    }
}

/// The side of a TLS connection for which a certificate is used.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Purpose {
    /// The extended key usage `clientAuth`.
    Client,
    /// The extended key usage `serverAuth`.
    Server,
}

impl Certificate {
    /// Returns the value of an extension in DER.
    pub fn extension(&self, id: Oid) -> Option<&[u8]> {
        self.extensions.iter().find(|it| it.is(id)).map(|it| it.value.as_slice())
    }

    /// Refuses unknown critical extensions, and known ones that are damaged or repeated.
    pub(crate) fn check_extensions(&self) -> Result<(), Cause> {
        let mut seen = Vec::new();
        for extension in &self.extensions {
            let damaged = || Err(Cause::DamagedExtension(extension.label()));
            match KNOWN.iter().find(|(id, _)| extension.is(*id)) {
                // Only version 3 may have extensions. Other programs would ignore this one.
                _ if !self.is_version_3 => return damaged(),
                Some((id, is_intact)) if is_intact(&extension.value) && !seen.contains(id) => {
                    seen.push(*id);
                }
                Some(_) => return damaged(),
                None if extension.is_critical => {
                    return Err(Cause::UnknownExtension(extension.label()));
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Returns the flag `cA`, and how many intermediate authorities may follow.
    pub fn basic_constraints(&self) -> Option<(bool, Option<usize>)> {
        basic_constraints(self.extension(oid::BASIC_CONSTRAINTS)?)
    }

    /// Reports whether the certificate has `CA:TRUE`.
    pub fn is_authority(&self) -> bool {
        matches!(self.basic_constraints(), Some((true, _)))
    }

    /// Returns the key usage. `digitalSignature` is the lowest bit.
    pub fn key_usage(&self) -> Option<u16> {
        key_usage(self.extension(oid::KEY_USAGE)?)
    }

    /// Reports whether the certificate has no key usage, or one with `keyCertSign`.
    pub fn may_sign_certificates(&self) -> bool {
        self.key_usage().is_none_or(|bits| bits & CERT_SIGN != 0)
    }

    /// Reports whether the certificate names no purposes, all purposes, or this one.
    pub fn allows(&self, purpose: Purpose) -> bool {
        let id = if purpose == Purpose::Client { oid::CLIENT_AUTH } else { oid::SERVER_AUTH };
        self.extension(oid::EXT_KEY_USAGE).is_none()
            || self.names_purpose(id)
            || self.names_purpose(oid::ANY_PURPOSE)
    }

    pub(crate) fn names_purpose(&self, id: Oid) -> bool {
        let all = self.extension(oid::EXT_KEY_USAGE).and_then(purposes);
        all.is_some_and(|all| all.contains(&id.as_bytes()))
    }

    /// Returns the subject alternative names.
    pub fn alt_names(&self) -> Vec<GeneralName> {
        self.extension(oid::SUBJECT_ALT_NAME).and_then(GeneralName::parse_all).unwrap_or_default()
    }

    /// Returns the identifier of the certificate's key.
    pub fn subject_key_id(&self) -> Option<&[u8]> {
        tagged(OCTET_STRING, self.extension(oid::SUBJECT_KEY_ID)?)
    }

    /// Returns the identifier of the issuer's key.
    pub fn authority_key_id(&self) -> Option<&[u8]> {
        let value = self.extension(oid::AUTHORITY_KEY_ID)?;
        let [id, _, _] = fields([PLAIN_0, FIELD_0 + 1, PLAIN_0 + 2], value)?;
        content(id?)
    }

    /// Returns the URLs of the OCSP servers that the certificate names.
    pub fn ocsp_urls(&self) -> Vec<String> {
        let all = self.extension(oid::AUTHORITY_INFO_ACCESS).and_then(items);
        all.into_iter().flatten().filter_map(ocsp_url).collect()
    }
}

/// Returns the URL in an `AccessDescription`, if it is that of an OCSP server.
fn ocsp_url(access: &[u8]) -> Option<String> {
    let [method, location] = items(access)?.try_into().ok()?;
    let GeneralName::Uri(url) = GeneralName::parse(location)? else { return None };
    if identifier(method)? == oid::OCSP.as_bytes() { Some(url) } else { None }
}

fn basic_constraints(value: &[u8]) -> Option<(bool, Option<usize>)> {
    let [is_authority, length] = fields([BOOLEAN, INTEGER], value)?;
    Some((flag(is_authority)?, optional(length, count)?))
}

/// Parses the value of the extension `keyUsage`. DER puts the first flag into the highest bit, so
/// the bits are reversed.
fn key_usage(value: &[u8]) -> Option<u16> {
    let [unused @ 0..8, bytes @ ..] = tagged(BIT_STRING, value)? else { return None };
    let byte = |index: usize| {
        let mask = if index + 1 == bytes.len() { u8::MAX << unused } else { u8::MAX };
        bytes.get(index).map_or(0, |byte| byte & mask)
    };
    Some(u16::from_be_bytes([byte(0), byte(1)]).reverse_bits())
}

/// Parses the value of the extension `extKeyUsage` into its identifiers.
fn purposes(value: &[u8]) -> Option<Vec<&[u8]>> {
    items(value)?.into_iter().map(identifier).collect()
}
