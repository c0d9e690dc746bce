//! Other programs judge what the engine `pki` issues: OpenSSL, pkilint, and rustls in a handshake.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use client::Client;
use rustls::{
    ClientConfig, RootCertStore, ServerConfig, crypto::aws_lc_rs, server::WebPkiClientVerifier,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _};
use serde_json::{Value, json};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::support::TestServer;

/// Lints all files in one process, because pkilint starts slowly. Prints the findings.
const LINT: &str = "
import sys
from pkilint.bin import lint_crl, lint_pkix_cert
def lint(path):
    print(path)
    linter = lint_crl if path.endswith('.crl') else lint_pkix_cert
    options = ['-t', 'CRL', '-p', 'PKIX'] if linter is lint_crl else []
    return linter.main(['lint', *options, '-s', 'WARNING', path])
sys.exit(any([lint(path) for path in sys.argv[1:]]))
";

async fn write(root: &Client, path: &str, body: Value) -> Value {
    root.write(path, &body).await.unwrap().data().cloned().unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Mounts an intermediate authority below the mount `root`, with the role `web`.
async fn add_intermediate(root: &Client, key_type: &str) {
    write(root, &format!("sys/mounts/{key_type}"), json!({"type": "pki"})).await;
    let subject = json!({"common_name": format!("Issuing {key_type}"), "key_type": key_type});
    let request = write(root, &format!("{key_type}/intermediate/generate/internal"), subject).await;
    let order = json!({"csr": request["csr"], "format": "pem_bundle", "ttl": "48h"});
    let signed = write(root, "root/root/sign-intermediate", order).await;
    let bundle = json!({"certificate": signed["certificate"]});
    write(root, &format!("{key_type}/intermediate/set-signed"), bundle).await;
    let urls = json!({
        "issuing_certificates": "http://ca.example.com/ca",
        "crl_distribution_points": "http://ca.example.com/crl",
        "ocsp_servers": "http://ca.example.com/ocsp",
    });
    write(root, &format!("{key_type}/config/urls"), urls).await;
    let role = json!({
        "allowed_domains": "example.com", "allow_subdomains": true, "key_type": key_type,
        "ttl": "1h", "organization": "Shop", "country": "DE", "policy_identifiers": "2.23.140.1.2.1",
        "allowed_uri_sans": "https://example.com/*", "use_pss": true,
    });
    write(root, &format!("{key_type}/roles/web"), role).await;
}

/// Runs a program that must succeed.
fn run(command: &mut Command) {
    let output = command.output().expect("a program is missing; `tests/run tools` installs it");
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&printed));
}

/// Saves a certificate and its issuer, and lets OpenSSL verify them. Returns the files.
fn verify(folder: &Path, name: &str, issued: &Value) -> [PathBuf; 2] {
    let files = ["certificate", "issuing_ca"].map(|field| {
        let file = folder.join(format!("{name}-{field}.pem"));
        fs::write(&file, text(&issued[field])).unwrap();
        file
    });
    for purpose in ["sslserver", "sslclient"] {
        let mut openssl = Command::new("openssl");
        openssl.args(["verify", "-x509_strict", "-purpose", purpose, "-verify_ip", "10.0.0.1"]);
        openssl.args(["-verify_hostname", "xn--bcher-kva.example.com", "-trusted", "root.pem"]);
        run(openssl.current_dir(folder).arg("-untrusted").arg(&files[1]).arg(&files[0]));
    }
    files
}

/// Reports whether a handshake succeeds in which both sides use the certificate and trust the root.
async fn shakes_hands(root: &str, issued: &Value, host: &'static str) -> bool {
    let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let chain = vec![der(text(&issued["certificate"])), der(text(&issued["ca_chain"][0]))];
    let key = PrivateKeyDer::from_pem_slice(text(&issued["private_key"]).as_bytes()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(der(root)).unwrap();
    let (roots, provider) = (Arc::new(roots), Arc::new(aws_lc_rs::default_provider()));
    let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(chain.clone(), key.clone_key())
        .unwrap();
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .unwrap();
    let (near, far) = tokio::io::duplex(1 << 16);
    let (accepted, connected) = tokio::join!(
        TlsAcceptor::from(Arc::new(server)).accept(far),
        TlsConnector::from(Arc::new(client)).connect(ServerName::try_from(host).unwrap(), near),
    );
    accepted.is_ok() && connected.is_ok()
}

#[tokio::test]
async fn openssl_pkilint_and_a_handshake_accept_chains_of_each_key_type() {
    let (server, root) = TestServer::dev().await;
    write(&root, "sys/mounts/root", json!({"type": "pki"})).await;
    let subject = json!({"common_name": "Root CA", "key_type": "ec", "key_bits": 384});
    let anchor = write(&root, "root/root/generate/internal", subject).await["certificate"].take();
    let mut files = vec![server.folder().join("root.pem")];
    fs::write(&files[0], text(&anchor)).unwrap();
    for key_type in ["rsa", "ec", "ed25519"] {
        add_intermediate(&root, key_type).await;
        let names = json!({
            "common_name": "www.example.com", "alt_names": "bücher.example.com,ann@mail.example.com",
            "ip_sans": "10.0.0.1,::1", "uri_sans": "https://example.com/web",
        });
        let issued = write(&root, &format!("{key_type}/issue/web"), names).await;
        files.extend(verify(server.folder(), key_type, &issued));
        assert!(shakes_hands(text(&anchor), &issued, "www.example.com").await, "{key_type}");
        assert!(!shakes_hands(text(&anchor), &issued, "other.example.com").await, "{key_type}");

        let serial = json!({"serial_number": issued["serial_number"]});
        write(&root, &format!("{key_type}/revoke"), serial).await;
        let crl = root.read(&format!("{key_type}/cert/crl")).await.unwrap().unwrap();
        let file = server.folder().join(format!("{key_type}.crl"));
        fs::write(&file, text(&crl.data().unwrap()["certificate"])).unwrap();
        files.push(file);
    }
    run(Command::new(testkit::emulation::python()).args(["-c", LINT]).args(files));
}
