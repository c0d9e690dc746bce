//! TLS connections to the database, with the modes of PostgreSQL's own clients.

use std::sync::Arc;

use plugin_api::Result;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{
        WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::error::invalid;

/// How strictly the PostgreSQL client verifies the certificate of the server.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Verification {
    /// Accepts all certificates. The connection is encrypted, but anybody can pretend to be the
    /// server.
    Off,
    /// Accepts server certificates of a trusted authority, for any host name.
    Authority,
    /// Accepts only server certificates that a trusted authority has issued for the host name.
    Full,
}

/// Paths of the PEM files for TLS connections to PostgreSQL.
pub(crate) struct TlsFiles {
    /// File with the trusted CA certificates. Those of the system are used if this is `None`.
    pub(crate) authorities: Option<String>,
    /// Path of the TLS client certificate for PostgreSQL, with its chain.
    pub(crate) certificate: Option<String>,
    /// Path of the private key of the TLS client certificate.
    pub(crate) key: Option<String>,
}

/// Returns a TLS connector for PostgreSQL with these certificate settings.
pub(crate) fn connector(verification: Verification, files: &TlsFiles) -> Result<MakeRustlsConnect> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = Verifier {
        authorities: match verification {
            Verification::Off => None,
            Verification::Authority | Verification::Full => {
                let roots = Arc::new(authorities(files.authorities.as_deref())?);
                let builder = WebPkiServerVerifier::builder_with_provider(roots, provider.clone());
                Some(builder.build().map_err(|error| {
                    invalid(format!("the certificate authorities cannot be used: {error}"))
                })?)
            }
        },
        checks_name: verification == Verification::Full,
        algorithms: provider.signature_verification_algorithms,
    };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid(format!("TLS cannot be used: {error}")))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let config = match (&files.certificate, &files.key) {
        (None, None) => builder.with_no_client_auth(),
        (Some(certificate), Some(key)) => {
            let key = PrivateKeyDer::from_pem_file(key)
                .map_err(|error| invalid(format!("cannot read the sslkey {key}: {error}")))?;
            builder.with_client_auth_cert(certificates(certificate)?, key).map_err(|error| {
                invalid(format!("cannot use the sslcert {certificate}: {error}"))
            })?
        }
        _ => return Err(invalid("\"connection_url\" must have both sslcert and sslkey, or none")),
    };
    Ok(MakeRustlsConnect::new(config))
}

/// Reads the certificate authorities from a file, or returns those of the system.
fn authorities(file: Option<&str>) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match file {
        Some(file) if file != "system" => certificates(file)?,
        _ => rustls_native_certs::load_native_certs().certs,
    });
    if roots.is_empty() {
        return Err(invalid(
            "no certificate authority is known; name a PEM file with the parameter sslrootcert of \
             \"connection_url\"",
        ));
    }
    Ok(roots)
}

fn certificates(file: &str) -> Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect)
        .map_err(|error| invalid(format!("cannot read certificates from {file}: {error}")))
}

/// Checks the certificate of the database server.
#[derive(Debug)]
struct Verifier {
    /// Verifier that checks certificates against the trusted authorities, or `None` to accept every
    /// certificate.
    authorities: Option<Arc<WebPkiServerVerifier>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(authorities) = &self.authorities else {
            return Ok(ServerCertVerified::assertion());
        };
        let verified = authorities.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        match verified {
            // The name is checked last, so everything else is right.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_name => Ok(ServerCertVerified::assertion()),
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
