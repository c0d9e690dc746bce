//! Tests that the seal decrypts the root keys of OpenBao, and creates blobs of the same form.

use plugin_api::Secret;
use seal::BlobInfo;

use crate::softhsm::{AES, RSA_HASH, op, with_hsm};

/// Stored root keys that the library of OpenBao (`go-kms-wrapping`, commit a8ac4b0) has encrypted
/// with the keys of the tests. OpenBao 2.6 uses `wrappers/pkcs11`, and OpenBao 2.7 `kms/pkcs11`.
const AES_2_6: &str = concat!(
    "0a406d3f055ce046529d25f79e163601c249dba03a5974c8670ecd921ad2314ffa05941e9445aaa99efb0a987a12",
    "e96aeb154deab0eaed2250117a5adebfdc94d7cb120c8ee2f4b08a38b3f5affd77852a081a066165733a3041",
);
const AES_2_7: &str = concat!(
    "0a4cffde1edffb2f9cf3cc068dd6d02ec263fa3787a84f7a22dcc0ada079cb3568ac8a4811c2d60ab4f4c0c8ed93",
    "8a4cd29d2f43a84eeb7a9786c0b0c4c8baedce1e81819bd1e1937b0df33020bb2a061a046165733a",
);
const RSA_2_6: &str = concat!(
    "0a800204d15f430780bc68cfe276b424bf98df3799b335f870e21b75a5dfce5d18b1e22e80241fc64fd288953527",
    "22bc231d350e447acccb75eac56274840583d916ec7814d462e7bbd1e57b3e670ea3c098e198b8a4fff60de96ca0",
    "570e2e0fcf960e7ab660fb7e592f97535a3ecc4a383b284ea71ef908850df8942537f489c60d5c73aa7f73dae653",
    "d46bfe9bdac19b548a40b6c5c305e34204123dfe2e3c50c0e69d6703bdc3f03f9cd0241e5d6003a4bcbe813d5f6a",
    "7ab7583e51e17ba1fdde21f95131146b35f68236f05df455e97a339e6a56ee062cd467c9970908fecc57eb328d24",
    "236c6a4d85248dfc86341ea4c396dfa34acd40efa5d09b58a44efd73d22a061a047273613a",
);
const ROOT_KEY: &[u8] = b"[\"BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\"]";

#[test]
fn root_keys_of_openbao_are_decrypted() {
    with_hsm(async |hsm| {
        // The seal finds the key of each blob, also if it is not the configured one.
        let seal = hsm.open(&[AES[0], RSA_HASH]).await.unwrap();
        for stored in [AES_2_6, AES_2_7, RSA_2_6] {
            let blob = BlobInfo::decode_stored("golden", &hex::decode(stored).unwrap()).unwrap();
            let root_key = seal.unwrap(op(), &blob.to_blob(), b"").await.unwrap();
            assert_eq!(root_key.expose(), ROOT_KEY);
        }
        // With `key_id = "1"`, OpenBao finds the key by its label alone.
        let stored = BlobInfo::decode_stored("golden", &hex::decode(RSA_2_6).unwrap()).unwrap();
        let mut blob = stored.to_blob();
        blob.key_id = "rsa:1".to_owned();
        assert_eq!(seal.unwrap(op(), &blob, b"").await.unwrap().expose(), ROOT_KEY);
    });
}

#[test]
fn blobs_have_the_form_of_openbao() {
    with_hsm(async |hsm| {
        let seal = hsm.open(&AES).await.unwrap();
        let blob = seal.wrap(op(), &Secret::new(ROOT_KEY.to_vec()), b"").await.unwrap();
        let openbao = BlobInfo::decode_stored("golden", &hex::decode(AES_2_6).unwrap()).unwrap();
        let openbao = openbao.to_blob();
        assert_eq!(blob.ciphertext.len(), openbao.ciphertext.len());
        assert_eq!(blob.iv.len(), openbao.iv.len());
        // OpenBao keeps the spelling of the configuration, too.
        assert_eq!((blob.key_id.as_str(), openbao.key_id.as_str()), ("aes:0a", "aes:0A"));
    });
}
