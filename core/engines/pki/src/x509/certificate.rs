//! Certificates, with their fields in the types from which the engine builds new ones.

use sdk::{Error, Result};
use x509::Signed;
use x509_cert::{
    der::{Decode, asn1::OctetString},
    spki::SubjectPublicKeyInfoRef,
};

use super::{
    AltNames, Constraints, DER_BYTES_MAX, Extension, KeyUsage, Name, NameConstraints, Oid, Scheme,
    Serial, check_size, check_unique, invalid, is_signed_by, oid, pem, pem_blocks,
};

/// A certificate in DER, with its fields.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Certificate {
    pub(crate) der: Vec<u8>,
    pub(crate) serial: Serial,
    pub(crate) subject: Name,
    pub(crate) issuer: Name,
    /// The `SubjectPublicKeyInfo`.
    pub(crate) public_key: Vec<u8>,
    pub(crate) not_before: i64,
    pub(crate) not_after: i64,
    pub(crate) extensions: Vec<Extension>,
    parsed: x509::Certificate,
}

impl Certificate {
    /// Parses a certificate. Nothing is verified.
    pub(crate) fn from_der(der: &[u8]) -> Result<Self> {
        check_size("the certificate", der.len(), DER_BYTES_MAX)?;
        let certificate = x509::Certificate::parse(der).and_then(Self::new).ok_or_else(|| {
            Error::invalid("error parsing certificate: it is damaged or is not X.509; get it again")
        })?;
        check_unique("error parsing certificate", &certificate.extensions)?;
        Ok(certificate)
    }

    fn new(parsed: x509::Certificate) -> Option<Self> {
        Some(Self {
            der: parsed.der.clone(),
            serial: Serial::from_bytes(&parsed.serial),
            subject: Name::from_der(&parsed.subject.der).ok()?,
            issuer: Name::from_der(&parsed.issuer.der).ok()?,
            public_key: parsed.public_key.clone(),
            not_before: *parsed.validity.start(),
            not_after: *parsed.validity.end(),
            extensions: parsed.extensions.iter().map(convert_extension).collect::<Option<_>>()?,
            parsed,
        })
    }

    /// Parses a parameter with exactly one certificate.
    pub(crate) fn from_pem(field: &str, text: &str) -> Result<Self> {
        let mut blocks = pem_blocks(field, text)?;
        blocks.retain(|it| Self::is_label(&it.label));
        match blocks.as_slice() {
            [block] => Self::from_der(&block.der).map_err(|error| invalid(field, error.public)),
            all => Err(Error::invalid(format!(
                "{field} contains {} certificates; send exactly one, in PEM format",
                all.len()
            ))),
        }
    }

    /// Reports whether a PEM block with this label contains a certificate.
    pub(crate) fn is_label(label: &str) -> bool {
        matches!(label, "CERTIFICATE" | "X509 CERTIFICATE")
    }

    pub(crate) fn pem(&self) -> String {
        pem("CERTIFICATE", &self.der)
    }

    pub(crate) fn common_name(&self) -> String {
        self.parsed.subject.common_name().to_owned()
    }

    pub(crate) fn alt_names(&self) -> Result<AltNames> {
        AltNames::of(&self.extensions)
    }

    pub(crate) fn constraints(&self) -> Constraints {
        // The pair has the flag `cA` and the maximum path length.
        match self.parsed.basic_constraints() {
            Some((true, length)) => {
                Constraints::Ca { path_length: length.map(|it| it.try_into().unwrap_or(u8::MAX)) }
            }
            Some(_) => Constraints::Leaf,
            None => Constraints::Absent,
        }
    }

    pub(crate) fn is_ca(&self) -> bool {
        matches!(self.constraints(), Constraints::Ca { .. })
    }

    /// Returns the limits that a CA sets for the names below it. Fails if they are malformed.
    pub(crate) fn name_constraints(&self) -> Result<Option<NameConstraints>> {
        let Some(value) = self.parsed.extension(oid::NAME_CONSTRAINTS) else { return Ok(None) };
        match NameConstraints::parse(value) {
            Some(constraints) => Ok(Some(constraints)),
            None => Err(Error::invalid("the name constraints of the certificate are malformed")),
        }
    }

    /// Fails if the fields break RFC 5280. Nodes of earlier releases cannot read such an issuer, and
    /// then fail for all issuers of its mount.
    pub(crate) fn check_form(&self) -> Result<()> {
        x509_cert::Certificate::from_der(&self.der).map(drop).map_err(|error| {
            Error::invalid(format!("error parsing certificate: {error}; issue it again"))
        })
    }

    /// Fails if clients would refuse this certificate because of the constraints of an issuer.
    pub(crate) fn check_names(&self, constraints: &NameConstraints) -> Result<()> {
        // Damaged alternative names would count as none.
        self.alt_names()?;
        let names = self.parsed.constrained_names(!self.is_ca());
        constraints.check(&names).map_err(|violation| {
            Error::invalid(format!(
                "{violation} of the issuer or its parents; use another name or issuer"
            ))
        })
    }

    pub(crate) fn key_usage(&self) -> Option<KeyUsage> {
        self.parsed.key_usage().map(KeyUsage)
    }

    pub(crate) fn subject_key_id(&self) -> Option<Vec<u8>> {
        self.parsed.subject_key_id().map(Vec::from)
    }

    pub(crate) fn authority_key_id(&self) -> Option<Vec<u8>> {
        self.parsed.authority_key_id().map(Vec::from)
    }

    /// Returns the public key without its algorithm.
    pub(crate) fn public_key_bits(&self) -> Vec<u8> {
        let info = SubjectPublicKeyInfoRef::from_der(&self.public_key);
        info.map(|it| it.subject_public_key.raw_bytes().to_vec()).unwrap_or_default()
    }

    /// Reports whether the certificate is for a [public key](super::Key::public_key). It may encode
    /// that key in another way, such as a compressed point.
    pub(crate) fn is_for_key(&self, public_key: &[u8]) -> bool {
        self.normalized_key().is_some_and(|own| own == public_key)
    }

    /// Returns the public key in the encoding of [`Key::public_key`](super::Key::public_key), to
    /// find the private key of this CA. Returns `None` if the engine cannot sign with such a key.
    pub(crate) fn signing_key(&self) -> Option<Vec<u8>> {
        Scheme::default().for_issuer(&self.public_key).ok()?;
        self.normalized_key()
    }

    fn normalized_key(&self) -> Option<Vec<u8>> {
        keypair::PublicKey::from_der(&self.public_key).ok().map(|key| key.der().to_vec())
    }

    /// Reports whether this certificate names `parent` as its issuer, and has its signature.
    pub(crate) fn is_signed_by(&self, parent: &Self) -> bool {
        self.issuer == parent.subject && is_signed_by(&self.der, &parent.public_key)
    }

    /// Reports whether `der` is this certificate. The signatures may differ, because anybody can turn
    /// an ECDSA signature into a second valid one.
    pub(crate) fn is_same(&self, der: &[u8]) -> bool {
        Signed::parse(&self.der).zip(Signed::parse(der)).is_some_and(|(a, b)| a.data == b.data)
    }
}

/// Converts a parsed extension into the type with which the engine writes extensions.
fn convert_extension(parsed: &x509::Extension) -> Option<Extension> {
    let extn_value = OctetString::new(parsed.value.as_slice()).ok()?;
    let extn_id = Oid::from_bytes(&parsed.id).ok()?;
    Some(Extension { extn_id, critical: parsed.is_critical, extn_value })
}
