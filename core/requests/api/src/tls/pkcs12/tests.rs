//! Tests of PKCS#12 files that OpenSSL has made.

use std::{fs, process::Command, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::sign::CertifiedKey;
use tempfile::TempDir;

use super::*;

/// PEM texts: a private key, its certificate, and those of its two issuers.
struct Chain {
    key: String,
    certificates: [String; 3],
}

fn chain() -> Chain {
    let [key, intermediate_key, root_key] = [(); 3].map(|()| KeyPair::generate().unwrap());
    let params = |name: &str, is_ca: bool| {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        if is_ca {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        params
    };
    let root = params("root", true);
    let root_pem = root.self_signed(&root_key).unwrap().pem();
    let intermediate = params("intermediate", true);
    let issuer = Issuer::from_params(&root, &root_key);
    let intermediate_pem = intermediate.signed_by(&intermediate_key, &issuer).unwrap().pem();
    let issuer = Issuer::from_params(&intermediate, &intermediate_key);
    let leaf_pem = params("localhost", false).signed_by(&key, &issuer).unwrap().pem();
    Chain { key: key.serialize_pem(), certificates: [leaf_pem, intermediate_pem, root_pem] }
}

/// Creates a PKCS#12 file from PEM texts.
fn export(folder: &TempDir, pem: &str, password: &str, options: &[&str]) -> std::path::PathBuf {
    let (source, file) = (folder.path().join("all.pem"), folder.path().join("all.pfx"));
    fs::write(&source, pem).unwrap();
    let mut command = Command::new("openssl");
    command.args(["pkcs12", "-export", "-passout", &format!("pass:{password}")]).args(options);
    let output = command.arg("-in").arg(source).arg("-out").arg(&file).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    file
}

fn load_with(path: &Path, password: &str) -> Result<Arc<CertifiedKey>> {
    load(path, &Password(password.to_owned())).map(|identity| identity.certified_key())
}

#[test]
fn chains_in_any_order_are_sorted() {
    if testkit::system::lacks("openssl") {
        return;
    }
    let (folder, chain) = (TempDir::new().unwrap(), chain());
    let [leaf, intermediate, root] = &chain.certificates;
    let expected: Vec<_> = chain.certificates.iter().map(|pem| der(pem)).collect();
    for (order, password, options) in [
        ([leaf, intermediate, root], "", &[][..]),
        ([root, leaf, intermediate], "secret", &[]),
        // The algorithms of Azure Key Vault.
        ([intermediate, root, leaf], "", &["-legacy"]),
    ] {
        let pem = order.map(String::as_str).concat() + &chain.key;
        let file = export(&folder, &pem, password, options);
        assert_eq!(load_with(&file, password).unwrap().cert, expected);
        // The client of Azure writes base64 text.
        let mut text = STANDARD.encode(fs::read(&file).unwrap()) + "\n";
        text.insert_str(76, "\r\n");
        fs::write(&file, text).unwrap();
        assert_eq!(load_with(&file, password).unwrap().cert, expected);
    }
}

fn der(pem: &str) -> CertificateDer<'static> {
    rustls_pki_types::pem::PemObject::from_pem_slice(pem.as_bytes()).unwrap()
}

#[test]
fn errors_tell_the_problem() {
    if testkit::system::lacks("openssl") {
        return;
    }
    let (folder, chain) = (TempDir::new().unwrap(), chain());
    let file = export(&folder, &(chain.certificates[0].clone() + &chain.key), "right", &[]);
    let password = folder.path().join("password");
    fs::write(&password, "right\n").unwrap();
    load_with(&file, &format!("file://{}", password.display())).unwrap();
    let refused = |path: &Path, password: &str, reason: &str| {
        let error = load_with(path, password).unwrap_err().to_string();
        assert!(error.contains("tls_pkcs12") && error.contains(reason), "{error}");
        assert!(password.is_empty() || !error.contains(&format!("{password:?}")), "{error}");
    };
    refused(&file, "wrong", "tls_pkcs12_password is wrong");
    refused(&file, "", "tls_pkcs12_password is wrong");
    refused(&file, "file:///nosuch", "names the file /nosuch");
    refused(&file, "env://NO_SUCH_VARIABLE", "NO_SUCH_VARIABLE, which is not set");
    refused(&password, "right", "no PKCS#12 file");
    refused(Path::new("/nosuch"), "", "cannot read tls_pkcs12_file");
    let keyless = export(&folder, &chain.certificates[0], "", &["-nokeys"]);
    refused(&keyless, "", "has no private key");
}

/// Key Vault encrypts with a password of zero bytes, and the program `openssl` with two null bytes.
/// So the file is a stored result of OpenSSL's function `PKCS12_create` with the password `NULL`.
#[test]
fn a_null_password_is_an_empty_password() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tls/pkcs12/null-password.base64");
    assert_eq!(load_with(&file, "").unwrap().cert.len(), 1);
    assert!(load_with(&file, "other").unwrap_err().to_string().contains("password is wrong"));
}
