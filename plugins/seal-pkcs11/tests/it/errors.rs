//! Tests of the PKCS#11 seal's errors, and of RSA encryption inside and outside the HSM.

use cryptoki::types::AuthPin;
use plugin_api::{Blob, ErrorKind, Result, Seal, Secret};

use crate::softhsm::{AES, PIN, RSA, op, with_hsm};

/// Makes a call that needs a login.
async fn wrap(seal: &dyn Seal) -> Result<Blob> {
    seal.wrap(op(), &Secret::new(vec![7; 32]), b"").await
}

#[test]
fn a_wrong_library_is_an_error_of_the_setting() {
    with_hsm(async |hsm| {
        for path in ["/not/there.so", concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")] {
            let error = hsm.open(&[AES[0], ("lib", path)]).await.err().unwrap();
            assert_eq!(error.kind, ErrorKind::ConfigInvalid);
            assert!(error.message.contains("\"lib\"") && error.message.contains(path), "{error}");
        }
    });
}

/// Checks that a wrong PIN is tried only once. Otherwise repeated unseal attempts would lock the
/// PKCS#11 token.
#[test]
fn a_wrong_pin_is_tried_once() {
    const WRONG: &str = "another-pin";
    with_hsm(async |hsm| {
        let settings = [AES[0], ("pin", WRONG)];
        let seal = hsm.open(&settings).await.unwrap();
        let error = wrap(&*seal).await.unwrap_err();
        assert_eq!((error.kind, error.retryable), (ErrorKind::Unauthenticated, false));
        assert!(error.message.contains("refused the PIN"), "{error}");
        // After this change, the token would accept the refused PIN.
        hsm.change(|session| {
            session.set_pin(&AuthPin::from(PIN), &AuthPin::from(WRONG)).unwrap();
        });
        assert_eq!(wrap(&*seal).await.unwrap_err(), error);
        assert!(!seal.status(op()).await.unwrap().healthy);
        let second = hsm.open(&settings).await.unwrap();
        assert_eq!(wrap(&*second).await.unwrap_err(), error);
    });
}

#[test]
fn the_file_of_a_refused_pin_is_read_again() {
    with_hsm(async |hsm| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, PIN).unwrap();
        let source = format!("file://{}", file.path().display());
        let seal = hsm.open(&[AES[0], ("pin", &source)]).await.unwrap();
        std::fs::write(&file, "next-pin").unwrap();
        let early = hsm.open(&[AES[0], ("pin", &source)]).await.unwrap();
        wrap(&*early).await.unwrap_err();
        wrap(&*seal).await.unwrap();
        hsm.change(|session| {
            session.set_pin(&AuthPin::from(PIN), &AuthPin::from("next-pin")).unwrap();
        });
        wrap(&*early).await.unwrap();
        wrap(&*seal).await.unwrap();
    });
}

#[test]
fn the_status_tells_why_a_key_cannot_be_used() {
    with_hsm(async |hsm| {
        hsm.import_aes_key(b"another AES key, also 32 bytes..", "aes", "0c");
        for (settings, part) in [
            (&[("key_label", "missing")][..], "\"missing:\": the token has no such key"),
            (&[AES[0], ("mechanism", "CKM_RSA_PKCS_OAEP")], "\"mechanism\""),
            (&[AES[0]], "set \"key_id\""),
            (&[RSA[0], ("rsa_oaep_hash", "sha256")], "\"rsa_oaep_hash\""),
        ] {
            let status = hsm.open(settings).await.unwrap().status(op()).await.unwrap();
            assert!(!status.healthy && status.detail.contains(part), "{status:?}");
        }
        assert!(hsm.open(&AES).await.unwrap().status(op()).await.unwrap().healthy);
    });
}

#[test]
fn an_rsa_key_encrypts_inside_and_outside_of_the_hsm() {
    with_hsm(async |hsm| {
        let secret = Secret::new(b"a secret".to_vec());
        for in_hsm in ["true", "false"] {
            let settings = [RSA[0], RSA[1], ("disable_software_encryption", in_hsm)];
            let seal = hsm.open(&settings).await.unwrap();
            let blob = seal.wrap(op(), &secret, b"").await.unwrap();
            assert_eq!(seal.unwrap(op(), &blob, b"").await.unwrap(), secret);
        }
    });
}
