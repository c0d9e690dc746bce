//! Entry point for the fuzzer in `tests/fuzz`: the parsers of entries, keys and journal records.

use std::sync::LazyLock;

use crypto::{RootKey, Secret};
use jiff::Timestamp;
use plugin_api::Write;

use crate::{
    Result, SavedCount, Term, entry,
    journal::form,
    keyring::{KEYRING, Keyring, ROOT_KEY},
};

/// Keyring with a constant root key, so that a stored keyring of an earlier run opens.
static FIRST: LazyLock<Result<Keyring>> = LazyLock::new(|| {
    Keyring::generate(RootKey::new(Secret::new(vec![7; 32]))?, Timestamp::UNIX_EPOCH)
});

/// Parses the input as an encrypted entry, and as the plaintext of each kind of record.
pub fn record(input: &[u8]) {
    assert!(open_keys(input).is_some(), "the input cannot be encrypted");
    if let Ok(head) = form::parse_head(input)
        && let Ok(writes) = form::decode(head.payload)
    {
        assert_eq!(form::encode(&writes), head.payload);
    }
}

/// Returns a valid record of each kind.
pub fn record_seeds() -> Vec<Vec<u8>> {
    let writes = [Write::Put("a/b".to_owned(), "value".into()), Write::Delete("c".to_owned())];
    let mut seeds = key_seeds().unwrap_or_default();
    assert!(!seeds.is_empty(), "the keys cannot be encoded");
    seeds.push(form::head(0, &form::encode(&writes)));
    seeds
}

fn open_keys(input: &[u8]) -> Option<()> {
    let keyring = FIRST.as_ref().ok()?;
    drop(keyring.decrypt(ROOT_KEY, input));

    let encrypted = keyring.encrypt(ROOT_KEY.as_bytes(), input).ok()?;
    drop(keyring.open_root_key(&encrypted));
    let upgraded = keyring.with_upgrade(ROOT_KEY, &encrypted);

    let root_key = keyring.root_key();
    let stored =
        entry::seal(&root_key.aead().ok()?, Term::FIRST, KEYRING.as_bytes(), input).ok()?;

    for opened in [upgraded, Keyring::open(root_key, KEYRING, &stored)].into_iter().flatten() {
        drop(opened.rotated(Timestamp::UNIX_EPOCH));
        // A keyring that was accepted must open again after it is stored.
        let stored = opened.encrypted(SavedCount::Estimate).ok()?;
        assert!(Keyring::open(root_key, KEYRING, &stored).is_ok());
    }
    Some(())
}

fn key_seeds() -> Option<Vec<Vec<u8>>> {
    let keyring = FIRST.as_ref().ok()?;
    let rotated = keyring.rotated(Timestamp::UNIX_EPOCH).ok()?;

    let stored = rotated.encrypted(SavedCount::Exact).ok()?;
    let aead = keyring.root_key().aead().ok()?;
    let plaintext = entry::Entry::parse(&stored).ok()?.open(&aead, KEYRING.as_bytes()).ok()?;

    let upgrade = rotated.encrypted_upgrade(keyring).ok()?;
    let key_record = keyring.decrypt(&upgrade.key, &upgrade.value).ok()?;
    Some(vec![plaintext, key_record.to_vec(), upgrade.value.to_vec()])
}
