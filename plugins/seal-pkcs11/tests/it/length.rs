//! Tests secrets that are longer than an RSA key can encrypt.

use plugin_api::{ErrorKind, Secret};
use seal::{AutoSeal, BlobInfo, Protection, SealConfig, Split, WrapMode};

use crate::softhsm::{RSA, op, with_hsm};

/// A secret that is too long for the tests' RSA key, which encrypts at most 214 bytes.
const SECRET: [u8; 215] = [7; 215];

#[test]
fn a_secret_that_is_too_long_for_the_key_gets_an_envelope() {
    with_hsm(async |hsm| {
        let seal = hsm.open(&RSA).await.unwrap();
        let long = Secret::new(SECRET.to_vec());
        assert_eq!(seal.wrap(op(), &long, b"").await.unwrap_err().kind, ErrorKind::TooLarge);
        let auto = AutoSeal::new("pkcs11", seal, WrapMode::Direct);
        let protection = Protection::auto(auto);
        let one = Split { shares: 1, threshold: 1, pgp_keys: Vec::new() };
        protection.adopt(SealConfig::new("pkcs11", &one)).unwrap();
        for (length, has_envelope) in [(214, false), (215, true)] {
            let secret = Secret::new(SECRET[..length].to_vec());
            let wrapped = protection.wrap(None, &secret).await.unwrap();
            let blob = BlobInfo::decode_stored("test", &wrapped).unwrap();
            assert_eq!(blob.wrapped_key().is_some(), has_envelope);
            assert_eq!(protection.unwrap(None, &wrapped).await.unwrap(), secret);
        }
    });
}
