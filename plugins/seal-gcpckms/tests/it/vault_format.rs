//! Tests that the seal reads Vault's envelopes, and writes envelopes with their layout.

use seal::{BlobInfo, open_envelope, seal_envelope};
use testkit::cloud_kms::CloudKms;

use crate::support::{golden, op, open};

#[tokio::test]
async fn envelopes_have_the_format_of_vault() {
    let kms = CloudKms::start();
    let seal = open(&kms, &[]).await.unwrap();
    // Vault 2.0.1 has stored this recovery key. It reached the double's key through gRPC.
    let stored = golden("/vault_2_0_1/stored_recovery_key");
    let theirs = BlobInfo::decode_stored("golden", &stored).unwrap();
    let key = open_envelope(seal.as_ref(), op(), &theirs, b"").await.unwrap().secret;
    assert_eq!(*key.expose(), golden("/vault_2_0_1/recovery_key"));

    let ours = seal_envelope(seal.as_ref(), op(), &key, b"").await.unwrap().blob;
    let layout = |blob: BlobInfo| {
        let info = blob.key_info.unwrap();
        (blob.ciphertext.len(), blob.iv.len(), info.wrapped_key.len(), info.mechanism, info.key_id)
    };
    assert_eq!(layout(ours), layout(theirs));
}
