//! Certificate signing requests (PKCS #10).

use sdk::{Error, Result};
use x509_cert::{
    der::{Decode, Tag},
    request::CertReq,
};

use super::{
    AltNames, DER_BYTES_MAX, Extension, Key, Name, Oid, Scheme, check_size, check_unique, encode,
    field_tag, invalid, is_signed_by, pem_blocks, wrap,
};

const EXTENSION_REQUEST: Oid = Oid::new_unwrap("1.2.840.113549.1.9.14");

/// A signing request. Its signature is valid, unless it is [unverified](Self::unverified).
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Csr {
    pub(crate) subject: Name,
    /// The `SubjectPublicKeyInfo`.
    pub(crate) public_key: Vec<u8>,
    pub(crate) alt_names: AltNames,
    /// All requested extensions, including that of `alt_names`.
    pub(crate) extensions: Vec<Extension>,
}

impl Csr {
    /// Parses the first request of a PEM text, and verifies its signature.
    pub(crate) fn from_pem(field: &str, text: &str) -> Result<Self> {
        Self::from_der(field, &first_request(field, text)?.der)
    }

    /// Parses a request, and verifies its signature.
    pub(crate) fn from_der(field: &str, der: &[u8]) -> Result<Self> {
        let csr = Self::parse(field, der)?;
        keypair::PublicKey::from_der(&csr.public_key).map_err(|error| invalid(field, error))?;
        if !is_signed_by(der, &csr.public_key) {
            return Err(invalid(field, "request signature invalid; create the request again"));
        }
        Ok(csr)
    }

    /// Parses the request that [`from_pem`](Self::from_pem) would, without the cost of the signature.
    pub(crate) fn unverified(text: &str) -> Result<Self> {
        Self::parse("csr", &first_request("csr", text)?.der)
    }

    fn parse(field: &str, der: &[u8]) -> Result<Self> {
        check_size(field, der.len(), DER_BYTES_MAX)?;
        let info = CertReq::from_der(der).map_err(|error| malformed(field, error))?.info;
        let public_key = encode(&info.public_key)?;

        let mut extensions = Vec::new();
        let requests = info.attributes.iter().filter(|it| it.oid == EXTENSION_REQUEST);
        for value in requests.flat_map(|it| it.values.iter()) {
            let requested = value.decode_as::<Vec<Extension>>();
            extensions.extend(requested.map_err(|error| malformed(field, error))?);
        }
        check_unique(field, &extensions)?;

        let alt_names = AltNames::of(&extensions).map_err(|error| invalid(field, error.public))?;
        Ok(Self { subject: info.subject, public_key, alt_names, extensions })
    }

    /// Returns the request in DER, with `alt_names` as a further extension.
    pub(crate) fn sign(&self, key: &Key, scheme: Scheme) -> Result<Vec<u8>> {
        let mut extensions = self.extensions.clone();
        if !self.alt_names.is_empty() {
            // The extension is critical if it alone names the subject (RFC 5280, 4.2.1.6).
            extensions.insert(0, self.alt_names.to_extension(self.subject.is_empty())?);
        }

        let mut attribute = Vec::new();
        if !extensions.is_empty() {
            let values = wrap(Tag::Set, &[&encode(&extensions)?])?;
            attribute = wrap(Tag::Sequence, &[&encode(&EXTENSION_REQUEST)?, &values])?;
        }

        let version = encode(&0_u8)?;
        let attributes = wrap(field_tag(0), &[&attribute])?;
        let fields: [&[u8]; 4] = [&version, &encode(&self.subject)?, &self.public_key, &attributes];
        let content = wrap(Tag::Sequence, &fields)?;
        check_size("the signing request", content.len(), DER_BYTES_MAX)?;

        key.sign_and_wrap(scheme, &content)
    }
}

fn first_request(field: &str, text: &str) -> Result<keypair::pem::Block> {
    let mut blocks = pem_blocks(field, text)?.into_iter();
    blocks.find(|it| it.label.ends_with("CERTIFICATE REQUEST")).ok_or_else(|| {
        Error::invalid(format!(
            "{field} contains no data; send a PEM block with the label CERTIFICATE REQUEST"
        ))
    })
}

fn malformed(field: &str, error: x509_cert::der::Error) -> Error {
    invalid(field, format!("certificate request could not be parsed: {error}"))
}
