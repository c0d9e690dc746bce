//! The endpoints that create, describe, list and delete keys.

use std::collections::BTreeMap;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use keypair::KeyKind;
use logical::budget;
use sdk::{Context, Error, JsonSchema, Reply, Resource, Result, Routes, Seconds};
use serde::{Deserialize, Serialize};

use crate::{
    Transit, batch, export,
    key::PRIVATE_KEY_UNITS,
    kind::KeyType,
    new_version,
    record::{self, Event, KEYS, Record, Version},
};

/// Parameters for keys in other systems, and for post-quantum keys.
pub(crate) const UNSUPPORTED: [&str; 6] = [
    "external_key_ref",
    "managed_key_name",
    "managed_key_id",
    "parameter_set",
    "hybrid_key_type_ec",
    "hybrid_key_type_pqc",
];

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    routes.at("keys", "Lists the names of the keys.").list_records(Resource::new(KEYS));
    routes
        .at("keys/:name", "Manages a key.")
        .read(read)
        .write(create)
        .lacks(&UNSUPPORTED)
        // Only a read uses the context, but Terraform also sends it with a new key.
        .tolerates(&["context"])
        .delete(delete);
    routes
        .at(
            "keys/:name/soft-delete",
            "Soft-deletes a key, which blocks all use until it is restored.",
        )
        .reaches(&["keys/:name", "keys/:name/config"])
        .delete(soft_delete);
    routes
        .at("keys/:name/soft-delete-restore", "Restores a soft-deleted key.")
        .reaches(&["keys/:name", "keys/:name/config"])
        .write(soft_restore)
        .using_reserve();
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Name {
    /// Name of the key.
    pub(crate) name: String,
}

