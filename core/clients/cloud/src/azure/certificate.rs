//! Client certificates: signs the assertions with which an application proves its identity to
//! Microsoft Entra.
//!
//! The SDK has a credential for certificates, but it needs OpenSSL.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use async_trait::async_trait;
use azure_core::{Error, Result, Uuid, base64, error::ErrorKind, http::ClientMethodOptions};
use azure_identity::ClientAssertion;
use p12_keystore::{KeyStore, Pkcs12ImportPolicy::Strict};
use plugin_api::Secret;
use rustls::{
    SignatureScheme,
    crypto::aws_lc_rs::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer},
    sign::{CertifiedKey, SigningKey},
};
use serde_json::json;
use tls::is_pem;

use super::{Application, CertificateLocation, CertificateSource};

/// Time for which a client assertion (JWT) is valid, in seconds.
const LIFETIME_SECONDS: u64 = 300;

/// Signs client assertions (JWTs) with the private key of a certificate.
#[derive(Debug)]
pub(crate) struct CertificateAssertion {
    /// Encoded JWT header of the client assertions, which names the certificate.
    header: String,
    key: Arc<dyn SigningKey>,
    client_id: String,
    /// URL to which the client assertions (JWTs) are sent.
    audience: String,
}

impl CertificateAssertion {
    /// Loads a certificate with its private key.
    pub(crate) fn load(
        source: &CertificateSource,
        application: &Application,
        authority: &str,
    ) -> Result<Self> {
        let content = read_content(&source.location)?;
        let CertificatesAndKey { certificates, key } = if is_pem(content.expose()) {
            parse_pem(content.expose(), source.password.get().expose())?
        } else {
            parse_pkcs12(content.expose(), source.password.get().expose())?
        };

        let key = rsa_signing_key(&key)?;
        let certificate = certificate_of_key(certificates, &key)?;

        // Microsoft Entra finds the certificate by its SHA-256 thumbprint in the JWT header.
        let thumbprint = base64::encode_url_safe(plugin_api::digest::sha256(&certificate));
        let header = json!({ "alg": "PS256", "typ": "JWT", "x5t#S256": thumbprint });
        let authority = authority.trim_end_matches('/');
        let tenant = &application.tenant_id;
        Ok(Self {
            header: base64::encode_url_safe(header.to_string()),
            key,
            client_id: application.client_id.clone(),
            audience: format!("{authority}/{tenant}/oauth2/v2.0/token"),
        })
    }
}

#[async_trait]
impl ClientAssertion for CertificateAssertion {
    async fn secret(&self, _: Option<ClientMethodOptions<'_>>) -> Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let claims = json!({
            "aud": self.audience,
            "iss": self.client_id,
            "sub": self.client_id,
            "jti": Uuid::new_v4().to_string(),
            "nbf": now,
            "exp": now + LIFETIME_SECONDS,
        });
        let text = format!("{}.{}", self.header, base64::encode_url_safe(claims.to_string()));

        let signer = self.key.choose_scheme(&[SignatureScheme::RSA_PSS_SHA256]);
        let signature = signer.and_then(|signer| signer.sign(text.as_bytes()).ok());
        let signature = signature
            .ok_or_else(|| certificate_error("cannot sign the login request for Azure"))?;
        Ok(format!("{text}.{}", base64::encode_url_safe(signature)))
    }
}

/// The content of a PEM or PKCS#12 file.
struct CertificatesAndKey {
    certificates: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

/// Returns the bytes of a certificate in PEM or PKCS#12 format.
fn read_content(location: &CertificateLocation) -> Result<Secret<Vec<u8>>> {
    match location {
        CertificateLocation::File(path) => tls::read(path)
            .map(|content| Secret::new(content.to_vec()))
            .map_err(|error| certificate_error(format!("{}: {error}", path.display()))),
        CertificateLocation::Text(credential) => {
            let current = credential.get();
            let text = current.expose();
            if is_pem(text.as_bytes()) {
                return Ok(Secret::new(text.clone().into_bytes()));
            }

            let encoded = Secret::new(text.replace(char::is_whitespace, ""));
            Ok(Secret::new(base64::decode(encoded.expose())?))
        }
    }
}

/// Returns the signing key. Fails unless it can sign with the algorithm PS256 of the assertions.
fn rsa_signing_key(key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>> {
    let key = any_supported_type(key)
        .map_err(|_| certificate_error("the private key of the certificate is not supported"))?;

    if key.choose_scheme(&[SignatureScheme::RSA_PSS_SHA256]).is_none() {
        return Err(certificate_error("the private key of the certificate must be an RSA key"));
    }
    Ok(key)
}

/// Returns the first certificate that belongs to the private key.
fn certificate_of_key(
    certificates: Vec<CertificateDer<'static>>,
    key: &Arc<dyn SigningKey>,
) -> Result<CertificateDer<'static>> {
    let found = certificates.into_iter().find(|certificate| {
        CertifiedKey::new(vec![certificate.clone()], key.clone()).keys_match().is_ok()
    });
    found.ok_or_else(|| certificate_error("no certificate belongs to the private key"))
}

fn parse_pem(content: &[u8], password: &str) -> Result<CertificatesAndKey> {
    let convert = |error: tls::Error| certificate_error(error.to_string());
    let key = tls::private_key(content, Some(password).filter(|it| !it.is_empty()));
    let certificates = tls::certificates(content).map_err(convert)?;
    Ok(CertificatesAndKey { certificates, key: key.map_err(convert)? })
}

fn parse_pkcs12(content: &[u8], password: &str) -> Result<CertificatesAndKey> {
    let store = KeyStore::from_pkcs12(content, password, Strict).map_err(|_| {
        certificate_error("the file is neither PEM nor PKCS#12, or its password is wrong")
    })?;
    let chain = store.private_key_chain();
    let (_, chain) =
        chain.ok_or_else(|| certificate_error("the PKCS#12 file has no private key"))?;

    let certificates =
        chain.certs().iter().map(|one| CertificateDer::from(one.as_der().to_vec())).collect();
    let key = PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec()).into();
    Ok(CertificatesAndKey { certificates, key })
}

fn certificate_error(problem: impl Into<String>) -> Error {
    Error::with_message(ErrorKind::Credential, format!("client certificate: {}", problem.into()))
}
