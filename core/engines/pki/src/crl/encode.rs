//! The encoding and the signature of a CRL (RFC 5280, section 5).

use sdk::{Error, Result};
use x509_cert::{
    Version,
    crl::{RevokedCert, TbsCertList},
    der::{
        Decode,
        asn1::{OctetString, Uint},
    },
    ext::pkix::AuthorityKeyIdentifier,
    serial_number::SerialNumber,
};

use crate::{
    issuers::Signer,
    x509::{self, Extension, Oid, Serial},
};

pub(super) const CRL_NUMBER: Oid = Oid::new_unwrap("2.5.29.20");
pub(super) const DELTA_CRL_INDICATOR: Oid = Oid::new_unwrap("2.5.29.27");
pub(super) const PEM_LABEL: &str = "X509 CRL";

/// One certificate on a CRL.
#[derive(PartialEq)]
pub(super) struct Revoked {
    pub(super) serial: Serial,
    pub(super) time: i64,
    pub(super) extensions: Vec<Extension>,
}

/// A CRL before it is signed. Times are Unix seconds.
#[derive(PartialEq)]
pub(super) struct Draft {
    pub(super) signer: Signer,
    pub(super) number: u64,
    /// For a delta CRL, the number of its complete CRL.
    pub(super) base_number: Option<u64>,
    pub(super) this_update: i64,
    pub(super) next_update: i64,
    pub(super) revoked: Vec<Revoked>,
    pub(super) extensions: Vec<Extension>,
}

impl Draft {
    /// Returns the signed CRL in DER. Signing can be slow, so call this in `cx.compute`.
    pub(super) fn sign(&self) -> Result<Vec<u8>> {
        let issuer = &self.signer.issuer;
        let revoked: Vec<_> = self.revoked.iter().map(Revoked::encode).collect::<Result<_>>()?;
        let list: TbsCertList = TbsCertList {
            version: Version::V2,
            signature: self.signer.algorithm(issuer.revocation_scheme())?,
            issuer: issuer.certificate.subject.clone(),
            this_update: x509::time(self.this_update)?,
            next_update: Some(x509::time(self.next_update)?),
            revoked_certificates: (!revoked.is_empty()).then_some(revoked),
            crl_extensions: Some(self.all_extensions()?),
        };
        self.signer.sign_and_wrap(issuer.revocation_scheme(), &x509::encode(&list)?)
    }

    fn all_extensions(&self) -> Result<Vec<Extension>> {
        let certificate = &self.signer.issuer.certificate;
        let key_id = certificate
            .subject_key_id()
            .unwrap_or_else(|| crypto::hash::sha1(&certificate.public_key_bits()).to_vec());
        let authority = AuthorityKeyIdentifier {
            key_identifier: Some(OctetString::new(key_id).map_err(Error::internal)?),
            authority_cert_issuer: None,
            authority_cert_serial_number: None,
        };

        // Of these extensions, only the delta CRL indicator is critical (`true`).
        let mut extensions = vec![
            x509::extension(x509::oid::AUTHORITY_KEY_ID, false, &authority)?,
            x509::extension(CRL_NUMBER, false, &self.number)?,
        ];
        if let Some(base) = &self.base_number {
            extensions.push(x509::extension(DELTA_CRL_INDICATOR, true, base)?);
        }
        extensions.extend(self.extensions.iter().cloned());
        Ok(extensions)
    }
}

impl Revoked {
    fn encode(&self) -> Result<RevokedCert> {
        Ok(RevokedCert {
            serial_number: serial_number(&self.serial)?,
            revocation_date: x509::time(self.time)?,
            crl_entry_extensions: (!self.extensions.is_empty()).then(|| self.extensions.clone()),
        })
    }
}

/// Converts a serial number for a CRL. Other CAs issue 20 bytes with the highest bit set.
/// `SerialNumber::new` rejects those, but decoding them from DER works.
pub(super) fn serial_number(serial: &Serial) -> Result<SerialNumber> {
    let integer = x509::encode(&Uint::new(serial.as_bytes()).map_err(Error::internal)?)?;
    SerialNumber::from_der(&integer)
        .map_err(|_| Error::invalid("a serial number on a CRL must have at most 20 bytes"))
}
