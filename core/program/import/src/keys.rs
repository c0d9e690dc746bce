//! Copies the records of the seal and the keyring, so that the keys of the source open the result.

use std::sync::Arc;

use barrier::Barrier;
use bytes::Bytes;
use crypto::RootKey;
use prost::Message;
use serde_json::Value;

use crate::{
    Error, Result,
    old::{SEAL_WRAPPED, is_seal_wrapped},
    run::Run,
    scratch::Scratch,
};

const KEYRING: &str = "core/keyring";
const SEAL_CONFIG: &str = "core/seal-config";
/// The root key, encrypted by the seal.
const SEALED_ROOT_KEY: &str = "core/hsm/barrier-unseal-keys";
const RECOVERY: [&str; 2] = ["core/recovery-config", "core/recovery-key"];
/// The root key inside the barrier, under the name that Strongroom and OpenBao use.
const ROOT_KEY: &str = "core/root-key";
/// The same entry under the name that Vault uses.
const VAULT_ROOT_KEY: &str = "core/master";
/// The list of all seals, which Vault writes without encryption.
const SEAL_GENERATIONS: &str = "core/seal-gen-info";

/// The part of the seal's message `BlobInfo` that only a KMS fills.
#[derive(Message)]
struct Blob {
    #[prost(message, optional, tag = "5")]
    key_info: Option<KeyInfo>,
}

#[derive(Message)]
struct KeyInfo {
    #[prost(string, tag = "3")]
    key_id: String,
    #[prost(bytes = "vec", tag = "5")]
    wrapped_key: Vec<u8>,
}

/// Fails if Strongroom cannot use the seal records of the source. This check needs no key.
pub fn check_seals(source: &Scratch) -> Result {
    if source.get(KEYRING)?.is_some_and(|stored| is_seal_wrapped(&stored)) {
        return Err(Error::fatal(format!("the keyring of the source {SEAL_WRAPPED}")));
    }

    let kind = seal_type(source)?;
    let enabled_seals = count_enabled_seals(source)?;
    if kind == "multiseal" || enabled_seals > 1 {
        return Err(Error::fatal(
            "the source has several seals of Vault Enterprise; migrate it to one seal first",
        ));
    }

    // A migration to a KMS writes the root key first, and the type of the seal last.
    if is_root_key_sealed_by_kms(source)? && kind == seal::SHAMIR {
        return Err(Error::fatal(
            "the source is in the middle of a seal migration; start the old server and finish it",
        ));
    }
    Ok(())
}

fn count_enabled_seals(source: &Scratch) -> Result<usize> {
    let generations = plain_json(source, SEAL_GENERATIONS)?;
    let seals = generations.get("Seals").and_then(Value::as_array).into_iter().flatten();
    Ok(seals.filter(|seal| seal.get("disabled") != Some(&Value::Bool(true))).count())
}

/// Reports whether a KMS has encrypted the stored root key, whatever the seal configuration says.
fn is_root_key_sealed_by_kms(source: &Scratch) -> Result<bool> {
    let blob = source.get(SEALED_ROOT_KEY)?.and_then(|stored| Blob::decode(stored).ok());
    let key_info = blob.and_then(|blob| blob.key_info).unwrap_or_default();
    Ok(!key_info.key_id.is_empty() || !key_info.wrapped_key.is_empty())
}

/// Copies the entries that open the barrier, and returns the open barrier of the result.
pub(crate) async fn copy_seals(
    source: &Scratch,
    result: &Scratch,
    root_key: &RootKey,
) -> Result<Barrier> {
    check_seals(source)?;

    // A migration to a Shamir seal leaves the records of the old recovery keys.
    let recovery = if seal_type(source)? == seal::SHAMIR { &[][..] } else { &RECOVERY[..] };
    for key in [KEYRING, SEAL_CONFIG, SEALED_ROOT_KEY].iter().chain(recovery) {
        if let Some(stored) = source.get(key)? {
            result.insert((*key).to_owned(), stored)?;
        }
    }

    let opened = Barrier::open(Arc::new(result.clone()), root_key).await;
    opened.map_err(|error| Error::fatal(format!("cannot open the keyring of the source: {error}")))
}

/// Copies the keys that lie inside the barrier, and accounts for all entries of keys.
pub(crate) async fn copy_inner_keys(run: &Run<'_>, source: &Scratch) -> Result {
    let transaction = run.new.begin();
    transaction.put(ROOT_KEY, stored_root_key(run)?);

    // A migration to a KMS leaves the old unseal key.
    if seal_type(source)? == seal::SHAMIR
        && let Some(key) = run.old.get(seal::SHAMIR_KEK)?
    {
        transaction.put(seal::SHAMIR_KEK, key);
    }

    let others = [KEYRING, SEAL_CONFIG, SEALED_ROOT_KEY, SEAL_GENERATIONS, seal::SHAMIR_KEK];
    for key in others.into_iter().chain(RECOVERY).chain([ROOT_KEY, VAULT_ROOT_KEY]) {
        run.cover(key.to_owned());
    }
    transaction.commit().await.map_err(failed_write)
}

fn stored_root_key(run: &Run<'_>) -> Result<Bytes> {
    if let Some(root_key) = run.old.get(ROOT_KEY)? {
        return Ok(root_key);
    }
    let root_key = run.old.get(VAULT_ROOT_KEY)?;
    root_key.ok_or_else(|| Error::fatal(format!("the source lacks the entry {VAULT_ROOT_KEY}")))
}

/// Stores how often the import has used the active key, which decides about its next rotation.
pub(crate) async fn save_encryption_count(run: &Run<'_>) -> Result {
    let transaction = run.new.begin();
    transaction.persist_counters().map_err(failed_write)?;
    transaction.commit().await.map_err(failed_write)
}

fn failed_write(error: barrier::Error) -> Error {
    Error::fatal(format!("cannot write the keys: {error}"))
}

/// Returns the type in the stored seal configuration. A missing type means Shamir.
fn seal_type(source: &Scratch) -> Result<String> {
    let config = plain_json(source, SEAL_CONFIG)?;
    let kind = config.get("type").and_then(Value::as_str).filter(|kind| !kind.is_empty());
    Ok(kind.unwrap_or(seal::SHAMIR).to_owned())
}

/// Reads an entry that is not encrypted. Returns `null` if it is missing or no JSON.
fn plain_json(source: &Scratch, key: &str) -> Result<Value> {
    Ok(source.get(key)?.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default())
}
