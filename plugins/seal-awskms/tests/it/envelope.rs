//! Tests that Vault, OpenBao and this server can read each other's envelopes.

use plugin_api::Secret;
use seal::{BlobInfo, open_envelope, seal_envelope};

use crate::aws::{AWS, GOLDEN_KEY, op};

/// Stored root keys that the KMS library of Vault (`go-kms-wrapping` of HashiCorp, 2.0.11) and the
/// one of OpenBao (commit a8ac4b0) have wrapped with `GOLDEN_KEY`. All their 32 bytes are 7.
const VAULT: &str = concat!(
    "0a40e4916eeec423a4fd6e248e12dbf2bdd8a3d60b143e60814bcf927405f961b1eb72b9bca640cc449984616e09",
    "9714c7b94850ce7eb448a5809c435cc84a72310a120c40eeb186a855dc4f781e0a192ab10108011a4b61726e3a61",
    "77733a6b6d733a75732d656173742d313a3132333435363738393031323a6b65792f30663165326433632d346235",
    "612d343936382d383737362d3635353434333332323131302a6030663165326433632d346235612d343936382d38",
    "3737362d36353534343333323231313041e8df13c11a10cae56518532aa1fe83f40dda680a6d79fc33c5c7776871",
    "7c70207152730c12389d41cbc61dc6a5885a2f01209a35c8cd1c572e54b9",
);
const OPENBAO: &str = concat!(
    "0a403315a1dede2e8f79b0949972804d444d1127988cb112872dd0bdb4da14cd8f6fb1bb80eceaa4d4fdee7a0218",
    "a7e65ee79d65f396ecd8784cbcd8412b72b5e300120c05eec529e9112ad61c8e3eeb2ab10108011a4b61726e3a61",
    "77733a6b6d733a75732d656173742d313a3132333435363738393031323a6b65792f30663165326433632d346235",
    "612d343936382d383737362d3635353434333332323131302a6030663165326433632d346235612d343936382d38",
    "3737362d36353534343333323231313007bebd000d4eb19a3b855bb40e3ea64dee87c2e97e6bdf0a9f42e2ab4a82",
    "63b2d835a8ebb54b2f81debfb94d0124abd5d403cf3081bf1778ecad024e",
);
const ROOT_KEY: &[u8] = b"[\"BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\"]";

#[tokio::test]
async fn envelopes_of_vault_and_openbao_are_opened() {
    // The seal uses another key now.
    let seal = AWS.open(&AWS.create_key().await).await;
    for stored in [VAULT, OPENBAO] {
        let blob = BlobInfo::decode_stored("golden", &hex::decode(stored).unwrap()).unwrap();
        let root_key = open_envelope(seal.as_ref(), op(), &blob, b"").await.unwrap().secret;
        assert_eq!(root_key.expose(), ROOT_KEY);
    }
}

#[tokio::test]
async fn envelopes_have_the_layout_of_vault() {
    let seal = AWS.open(GOLDEN_KEY).await;
    let secret = Secret::new(ROOT_KEY.to_vec());
    let blob = seal_envelope(seal.as_ref(), op(), &secret, b"").await.unwrap().blob;
    let vault = BlobInfo::decode_stored("golden", &hex::decode(VAULT).unwrap()).unwrap();
    assert_eq!((blob.ciphertext.len(), blob.iv.len()), (vault.ciphertext.len(), vault.iv.len()));
    let (info, vault) = (blob.key_info.unwrap(), vault.key_info.unwrap());
    assert_eq!(info.wrapped_key.len(), vault.wrapped_key.len());
    assert_eq!((info.mechanism, info.key_id), (vault.mechanism, vault.key_id));
}