#[derive(Deserialize, JsonSchema)]
struct Read {
    /// Name of the key.
    name: String,
    /// Context in base64 for which the public keys of a derived Ed25519 key are shown.
    #[serde(default)]
    context: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Create {
    /// Name of the key.
    name: String,
    /// "aes256-gcm96" (default), "aes128-gcm96", "chacha20-poly1305", "xchacha20-poly1305",
    /// "ed25519", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "rsa-2048", "rsa-3072", "rsa-4096" or
    /// "hmac".
    #[serde(rename = "type")]
    kind: String,
    /// Size of an "hmac" key, from 32 to 512 bytes.
    key_size: usize,
    /// Whether to use key derivation, which requires a context in each request.
    derived: bool,
    /// Whether the same plaintext and context always give the same ciphertext. Requires "derived".
    convergent_encryption: bool,
    /// Whether the key can be exported. This cannot be turned off later.
    exportable: bool,
    /// Whether backups of the key are allowed. This cannot be turned off later.
    allow_plaintext_backup: bool,
    /// Automatic rotation period, at least one hour. 0 disables automatic rotation.
    auto_rotate_period: Seconds,
}

/// The description of a key, without secrets.
#[derive(JsonSchema, Serialize)]
pub(crate) struct KeyInfo {
    /// Name of the key.
    name: String,
    /// Key type.
    #[serde(rename = "type")]
    kind: &'static str,
    /// Size of an HMAC key in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_size: Option<usize>,
    /// The usable versions: the Unix time of their creation, or their public keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<BTreeMap<String, VersionInfo>>,
    /// Latest key version.
    latest_version: u32,
    /// Oldest version that is not trimmed, or 0.
    min_available_version: u32,
    /// Oldest version that may decrypt, verify or be exported.
    min_decryption_version: u32,
    /// Oldest version that may encrypt or sign, or 0 for all.
    min_encryption_version: u32,
    auto_rotate_period: Seconds,
    deletion_allowed: bool,
    soft_deleted: bool,
    exportable: bool,
    allow_plaintext_backup: bool,
    imported_key: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    imported_key_allow_rotation: Option<bool>,
    derived: bool,
    /// Key derivation function.
    #[serde(skip_serializing_if = "Option::is_none")]
    kdf: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    convergent_encryption: Option<bool>,
    /// Convergent encryption version, or -1 if each key version has its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    convergent_encryption_version: Option<i8>,
    supports_encryption: bool,
    supports_decryption: bool,
    supports_signing: bool,
    supports_derivation: bool,
    /// The backup from which the key was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup_info: Option<Event>,
    #[serde(skip_serializing_if = "Option::is_none")]
    restore_info: Option<Event>,
}

#[derive(JsonSchema, Serialize)]
#[serde(untagged)]
enum VersionInfo {
    Created(i64),
    Pair {
        name: &'static str,
        public_key: String,
        hybrid_public_key: &'static str,
        certificate_chain: String,
        creation_time: String,
    },
}

/// Returns the description of a key. A derived key shows public keys only for a `context`.
pub(crate) async fn describe(name: &str, key: &Record, context: &[u8]) -> Result<Reply<KeyInfo>> {
    let mut versions = BTreeMap::new();
    for (number, version) in key.usable_versions() {
        budget::spend(if context.is_empty() { 1 } else { PRIVATE_KEY_UNITS }).await;
        versions.insert(number.to_string(), describe_version(key, number, version, context)?);
    }

    let kind = key.kind;
    let is_hmac = kind == KeyType::Hmac;
    let kdf = if key.counter_kdf { "hmac-sha256-counter" } else { "hkdf_sha256" };
    Reply::new(&KeyInfo {
        name: name.to_owned(),
        kind: kind.name(),
        key_size: is_hmac.then_some(key.key_size),
        keys: (!is_hmac).then_some(versions),
        latest_version: key.latest(),
        min_available_version: key.min_available_version,
        min_decryption_version: key.min_decryption_version,
        min_encryption_version: key.min_encryption_version,
        auto_rotate_period: key.auto_rotate_period,
        deletion_allowed: key.deletion_allowed,
        soft_deleted: key.soft_deleted,
        exportable: key.exportable,
        allow_plaintext_backup: key.allow_plaintext_backup,
        imported_key: key.imported,
        imported_key_allow_rotation: key.imported.then_some(key.allow_imported_rotation),
        derived: key.derived,
        kdf: key.derived.then_some(kdf),
        convergent_encryption: key.derived.then_some(key.convergent),
        convergent_encryption_version: key.convergent.then(|| key.convergent_version()),
        supports_encryption: kind.can_encrypt(),
        supports_decryption: kind.can_encrypt(),
        supports_signing: kind.pair().is_some(),
        supports_derivation: kind.can_derive(),
        backup_info: key.backup_info,
        restore_info: key.restore_info,
    })
}

fn describe_version(
    key: &Record,
    number: u32,
    version: &Version,
    context: &[u8],
) -> Result<VersionInfo> {
    let Some(pair) = key.kind.pair() else {
        return Ok(VersionInfo::Created(version.created.as_second()));
    };

    let public_key = match pair {
        _ if key.derived && (context.is_empty() || key.soft_deleted) => String::new(),
        KeyKind::Ed25519 => BASE64_STANDARD.encode(key.public_key(number, context)?.key_bytes()),
        _ => keypair::pem::encode("PUBLIC KEY", &version.public_key.0),
    };
    Ok(VersionInfo::Pair {
        name: if let KeyKind::Ecdsa(curve) = pair { curve.name() } else { key.kind.name() },
        public_key,
        hybrid_public_key: "",
        certificate_chain: export::certificate_chain(version),
        creation_time: version.created.to_string(),
    })
}

async fn read(_: &Transit, cx: Context<'_>, input: Read) -> Result<Reply<KeyInfo>> {
    match KEYS.get_cached(cx.view, &input.name).await? {
        Some(key) => describe(&input.name, &key, &batch::decode(&input.context)?).await,
        None => Ok(Reply::none()),
    }
}

async fn create(_: &Transit, cx: Context<'_>, input: Create) -> Result<Reply<KeyInfo>> {
    let mut key = Record::new(KeyType::parse(&input.kind)?);

    // Scripts create their keys on each start, so an existing key with these settings is no error.
    if let Some(existing) = KEYS.get_cached(cx.view, &input.name).await? {
        let names = differences(&input, key.kind, &existing);
        sdk::refuse_unused(&cx.request.data, &names, "the key exists with another value")?;
        // `false` is no request for other settings, but here it would be a restriction.
        let is_given = |name: &&str| {
            names.contains(name)
                && cx.request.data.get(*name).is_some_and(|it| !logical::is_blank(it))
        };
        if ["exportable", "allow_plaintext_backup"].iter().any(is_given) {
            return Err(Error::invalid(
                "the key exists, and its exportable and allow_plaintext_backup cannot be turned off",
            ));
        }
        return describe(&input.name, &existing, &[]).await;
    }

    key.key_size = input.key_size;
    key.derived = input.derived;
    key.convergent = input.convergent_encryption;
    key.exportable = input.exportable;
    key.allow_plaintext_backup = input.allow_plaintext_backup;
    key.auto_rotate_period = input.auto_rotate_period;

    new_version::add_version(&cx, &input.name, &mut key).await?;
    key.store(cx.view, &input.name)?;
    describe(&input.name, &key, &[]).await
}

/// Returns the names of the parameters for which an existing key has another value.
fn differences(input: &Create, kind: KeyType, existing: &Record) -> Vec<&'static str> {
    let comparisons = [
        ("type", kind != existing.kind),
        ("key_size", input.key_size != existing.key_size),
        ("derived", input.derived != existing.derived),
        ("convergent_encryption", input.convergent_encryption != existing.convergent),
        ("exportable", input.exportable != existing.exportable),
        ("allow_plaintext_backup", input.allow_plaintext_backup != existing.allow_plaintext_backup),
        ("auto_rotate_period", input.auto_rotate_period != existing.auto_rotate_period),
    ];
    comparisons.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name).collect()
}

