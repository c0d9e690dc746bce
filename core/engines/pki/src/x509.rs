//! Certificates, signing requests and keys, as this engine writes them with `x509-cert` and
//! `keypair`. The crate `x509` reads certificates, and has the rules for their names.
//!
//! Times are seconds since 1970, because the end of the year 9999 is outside the range of `jiff`.

mod alt_names;
mod certificate;
mod csr;
mod key;
mod name_constraints;
mod serial;
mod subject;
mod template;
mod times;
mod usage;

use ::x509::Signed;
pub(crate) use ::x509::{NameConstraints, oid};
use sdk::{Error, Result};
use x509_cert::der::{
    Decode, Encode, Tag, TagNumber,
    asn1::{AnyRef, Ia5String, OctetString},
};
pub(crate) use x509_cert::{der::asn1::ObjectIdentifier as Oid, ext::Extension, name::Name};

pub(crate) use self::{
    alt_names::{AltNames, OtherName},
    certificate::Certificate,
    csr::Csr,
    key::{Key, KeySpec, KeyStructure, KeyType, Scheme},
    name_constraints::NameLimits,
    serial::Serial,
    subject::Subject,
    template::{Constraints, Parent, Policy, Template, Urls, distribution_points, key_id},
    times::{format_time, parse_time, time},
    usage::{KeyUsage, ext_key_usage},
};

/// Maximum size of a parameter with PEM blocks.
const PEM_BYTES_MAX: usize = 512 << 10;
/// Maximum size of a certificate or a signing request, in DER.
const DER_BYTES_MAX: usize = 64 << 10;

/// Parses an object identifier in dotted form.
pub(crate) fn parse_oid(field: &str, text: &str) -> Result<Oid> {
    Oid::new(text.trim()).map_err(|_| {
        Error::invalid(format!("{field}: {text:?} is not an OID; write it like 1.3.6.1.4.1.311"))
    })
}

/// Returns a PEM block without a final line end, as Vault does.
pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    let mut text = keypair::pem::encode(label, der);
    text.truncate(text.trim_end().len());
    text
}

/// Returns the PEM blocks of a parameter.
pub(crate) fn pem_blocks(field: &str, text: &str) -> Result<Vec<keypair::pem::Block>> {
    check_size(field, text.len(), PEM_BYTES_MAX)?;
    keypair::pem::blocks(text.as_bytes()).map_err(|error| invalid(field, error))
}

/// Returns a value in DER.
pub(crate) fn encode(value: &impl Encode) -> Result<Vec<u8>> {
    value.to_der().map_err(Error::internal)
}

/// Returns an extension with this value.
pub(crate) fn extension(oid: Oid, critical: bool, value: &impl Encode) -> Result<Extension> {
    let extn_value = OctetString::new(encode(value)?).map_err(Error::internal)?;
    Ok(Extension { extn_id: oid, critical, extn_value })
}

/// Returns bytes in the form `1a:2b`.
pub(crate) fn hex_colons(bytes: &[u8]) -> String {
    hex_with(":", bytes)
}

/// Reports whether a certificate, a signing request or a CRL has a signature by a public key.
pub(crate) fn is_signed_by(signed: &[u8], public_key: &[u8]) -> bool {
    let Ok(key) = keypair::PublicKey::from_der(public_key) else { return false };
    let Some(signed) = Signed::parse(signed) else { return false };
    let Ok(algorithm) = x509_cert::AlgorithmIdentifier::from_der(signed.algorithm) else {
        return false;
    };

    keypair::x509::verify(&key, &algorithm, signed.data, signed.signature)
}

/// Returns bytes in hexadecimal, with a separator between them.
fn hex_with(separator: &str, bytes: &[u8]) -> String {
    let digits = hex::encode(bytes);
    let pairs = (0..digits.len()).step_by(2).filter_map(|start| digits.get(start..start + 2));
    pairs.collect::<Vec<_>>().join(separator)
}

/// Returns the DER value with this tag whose content consists of `parts`.
fn wrap(tag: Tag, parts: &[&[u8]]) -> Result<Vec<u8>> {
    encode(&AnyRef::new(tag, &parts.concat()).map_err(Error::internal)?)
}

/// Returns the tag of the field `[number]` that contains other values.
const fn field_tag(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: true, number: TagNumber(number) }
}

/// Converts a text to an ASCII string of ASN.1. `what` begins the error.
fn ia5(what: &str, text: &str) -> Result<Ia5String> {
    Ia5String::new(text)
        .map_err(|_| Error::invalid(format!("{what} {text:?} must consist of ASCII characters")))
}

fn find_extension(extensions: &[Extension], oid: Oid) -> Option<&[u8]> {
    extensions.iter().find(|it| it.extn_id == oid).map(|it| it.extn_value.as_bytes())
}

/// Refuses a repeated extension, because programs disagree on which one counts.
fn check_unique(field: &str, extensions: &[Extension]) -> Result<()> {
    let mut seen = std::collections::BTreeSet::new();
    match extensions.iter().find(|it| !seen.insert(it.extn_id)) {
        Some(it) => Err(invalid(field, format!("the extension {} appears twice", it.extn_id))),
        None => Ok(()),
    }
}

fn check_size(field: &str, bytes: usize, bytes_max: usize) -> Result<()> {
    if bytes > bytes_max {
        return Err(Error::invalid(format!("{field} has {bytes} bytes, the limit is {bytes_max}")));
    }
    Ok(())
}

fn invalid(field: &str, cause: impl std::fmt::Display) -> Error {
    Error::invalid(format!("{field}: {cause}"))
}
