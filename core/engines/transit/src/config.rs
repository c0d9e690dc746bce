//! The endpoints that configure a key or the mount, and that trim old versions.

use sdk::{Context, Error, Item, JsonSchema, Nothing, Reply, Result, Routes, Seconds, View};
use serde::{Deserialize, Serialize};

use crate::{
    Transit,
    keys::{self, KeyInfo},
    record::{self, Record},
};

const KEYS_CONFIG: Item<KeysConfig> = Item::new("config/keys");
const CACHE_CONFIG: Item<CacheConfig> = Item::new("config/cache");
const CACHE_SIZE_MIN: u64 = 10;

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    routes.at("keys/:name/config", "Changes the settings of a key.").write(configure);
    routes
        .at("keys/:name/trim", "Permanently deletes old versions of a key.")
        .write(trim)
        .using_reserve();
    routes
        .at("config/keys", "Manages the settings for all keys.")
        .read(read_keys)
        .write(write_keys);
    routes
        .at("cache-config", "Stores a cache size for compatibility with Vault. It has no effect.")
        .read(read_cache)
        .write(write_cache);
}

#[derive(Deserialize, JsonSchema)]
struct Configure {
    /// Name of the key.
    name: String,
    /// Oldest version that may decrypt, verify or be exported.
    min_decryption_version: Option<u32>,
    /// Oldest version that may encrypt or sign. 0 allows all.
    // Terraform's provider misspells the name for a new key.
    #[schemars(extend("x-aliases" = ["min_encryption_versoin"]))]
    min_encryption_version: Option<u32>,
    /// Whether the key may be deleted.
    deletion_allowed: Option<bool>,
    /// Whether the key can be exported. This cannot be turned off.
    exportable: Option<bool>,
    /// Whether backups of the key are allowed. This cannot be turned off.
    allow_plaintext_backup: Option<bool>,
    /// Automatic rotation period, at least one hour. 0 disables automatic rotation.
    auto_rotate_period: Option<Seconds>,
}

#[derive(Deserialize, JsonSchema)]
struct Trim {
    /// Name of the key.
    name: String,
    /// Oldest version to keep. It must not exceed min_decryption_version or min_encryption_version.
    min_available_version: u32,
}

#[derive(Default, Deserialize, JsonSchema, Serialize)]
struct KeysConfig {
    /// Whether to prevent "encrypt" from creating missing keys.
    disable_upsert: Option<bool>,
}

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct CacheConfig {
    /// 0, or at least 10. The server has one cache with fixed limits for all mounts.
    size: u64,
}

async fn configure(_: &Transit, cx: Context<'_>, input: Configure) -> Result<Reply<KeyInfo>> {
    let name = &input.name;
    let mut key = record::load_any(cx.view, name).await?.ok_or_else(|| keys::missing(name))?;

    key.min_decryption_version =
        input.min_decryption_version.unwrap_or(key.min_decryption_version).max(1);
    key.min_encryption_version = input.min_encryption_version.unwrap_or(key.min_encryption_version);
    check_minimums(&key)?;

    key.deletion_allowed = input.deletion_allowed.unwrap_or(key.deletion_allowed);
    key.auto_rotate_period = input.auto_rotate_period.unwrap_or(key.auto_rotate_period);
    let tries_to_turn_off = key.exportable && input.exportable == Some(false)
        || key.allow_plaintext_backup && input.allow_plaintext_backup == Some(false);
    if tries_to_turn_off {
        return Err(Error::invalid(
            "exportable and allow_plaintext_backup cannot be turned off; leave them out, or create \
             another key",
        ));
    }

    key.exportable |= input.exportable == Some(true);
    key.allow_plaintext_backup |= input.allow_plaintext_backup == Some(true);
    key.store(cx.view, name)?;

    let mut reply = keys::describe(name, &key, &[]).await?;
    if input.min_decryption_version == Some(0) {
        reply = reply.with_warning("key versions start at 1, so min_decryption_version is 1");
    }
    Ok(reply)
}

/// Checks that the minimum versions of a key exist and agree with each other.
pub(crate) fn check_minimums(key: &Record) -> Result<()> {
    let decryption = key.min_decryption_version;
    let encryption = key.min_encryption_version;
    let latest = key.latest();
    let available = key.min_available_version;

    let problem = if decryption > latest {
        format!("cannot set min decryption version of {decryption}, latest key version is {latest}")
    } else if encryption > latest {
        format!("cannot set min encryption version of {encryption}, latest key version is {latest}")
    } else if encryption > 0 && encryption < decryption {
        format!(
            "cannot set min encryption/decryption values; min encryption version of {encryption} \
             must be greater than or equal to min decryption version of {decryption}"
        )
    } else if encryption < available {
        "min encryption version should not be less than min available version".to_owned()
    } else if decryption < available {
        "min decryption version should not be less than min available version".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::invalid(problem))
}

async fn trim(_: &Transit, cx: Context<'_>, input: Trim) -> Result<Reply<KeyInfo>> {
    let name = &input.name;
    let oldest = input.min_available_version;
    let mut key = record::load(cx.view, name).await?.ok_or_else(|| keys::missing(name))?;
    check_trim(&key, oldest)?;

    key.min_available_version = oldest;
    key.versions = key.versions.split_off(&oldest);
    key.store(cx.view, name)?;
    keys::describe(name, &key, &[]).await
}

/// Checks that the settings of a key allow no use of the versions before `oldest`.
fn check_trim(key: &Record, oldest: u32) -> Result<()> {
    let problem = if oldest < key.min_available_version {
        "cannot be decremented"
    } else if key.min_encryption_version == 0 {
        "cannot be set when minimum encryption version is not set"
    } else if oldest > key.min_encryption_version {
        "cannot be greater than minimum encryption version"
    } else if oldest > key.min_decryption_version {
        "cannot be greater than minimum decryption version"
    } else if oldest == 0 {
        "should be positive"
    } else {
        return Ok(());
    };
    Err(Error::invalid(format!("minimum available version {problem}")))
}

/// Reports whether `encrypt` may create a missing key.
pub(crate) async fn allows_upsert(view: &dyn View) -> Result<bool> {
    Ok(KEYS_CONFIG.get_or_default(view).await?.disable_upsert != Some(true))
}

async fn read_keys(_: &Transit, cx: Context<'_>, _: Nothing) -> Result<Reply<KeysConfig>> {
    Reply::new(&KeysConfig { disable_upsert: Some(!allows_upsert(cx.view).await?) })
}

async fn write_keys(it: &Transit, cx: Context<'_>, input: KeysConfig) -> Result<Reply<KeysConfig>> {
    if input.disable_upsert.is_some() {
        KEYS_CONFIG.put(cx.view, &input)?;
    }
    read_keys(it, cx, Nothing {}).await
}

async fn read_cache(_: &Transit, cx: Context<'_>, _: Nothing) -> Result<Reply<CacheConfig>> {
    Reply::new(&CACHE_CONFIG.get_or_default(cx.view).await?)
}

async fn write_cache(
    _: &Transit,
    cx: Context<'_>,
    input: CacheConfig,
) -> Result<Reply<CacheConfig>> {
    if (1..CACHE_SIZE_MIN).contains(&input.size) {
        return Err(Error::invalid("size must be 0 or a value greater or equal to 10"));
    }
    CACHE_CONFIG.put(cx.view, &input)?;
    Reply::new(&input)
}
