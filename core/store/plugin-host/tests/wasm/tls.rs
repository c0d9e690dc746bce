//! Tests of grants for HTTP with a private certificate authority and a client certificate.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use plugin_api::Secret;
use plugin_host::{GrantTls, PluginSpec, ProviderKind, load};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{
    RootCertStore, ServerConfig, SupportedProtocolVersion,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    server::WebPkiClientVerifier,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    fixtures::{component, http_grant, op, runtime, seal, spec},
    kms::{Kms, TOKEN},
};

/// Certificate authority, with its certificates and keys in files.
pub(crate) struct Authority {
    folder: tempfile::TempDir,
}

impl Authority {
    /// Creates a certificate authority, a certificate for `127.0.0.1`, and one for a client.
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let key = KeyPair::generate().unwrap();
        let mut ca = CertificateParams::new(Vec::new()).unwrap();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        fs::write(folder.path().join("ca.pem"), ca.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(ca, key);
        for name in ["127.0.0.1", "client"] {
            let key = KeyPair::generate().unwrap();
            let params = CertificateParams::new([name.to_owned()]).unwrap();
            let certificate = params.signed_by(&key, &issuer).unwrap().pem();
            fs::write(folder.path().join(format!("{name}.pem")), certificate).unwrap();
            fs::write(folder.path().join(format!("{name}.key")), key.serialize_pem()).unwrap();
        }
        Self { folder }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn certificate(&self, name: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_file(self.file(name)).unwrap()
    }

    /// Returns the TLS settings of a server that requires a client certificate of this authority.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.acceptor_of(rustls::DEFAULT_VERSIONS)
    }

    /// Works like [`Self::acceptor`] for a server that offers only these versions.
    pub(crate) fn acceptor_of(
        &self,
        versions: &[&'static SupportedProtocolVersion],
    ) -> TlsAcceptor {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate("ca.pem")).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build();
        let key = PrivateKeyDer::from_pem_file(self.file("127.0.0.1.key")).unwrap();
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .unwrap()
            .with_client_cert_verifier(verifier.unwrap())
            .with_single_cert(vec![self.certificate("127.0.0.1.pem")], key);
        TlsAcceptor::from(Arc::new(config.unwrap()))
    }

    pub(crate) fn client(&self) -> Option<(PathBuf, PathBuf)> {
        Some((self.file("client.pem"), self.file("client.key")))
    }
}

fn granted(origin: &str, tls: GrantTls) -> PluginSpec {
    let mut spec = spec(ProviderKind::Seal, &component("seal-rust-http.wasm"));
    spec.limits.call_time = Duration::from_secs(5);
    spec.grants = vec![http_grant(&[origin], tls)];
    spec
}

#[tokio::test(flavor = "multi_thread")]
async fn server_and_client_verify_each_other() {
    let (authority, other) = (Authority::new(), Authority::new());
    let kms = Kms::start_with(Some(authority.acceptor())).await;
    let settings = [("address", &*kms.address), ("token", TOKEN), ("key_name", "unseal")];
    let marked = format!("\u{feff}{}", fs::read_to_string(authority.file("ca.pem")).unwrap());
    fs::write(authority.file("marked.pem"), marked).unwrap();
    let ca_file = Some(authority.file("marked.pem"));
    let right = GrantTls { ca_file: ca_file.clone(), client: authority.client() };
    let seal = seal(&granted(&kms.address, right), &settings).await;
    for _ in 0..2 {
        let blob = seal.wrap(op(), &Secret::new(vec![1; 32]), b"aad").await.unwrap();
        let got = seal.unwrap(op(), &blob, b"aad").await.unwrap();
        assert_eq!(got.expose(), &[1; 32]);
    }
    assert_eq!(kms.state.connections.load(Ordering::Relaxed), 1);
    let requests = kms.state.requests.load(Ordering::Relaxed);
    for wrong in [
        GrantTls::default(),
        GrantTls { ca_file: None, client: authority.client() },
        GrantTls { ca_file: Some(other.file("ca.pem")), client: authority.client() },
        GrantTls { ca_file: ca_file.clone(), client: None },
        GrantTls { ca_file, client: other.client() },
    ] {
        let seal = crate::fixtures::seal(&granted(&kms.address, wrong.clone()), &settings).await;
        let status = seal.status(op()).await.unwrap();
        assert!(!status.healthy, "{wrong:?}: {status:?}");
    }
    assert_eq!(kms.state.requests.load(Ordering::Relaxed), requests);
}

/// Checks that a plugin reload reads the certificate files again, although the configuration has
/// not changed.
#[tokio::test]
async fn renewed_files() {
    let (authority, other) = (Authority::new(), Authority::new());
    let tls = GrantTls { ca_file: Some(authority.file("ca.pem")), client: authority.client() };
    let spec = granted("https://kms.example.com", tls);
    let runtime = runtime(&spec);
    let reload = || crate::fixtures::loads_again(&runtime, &spec);
    assert!(!reload().await);
    for name in ["ca.pem", "client.pem", "client.key"] {
        fs::copy(other.file(name), authority.file(name)).unwrap();
    }
    assert!(reload().await);
    assert!(!reload().await);
}

#[test]
fn files() {
    let authority = Authority::new();
    let (text, cut) = (authority.file("text"), authority.file("cut"));
    fs::write(&text, "no certificate").unwrap();
    fs::write(&cut, "-----BEGIN CERTIFICATE-----\nAAAA").unwrap();
    let check = |ca_file: Option<&Path>, client: Option<(&str, &str)>, words: &str| {
        let client = client.map(|(cert, key)| (authority.file(cert), authority.file(key)));
        let tls = GrantTls { ca_file: ca_file.map(Path::to_owned), client };
        let error = load(&granted("https://kms.example.com", tls)).err().unwrap().to_string();
        assert!(error.contains("the grant \"http\" \"kms\" cannot be used: "), "{error}");
        assert!(error.contains(words) && !error.contains('\n'), "{words}: {error}");
    };
    check(Some(&authority.file("none")), None, "/none: No such file or directory");
    check(Some(&text), None, "/text: it holds no certificate");
    check(Some(&cut), None, "ca_file: ");
    check(None, Some(("none", "client.key")), "client_cert_file: ");
    check(None, Some(("client.pem", "none")), "client_key_file: ");
    check(None, Some(("client.pem", "text")), "client_key_file: ");
    check(None, Some(("text", "client.key")), "client_cert_file: ");
    check(None, Some(("client.pem", "127.0.0.1.key")), "");
}
