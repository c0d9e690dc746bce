//! Backup of a rekey's new key shares, encrypted with the PGP keys of their holders.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::Secret;
use logical::{Call, Data, Error, Operation, Path, Response, Result, View};
use seal::{RekeyStatus, RekeyTarget};
use serde_json::{Value, json};

use super::target;
use crate::Services;

pub(super) fn paths() -> Vec<Path<Services>> {
    let patterns = [
        "rekey/backup",
        "rekey/recovery-key-backup",
        "rotate/root/backup",
        "rotate/recovery/backup",
    ];
    let path = |pattern| {
        Path::<Services>::new(pattern)
            .help("Returns or deletes the copies of the unseal keys or recovery keys.")
            .on(Operation::Read, |_, call, _| Box::pin(read(call)))
            .on(Operation::Delete, |_, call, _| Box::pin(async move { delete(&call) }))
    };
    patterns.map(path).into()
}

const fn storage_key(target: RekeyTarget) -> &'static str {
    match target {
        RekeyTarget::Root => "core/unseal-keys-backup",
        RekeyTarget::Recovery => "core/recovery-keys-backup",
    }
}

/// Stores a backup of the PGP-encrypted key shares when the request commits. It replaces the
/// earlier backup.
pub(super) fn store(
    view: &dyn View,
    target: RekeyTarget,
    status: &RekeyStatus,
    shares: &[Secret<Vec<u8>>],
) -> Result<()> {
    let mut keys: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (fingerprint, share) in status.fingerprints.iter().zip(shares) {
        keys.entry(fingerprint).or_default().push(hex::encode(share.expose()));
    }
    let backup = json!({ "nonce": status.nonce, "keys": keys });
    view.put(storage_key(target), backup.to_string().into())
}

async fn read(call: Call<'_>) -> Result<Response> {
    let stored = call.view.get(storage_key(target(call.path))).await?;
    let stored = stored.ok_or_else(|| Error::invalid("no backed-up keys found"))?;
    let mut backup: Data = serde_json::from_slice(&stored).map_err(Error::internal)?;
    let keys = backup.get("keys").map(in_base64).unwrap_or_default();
    backup.insert("keys_base64".to_owned(), keys);
    Ok(Response::data(backup).with_top_level_data())
}

/// Converts all texts of a JSON value from hexadecimal to base64.
fn in_base64(value: &Value) -> Value {
    match value {
        Value::String(text) => STANDARD.encode(hex::decode(text).unwrap_or_default()).into(),
        Value::Array(items) => items.iter().map(in_base64).collect(),
        Value::Object(members) => {
            let members = members.iter().map(|(name, value)| (name.clone(), in_base64(value)));
            Value::Object(members.collect())
        }
        other => other.clone(),
    }
}

fn delete(call: &Call<'_>) -> Result<Response> {
    call.view.delete(storage_key(target(call.path)))?;
    Ok(Response::none())
}
