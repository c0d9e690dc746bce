//! TLS 1.3 with public keys instead of certificates ([RFC 7250]).
//!
//! The handshake proves that each node holds the private key of its public key. It accepts every
//! key: the callers of this module decide which nodes they trust. There is no certificate
//! authority, and nothing expires: a cluster that was off for a year starts by itself.
//!
//! [RFC 7250]: https://www.rfc-editor.org/rfc/rfc7250

use std::sync::Arc;

use crypto::Secret;
use rustls::{
    ClientConfig, CommonState, DigitallySignedStruct, DistinguishedName, Error as TlsError,
    PeerIncompatible, ServerConfig, SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys, Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature_with_raw_key},
    server::{
        AlwaysResolvesServerRawPublicKeys,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
    version::TLS13,
};
use rustls_pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer,
    UnixTime,
};
use tokio_rustls::TlsConnector;

use crate::KeyError;

/// Name and version of the protocol for nodes that forward requests.
pub(crate) const MEMBER_PROTOCOL: &[u8] = b"strongroom-cluster/1";
/// Name and version of the protocol for the nodes of a clustered storage.
pub(crate) const PEER_PROTOCOL: &[u8] = b"strongroom-storage/1";
/// Name and version of the protocol with which the nodes of a clustered storage unseal each other.
pub(crate) const UNSEAL_PROTOCOL: &[u8] = b"strongroom-unseal/1";
/// Name and version of the protocol for replication between clusters.
pub(crate) const LINK_PROTOCOL: &[u8] = b"strongroom-replication/1";

/// A key pair of this node, with the TLS configurations for one protocol of the cluster port.
#[derive(Clone)]
pub(crate) struct NodeKey {
    /// SHA-256 digest of the public key, which is a `SubjectPublicKeyInfo` in DER.
    pub(crate) fingerprint: String,
    /// ALPN name of the protocol between the nodes. TLS refuses a peer that offers other protocols
    /// only.
    pub(crate) protocol: &'static [u8],
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) connector: TlsConnector,
}

impl NodeKey {
    /// Generates a key pair in the format PKCS #8.
    pub(crate) fn generate() -> Result<Secret<Vec<u8>>, KeyError> {
        Ok(Secret::new(rcgen::KeyPair::generate()?.serialize_der()))
    }

    /// Creates the TLS configurations for a key pair in the format PKCS #8.
    pub(crate) fn new(pkcs8: &Secret<Vec<u8>>, protocol: &'static [u8]) -> Result<Self, KeyError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let private = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(pkcs8.expose().clone()));
        let private = provider.key_provider.load_private_key(private)?;
        let no_public =
            || TlsError::General("cannot derive the public key from the private key".to_owned());
        let public = private.public_key().ok_or_else(no_public)?.to_vec();
        let fingerprint = crypto::sha256_hex(&public);
        let pair = Arc::new(CertifiedKey::new(vec![CertificateDer::from(public)], private));
        let verifier = Arc::new(AnyKeyVerifier(provider.signature_verification_algorithms));

        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(pair.clone())));
        server.alpn_protocols = vec![protocol.to_vec()];
        // Connections are few and long, so it does not pay to resume a session.
        server.send_tls13_tickets = 0;

        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(pair)));
        client.alpn_protocols = vec![protocol.to_vec()];
        client.enable_sni = false;
        client.resumption = Resumption::disabled();

        let connector = Arc::new(client).into();
        Ok(Self { fingerprint, protocol, server: Arc::new(server), connector })
    }
}

/// Returns the fingerprint of the key that the other end of a connection holds.
pub(crate) fn peer_fingerprint(session: &CommonState) -> Option<String> {
    Some(crypto::sha256_hex(session.peer_certificates()?.first()?))
}

/// Verifies that the peer holds the private key of its public key, and accepts every key.
#[derive(Debug)]
struct AnyKeyVerifier(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyKeyVerifier {
    fn verify_server_cert(
        &self,
        _public: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        Ok(ServerCertVerified::assertion())
    }

    /// Rejects TLS 1.2 signatures. Never called, because both sides speak TLS 1.3 only.
    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _public: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        public: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        let public = SubjectPublicKeyInfoDer::from(public.as_ref());
        verify_tls13_signature_with_raw_key(message, &public, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for AnyKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _public: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        Ok(ClientCertVerified::assertion())
    }

    /// Rejects TLS 1.2 signatures. Never called, because both sides speak TLS 1.3 only.
    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _public: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        public: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        let public = SubjectPublicKeyInfoDer::from(public.as_ref());
        verify_tls13_signature_with_raw_key(message, &public, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
