//! Parsed certificates.

use sdk::{Error, Result};
use x509_cert::{
    der::{Decode, asn1::OctetString},
    ext::pkix::{self, AuthorityKeyIdentifier, BasicConstraints},
    spki::SubjectPublicKeyInfoRef,
};

use super::{
    AltNames, Constraints, DER_BYTES_MAX, Extension, KeyUsage, Name, NameConstraints, Oid, Serial,
    Subject, check_size, check_unique, encode, find_extension, invalid, is_signed_by, oid, pem,
    pem_blocks, signed_content, times::seconds,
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
}

impl Certificate {
    /// Parses a certificate. Nothing is verified.
    pub(crate) fn from_der(der: &[u8]) -> Result<Self> {
        check_size("the certificate", der.len(), DER_BYTES_MAX)?;
        let parsed = x509_cert::Certificate::from_der(der)
            .map_err(|error| Error::invalid(format!("error parsing certificate: {error}")))?;
        let fields = parsed.tbs_certificate();
        let extensions = fields.extensions().cloned().unwrap_or_default();
        check_unique("error parsing certificate", &extensions)?;
        Ok(Self {
            der: der.to_vec(),
            serial: Serial::from_bytes(fields.serial_number().as_bytes()),
            subject: fields.subject().clone(),
            issuer: fields.issuer().clone(),
            public_key: encode(fields.subject_public_key_info())?,
            not_before: seconds(fields.validity().not_before),
            not_after: seconds(fields.validity().not_after),
            extensions,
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
        Subject::of(&self.subject).common_name
    }

    pub(crate) fn alt_names(&self) -> Result<AltNames> {
        AltNames::of(&self.extensions)
    }

    pub(crate) fn constraints(&self) -> Constraints {
        match self.decode::<BasicConstraints>(oid::BASIC_CONSTRAINTS) {
            Some(it) if it.ca => Constraints::Ca { path_length: it.path_len_constraint },
            Some(_) => Constraints::Leaf,
            None => Constraints::Absent,
        }
    }

    pub(crate) fn is_ca(&self) -> bool {
        matches!(self.constraints(), Constraints::Ca { .. })
    }

    /// Returns the limits that a CA sets for the names below it. Fails if they are malformed.
    pub(crate) fn name_constraints(&self) -> Result<Option<NameConstraints>> {
        let value = find_extension(&self.extensions, oid::NAME_CONSTRAINTS);
        value.map(NameConstraints::from_der).transpose()
    }

    pub(crate) fn key_usage(&self) -> Option<KeyUsage> {
        self.decode::<pkix::KeyUsage>(oid::KEY_USAGE).map(|it| KeyUsage(it.0.bits()))
    }

    pub(crate) fn subject_key_id(&self) -> Option<Vec<u8>> {
        self.decode::<OctetString>(oid::SUBJECT_KEY_ID).map(|it| it.as_bytes().to_vec())
    }

    pub(crate) fn authority_key_id(&self) -> Option<Vec<u8>> {
        let found = self.decode::<AuthorityKeyIdentifier>(oid::AUTHORITY_KEY_ID)?;
        Some(found.key_identifier?.as_bytes().to_vec())
    }

    /// Returns the public key without its algorithm, which is what OCSP hashes.
    pub(crate) fn public_key_bits(&self) -> Vec<u8> {
        let info = SubjectPublicKeyInfoRef::from_der(&self.public_key);
        info.map(|it| it.subject_public_key.raw_bytes().to_vec()).unwrap_or_default()
    }

    /// Reports whether this certificate names `parent` as its issuer, and has its signature.
    pub(crate) fn is_signed_by(&self, parent: &Self) -> bool {
        self.issuer == parent.subject && is_signed_by(&self.der, &parent.public_key)
    }

    /// Reports whether `der` is this certificate. The signatures may differ, because anybody can turn
    /// an ECDSA signature into a second valid one.
    pub(crate) fn is_same(&self, der: &[u8]) -> bool {
        signed_content(&self.der).is_some_and(|own| Some(own) == signed_content(der))
    }

    fn decode<'a, T: Decode<'a>>(&'a self, oid: Oid) -> Option<T> {
        T::from_der(find_extension(&self.extensions, oid)?).ok()
    }
}
