//! TLS between the server and one process. Each side trusts exactly the other's self-signed certificate.

use std::sync::Arc;

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{
        WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
    version::TLS13,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The name in both certificates.
pub(crate) const HOST: &str = "localhost";

/// The server's certificate for one process.
pub(crate) struct Identity(rcgen::CertifiedKey<rcgen::KeyPair>);

/// A verifier that accepts exactly one certificate. A plugin presents a CA certificate as its own,
/// which the usual verifier would reject.
#[derive(Debug)]
struct Pinned {
    certificate: Vec<u8>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Identity {
    pub(crate) fn generate() -> Result<Self, rcgen::Error> {
        rcgen::generate_simple_self_signed([HOST.to_owned()]).map(Self)
    }

    pub(crate) fn pem(&self) -> String {
        self.0.cert.pem()
    }

    /// Returns the TLS client and the TLS server for a plugin with this certificate in DER. The
    /// server needs both, because the plugin calls back for its storage.
    pub(crate) fn trusting(
        &self,
        certificate: Vec<u8>,
    ) -> Result<(TlsConnector, TlsAcceptor), Error> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let pinned = Arc::new(Pinned { certificate, algorithms });
        let chain = vec![self.0.cert.der().clone()];
        let key = PrivateKeyDer::Pkcs8(self.0.signing_key.serialize_der().into());

        let mut client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(pinned.clone())
            .with_client_auth_cert(chain.clone(), key.clone_key())?;
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(pinned)
            .with_single_cert(chain, key)?;

        client.alpn_protocols = vec![b"h2".to_vec()];
        server.alpn_protocols.clone_from(&client.alpn_protocols);
        Ok((Arc::new(client).into(), Arc::new(server).into()))
    }
}

impl Pinned {
    fn check(&self, presented: &CertificateDer<'_>) -> Result<(), Error> {
        if **presented != *self.certificate {
            return Err(CertificateError::UnknownIssuer.into());
        }
        Ok(())
    }
}

/// The methods that the verifiers of both ends have.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, certificate, signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(presented).map(|()| ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for Pinned {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(presented).map(|()| ClientCertVerified::assertion())
    }

    signatures!();
}