async fn delete(_: &Transit, cx: Context<'_>, Name { name }: Name) -> Result<Reply> {
    let Some(key) = record::load_any(cx.view, &name).await? else {
        return Err(not_deleted(&name, "could not delete key; not found"));
    };
    if !key.deletion_allowed {
        return Err(not_deleted(&name, "deletion is not allowed for this key"));
    }

    key.delete(cx.view, &name)?;
    Ok(Reply::none())
}

fn not_deleted(name: &str, why: &str) -> Error {
    Error::invalid(format!("error deleting policy {name}: {why}"))
}

async fn soft_delete(_: &Transit, cx: Context<'_>, input: Name) -> Result<Reply<KeyInfo>> {
    let name = &input.name;
    let mut key = record::load_any(cx.view, name).await?.ok_or_else(|| missing(name))?;
    if key.soft_deleted {
        let warning = "key was already marked as soft deleted";
        return Ok(describe(name, &key, &[]).await?.with_warning(warning));
    }

    // Policies for Vault rely on `deletion_allowed` when they grant `delete` on `keys/*`. So
    // without that setting, the policy must name this endpoint, or let the caller change the
    // setting and delete the key. `controls_twins` checks this.
    if !key.deletion_allowed && !cx.grant.controls_twins() {
        let text = "permission denied: deletion is not allowed for this key; set deletion_allowed, \
                    or use a policy with a rule for keys/+/soft-delete";
        return Err(Error::new(sdk::Code::PermissionDenied, text));
    }

    key.soft_deleted = true;
    key.store(cx.view, name)?;
    describe(name, &key, &[]).await
}

async fn soft_restore(_: &Transit, cx: Context<'_>, input: Name) -> Result<Reply<KeyInfo>> {
    let name = &input.name;
    let mut key = record::load_any(cx.view, name).await?.ok_or_else(|| missing(name))?;
    if !key.soft_deleted {
        return Ok(describe(name, &key, &[]).await?.with_warning("key was already restored"));
    }

    key.soft_deleted = false;
    key.store(cx.view, name)?;
    describe(name, &key, &[]).await
}

pub(crate) fn missing(name: &str) -> Error {
    Error::invalid(format!("no existing key named {name} could be found"))
}
