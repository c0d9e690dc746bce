//! The cluster's certificate authority and the keys of its nodes. All keys are ECDSA P-256, which
//! every client and every health probe of a cloud supports.

use std::time::Duration;

use crypto::{Hmac, Secret, random};
use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SerialNumber, SignatureAlgorithm,
    date_time_ymd,
};
use serde::{Deserialize, Serialize};

use crate::{Error, Result, SharedKey};

const DAY: u64 = 24 * 3600;
/// Default lifetime of a node's certificate.
pub const CERTIFICATE_TTL: Duration = Duration::from_secs(90 * DAY);
/// Lifetime of the authority's certificate. Clients keep a copy of it, so it is never renewed.
const AUTHORITY_TTL: Duration = Duration::from_secs(30 * 365 * DAY);
/// Time by which a certificate is valid before its creation, because clocks differ.
const BACKDATING: Duration = Duration::from_secs(DAY);
/// Length of an uncompressed point on the curve P-256.
const POINT_BYTES: usize = 65;
/// Maximum length of a common name (RFC 5280, appendix A.1).
const COMMON_NAME_CHARS_MAX: usize = 64;

/// The public key of a node, as an uncompressed point.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
#[serde(into = "String", try_from = "String")]
pub struct PublicKey(Vec<u8>);

impl TryFrom<String> for PublicKey {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        let point = hex::decode(text).ok().filter(|point| point.len() == POINT_BYTES);
        point.map(Self).ok_or_else(|| Error("expected a P-256 public key in hex".to_owned()))
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        hex::encode(key.0)
    }
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// The private key of a node. It never leaves the node's machine.
pub struct NodeKey(KeyPair);

impl NodeKey {
    /// Generates a key.
    pub fn generate() -> Result<Self> {
        generate().map(Self)
    }

    /// Parses a key that [`to_pem`](Self::to_pem) has returned.
    pub fn from_pem(pem: &[u8]) -> Result<Self> {
        parse(pem).map(Self)
    }

    /// Returns the private key in PEM.
    pub fn to_pem(&self) -> Secret<String> {
        Secret::new(self.0.serialize_pem())
    }

    /// Returns the public key for the node's certificates.
    pub fn public_key(&self) -> PublicKey {
        PublicKey(self.0.public_key_raw().to_vec())
    }

    /// Derives the secret that this node shares with a cluster. It differs for each cluster, and
    /// does not reveal the private key.
    pub fn shared_key(&self, cluster_id: &str) -> SharedKey {
        let purpose = format!("strongroom peer {cluster_id}");
        SharedKey::new(Hmac::new(self.0.serialized_der()).sign(purpose.as_bytes()))
    }
}

/// The certificate authority of a cluster.
pub struct Authority(KeyPair);

impl Authority {
    /// Generates the key of a new authority.
    pub fn generate() -> Result<Self> {
        generate().map(Self)
    }

    /// Parses a key that [`to_pem`](Self::to_pem) has returned.
    pub fn from_pem(pem: &[u8]) -> Result<Self> {
        parse(pem).map(Self)
    }

    /// Returns the private key in PEM.
    pub fn to_pem(&self) -> Secret<String> {
        Secret::new(self.0.serialize_pem())
    }

    /// Returns a new self-signed certificate of the authority, in PEM.
    pub fn certificate(&self, now: Timestamp) -> Result<String> {
        let params = with_validity(self.params(), now, AUTHORITY_TTL);
        Ok(params.self_signed(&self.0).map_err(cannot_issue)?.pem())
    }

    /// Reports whether a PEM text contains a certificate with the authority's key.
    pub fn is_in(&self, pem: &str) -> bool {
        let key = self.0.subject_public_key_info();
        let certificates = tls::certificates(pem.as_bytes()).unwrap_or_default();
        certificates.iter().any(|der| der.windows(key.len()).any(|part| part == key.as_slice()))
    }

    /// Issues a server certificate for a node, in PEM. It expires `ttl` after `now`.
    pub fn issue(
        &self,
        node_id: &str,
        key: &PublicKey,
        names: &[String],
        now: Timestamp,
        ttl: Duration,
    ) -> Result<String> {
        let mut params = CertificateParams::new(names.to_vec()).map_err(cannot_issue)?;
        let name: String = node_id.chars().take(COMMON_NAME_CHARS_MAX).collect();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;

        let issuer = Issuer::new(self.params(), &self.0);
        Ok(with_validity(params, now, ttl).signed_by(key, &issuer).map_err(cannot_issue)?.pem())
    }

    /// Returns the authority's name and purposes. The name follows from the key, so that a client can
    /// trust several clusters. It must never change, because existing certificates contain it.
    fn params(&self) -> CertificateParams {
        let digest = hex::encode(crypto::sha256(self.0.public_key_raw()));
        let mut params = CertificateParams::default();
        let name = format!("Strongroom cluster authority {digest:.16}");
        params.distinguished_name.push(DnType::CommonName, name);
        // A path length of 0 allows no intermediate authorities.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params
    }
}

/// Sets the validity period and a random serial number.
fn with_validity(
    mut params: CertificateParams,
    now: Timestamp,
    ttl: Duration,
) -> CertificateParams {
    let seconds = u64::try_from(now.as_second()).unwrap_or(0);
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    params.not_before = now - BACKDATING;
    params.not_after = now + ttl;
    params.serial_number = Some(SerialNumber::from_slice(&random::bytes::<16>()));
    params
}

fn generate() -> Result<KeyPair> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .map_err(|error| Error(format!("cannot generate a key: {error}")))
}

fn parse(pem: &[u8]) -> Result<KeyPair> {
    // The empty passphrase rejects an encrypted key.
    let der = tls::private_key(pem, Some("")).ok();
    let key = der.and_then(|der| KeyPair::try_from(der.secret_der()).ok());
    key.filter(|key| key.is_compatible(&PKCS_ECDSA_P256_SHA256))
        .ok_or_else(|| Error("expected an ECDSA P-256 private key in PEM".to_owned()))
}

fn cannot_issue(error: rcgen::Error) -> Error {
    Error(format!("cannot issue a certificate: {error}"))
}
