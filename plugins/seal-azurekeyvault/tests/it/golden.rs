//! Unwraps secrets that Vault and OpenBao have wrapped.
//!
//! `golden.json` contains them with their key. The Go modules `go-kms-wrapping` of HashiCorp (commit
//! ff3852bb) and OpenBao (commit a8ac4b01) made them with the test double. Do not change them.

use azure_core::base64;
use prost::Message;
use seal::{BlobInfo, BlobKeyInfo, open_envelope, seal_envelope};
use serde_json::Value;

use crate::double::{Azure, op};

/// Returns a recorded wrapped secret by the name of the program that created it.
pub(crate) fn blob(creator: &str) -> BlobInfo {
    let golden: Value = serde_json::from_str(include_str!("golden.json")).unwrap();
    let text = golden["blobs"][creator].as_str().unwrap();
    BlobInfo::decode(hex::decode(text).unwrap().as_slice()).unwrap()
}

#[tokio::test]
async fn blobs_of_vault_and_openbao_are_unwrapped() {
    let azure = Azure::start().await;
    let seal = azure.open().await;
    let vault = blob("vault");
    // Old versions of Vault stored the wrapped key as text.
    let key_info = vault.key_info.clone().unwrap();
    let wrapped_key = base64::encode_url_safe(&key_info.wrapped_key).into_bytes();
    let key_info = Some(BlobKeyInfo { wrapped_key, ..key_info });
    let old = BlobInfo { key_info, ..vault.clone() };
    for blob in [vault.clone(), old, blob("openbao")] {
        let secret = open_envelope(seal.as_ref(), op(), &blob, b"").await.unwrap().secret;
        assert_eq!(secret.expose(), b"golden secret");
    }
    // New envelopes have the same fields, so Vault can open them.
    let new = seal_envelope(seal.as_ref(), op(), &vec![7; 100].into(), b"").await.unwrap().blob;
    let (new, vault) = (new.key_info.unwrap(), vault.key_info.unwrap());
    assert_eq!((new.mechanism, &new.key_id), (vault.mechanism, &vault.key_id));
    assert_eq!(new.wrapped_key.len(), vault.wrapped_key.len());
}
