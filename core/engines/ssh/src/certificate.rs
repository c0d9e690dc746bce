//! The encoding and the signature of certificates (OpenSSH's PROTOCOL.certkeys).
//!
//! The builder of `ssh-key` is not used. In debug builds it verifies each certificate with
//! cryptographic crates that the server does not contain.

use std::collections::BTreeMap;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use keypair::{Digest, Format, KeyKind, PrivateKey, Scheme};
use sdk::{Error, JsonSchema, Result};
use serde::Serialize;
use ssh_key::{
    Mpint,
    certificate::{CertType, OptionsMap},
    encoding::{self, Encode},
    public::KeyData,
};

/// Critical options or extensions, by name.
pub(crate) type Options = BTreeMap<String, String>;

/// What a certificate allows, and for how long.
#[derive(PartialEq)]
pub(crate) struct Terms {
    pub(crate) cert_type: CertType,
    /// Names of users or hosts. Without names, the certificate is valid for all.
    pub(crate) principals: Vec<String>,
    /// Unix time at which the certificate becomes valid.
    pub(crate) valid_after: u64,
    /// Unix time at which the certificate expires.
    pub(crate) valid_before: u64,
    pub(crate) critical_options: Options,
    pub(crate) extensions: Options,
}

/// A certificate that is not signed yet.
#[derive(PartialEq)]
pub(crate) struct Draft {
    pub(crate) key: KeyData,
    pub(crate) key_id: String,
    pub(crate) terms: Terms,
    /// Hash algorithm of the signature, if the issuer has an RSA key.
    pub(crate) rsa_digest: Digest,
}

/// The key with which an issuer signs.
pub(crate) struct Signer {
    pub(crate) private: PrivateKey,
    pub(crate) public: KeyData,
}

#[derive(Clone, JsonSchema, Serialize)]
pub(crate) struct Certificate {
    /// Serial number in hexadecimal.
    serial_number: String,
    /// The certificate, as the content of a file such as id_ed25519-cert.pub.
    signed_key: String,
}

impl PartialEq for Signer {
    fn eq(&self, other: &Self) -> bool {
        self.public == other.public
    }
}

impl Signer {
    /// Signs a certificate with a random serial number.
    pub(crate) fn sign(&self, draft: &Draft) -> Result<Certificate> {
        let serial = u64::from_be_bytes(crypto::random::bytes());
        let mut bytes = self.signed_part(draft, serial).map_err(Error::internal)?;
        let signature = self.signature(&bytes, draft.rsa_digest)?;
        signature.encode(&mut bytes).map_err(Error::internal)?;
        let name = draft.key.algorithm().to_certificate_type();
        Ok(Certificate {
            serial_number: format!("{serial:x}"),
            signed_key: format!("{name} {}\n", BASE64_STANDARD.encode(bytes)),
        })
    }

    /// Encodes all fields of a certificate that come before its signature, in their fixed order.
    fn signed_part(&self, draft: &Draft, serial: u64) -> encoding::Result<Vec<u8>> {
        let algorithm = draft.key.algorithm();
        let mut bytes = Vec::new();
        algorithm.to_certificate_type().encode(&mut bytes)?;
        let nonce: [u8; 32] = crypto::random::bytes();
        nonce.as_slice().encode(&mut bytes)?;
        // The certificate has the fields of the key without the name of its type.
        bytes.extend(draft.key.encode_vec()?.into_iter().skip(algorithm.encoded_len()?));

        let terms = &draft.terms;
        serial.encode(&mut bytes)?;
        terms.cert_type.encode(&mut bytes)?;
        draft.key_id.encode(&mut bytes)?;
        terms.principals.encode(&mut bytes)?;
        terms.valid_after.encode(&mut bytes)?;
        terms.valid_before.encode(&mut bytes)?;
        OptionsMap(terms.critical_options.clone()).encode(&mut bytes)?;
        OptionsMap(terms.extensions.clone()).encode(&mut bytes)?;

        let reserved = "";
        reserved.encode(&mut bytes)?;
        self.public.encode_prefixed(&mut bytes)?;
        Ok(bytes)
    }

    /// Returns the name of the algorithm and the signature (RFC 8332, RFC 5656 and RFC 8709).
    fn signature(&self, message: &[u8], rsa_digest: Digest) -> Result<Vec<u8>> {
        let kind = self.private.kind();
        let algorithm = self.public.algorithm();
        let (name, digest) = match (kind, rsa_digest) {
            (KeyKind::Rsa(_), Digest::Sha512) => ("rsa-sha2-512", Digest::Sha512),
            (KeyKind::Rsa(_), _) => ("rsa-sha2-256", Digest::Sha256),
            _ => (algorithm.as_str(), kind.default_digest()),
        };

        let scheme = Scheme { format: Format::Fixed, ..Scheme::new(digest) };
        let mut signature = self.private.sign(scheme, message).map_err(Error::internal)?;
        if let KeyKind::Ecdsa(_) = kind {
            signature = encode_ecdsa(&signature).map_err(Error::internal)?;
        }

        let mut bytes = name.encode_vec().map_err(Error::internal)?;
        signature.encode(&mut bytes).map_err(Error::internal)?;
        Ok(bytes)
    }
}

/// Encodes the two halves of an ECDSA signature as integers of SSH.
fn encode_ecdsa(signature: &[u8]) -> encoding::Result<Vec<u8>> {
    let (r, s) = signature.split_at(signature.len() / 2);
    Ok([Mpint::from_bytes(r)?.encode_vec()?, Mpint::from_bytes(s)?.encode_vec()?].concat())
}
