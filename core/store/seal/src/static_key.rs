//! The `static` seal, which wraps secrets with a key from the configuration, a file or an
//! environment variable.

use std::sync::Arc;

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use crypto::{Aead, Secret, random};
use plugin_api::{
    Account, Blob, Declaration, EnvironmentLookup, Error, ErrorKind, Op, Opened, Placement,
    Properties, Provider, Result, Seal, SealStatus, Setting, Settings, bounded,
    settings::{optional, required},
};

use crate::blob::Encrypted;

#[cfg(test)]
mod tests;

/// The type of this seal.
pub(crate) const KIND: &str = "static";
/// Length of a static key, in bytes.
const KEY_BYTES: usize = 32;
/// Maximum size of a file or variable with a key, in bytes.
const KEY_TEXT_MAX: u64 = 4096;

const SETTINGS: &[Setting] = &[
    required("current_key_id", "A name for the key, such as 2026-01."),
    required("current_key", "32 bytes in base64 or hexadecimal, or env://NAME or file://PATH.")
        .secret(),
    optional("previous_key_id", "The name of the key before a rotation."),
    optional("previous_key", "The key before a rotation.").secret(),
];

/// Provider of `seal "static"`.
pub struct StaticProvider {
    environment: EnvironmentLookup,
}

/// An open static seal.
pub struct StaticKey {
    current: NamedKey,
    previous: Option<NamedKey>,
}

struct NamedKey {
    id: String,
    aead: Aead,
}

// === impl StaticProvider ===

impl StaticProvider {
    /// Creates a provider that reads keys of the form `env://NAME` with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }

    /// Reads a static seal key and its ID from the settings. `which` is `current` or `previous`.
    /// Returns `None` if both are missing.
    async fn key(&self, settings: &mut Settings, which: &str) -> Result<Option<NamedKey>> {
        let id_name = format!("{which}_key_id");
        let key_name = format!("{which}_key");
        let key = settings.take_filled(&key_name).map(Secret::new);
        let id = settings.take(&id_name).filter(|id| !id.is_empty());

        match (id, key) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(invalid(format!("the setting \"{id_name}\" is missing"))),
            (Some(_), None) => Err(invalid(format!("the setting \"{key_name}\" is missing"))),
            (Some(id), Some(source)) => {
                let bytes = self.read(&key_name, source).await?;
                let aead = Aead::new(bytes.expose()).map_err(|_| not_a_key(&key_name))?;
                Ok(Some(NamedKey { id, aead }))
            }
        }
    }

    /// Reads the 32 bytes of a static seal key.
    async fn read(&self, name: &str, source: Secret<String>) -> Result<Secret<Vec<u8>>> {
        let text = source.expose();
        let raw = if let Some(variable) = text.strip_prefix("env://") {
            let unset = || invalid(format!("\"{name}\": the variable {variable} is not set"));
            Secret::new((self.environment)(variable).ok_or_else(unset)?.into_bytes())
        } else if let Some(path) = text.strip_prefix("file://") {
            read_file(name, path).await?
        } else {
            Secret::new(text.strip_prefix("string://").unwrap_or(text).as_bytes().to_vec())
        };

        decode(raw.expose()).ok_or_else(|| not_a_key(name))
    }
}

#[async_trait]
impl Provider for StaticProvider {
    fn name(&self) -> &str {
        KIND
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        Declaration::new("A key in a file or an environment variable unseals the server.", SETTINGS)
            .with_properties(Properties::new(Placement::Memory))
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        settings.declare(SETTINGS);
        let missing = || invalid("the setting \"current_key\" is missing".to_owned());
        let current = self.key(&mut settings, "current").await?.ok_or_else(missing)?;
        let previous = self.key(&mut settings, "previous").await?;
        settings.finish()?;

        let key = StaticKey { current, previous };
        Ok(Opened { seal: Some(Arc::new(key)), ..Opened::default() })
    }
}

// === impl StaticKey ===

impl StaticKey {
    /// Returns the static seal's keys that may have wrapped a secret. If a key has the ID `key_id`,
    /// returns only that key.
    fn candidates(&self, key_id: &str) -> Vec<&NamedKey> {
        let all = || [Some(&self.current), self.previous.as_ref()].into_iter().flatten();
        let named: Vec<_> = all().filter(|key| key.id == key_id).collect();
        if named.is_empty() { all().collect() } else { named }
    }
}

#[async_trait]
impl Seal for StaticKey {
    async fn status(&self, _: Op) -> Result<SealStatus> {
        Ok(SealStatus { healthy: true, key_id: self.current.id.clone(), detail: String::new() })
    }

    async fn wrap(&self, _: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let nonce = random::nonce();
        let ciphertext = self
            .current
            .aead
            .seal(nonce, aad, plaintext.expose())
            .map_err(|error| Error::new(ErrorKind::TooLarge, error.to_string()))?;

        let key_id = self.current.id.clone();
        Ok(Blob { ciphertext, iv: nonce.to_vec(), key_id, mechanism: 0 })
    }

    async fn unwrap(&self, _: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let Encrypted { nonce, ciphertext } = Encrypted::parse(&blob.iv, &blob.ciphertext)
            .ok_or_else(|| Error::new(ErrorKind::Corrupt, "the seal's ciphertext has no nonce"))?;

        self.candidates(&blob.key_id)
            .into_iter()
            .find_map(|key| key.aead.open_secret(nonce, aad, ciphertext).ok())
            .ok_or_else(|| no_key_decrypts(&blob.key_id))
    }
}

async fn read_file(name: &str, path: &str) -> Result<Secret<Vec<u8>>> {
    let file = path.to_owned();
    let read = move || bounded::read_file(file, KEY_TEXT_MAX).map(Secret::new);

    let result = tokio::task::spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into()));
    result.map_err(|error| invalid(format!("\"{name}\": the file {path}: {error}")))
}

/// Parses a key of 32 bytes: raw, hexadecimal, base64 or base64url. Ignores a trailing line break.
fn decode(content: &[u8]) -> Option<Secret<Vec<u8>>> {
    for raw in [content, content.trim_ascii_end()] {
        if raw.len() == KEY_BYTES {
            return Some(Secret::new(raw.to_vec()));
        }
    }

    let text = Secret::new(plugin_api::text::decode(content).ok()?.into_owned());
    let trimmed = text.expose().as_bytes().trim_ascii_end();
    let unpadded = trimmed.strip_suffix(b"=").unwrap_or(trimmed);
    let key = hex::decode(trimmed)
        .ok()
        .or_else(|| crypto::base64::decode(trimmed).ok())
        .or_else(|| crypto::base64::decode_with(unpadded, |it| URL_SAFE_NO_PAD.decode(it).ok()))
        .map(Secret::new);
    key.filter(|key| key.expose().len() == KEY_BYTES)
}

fn no_key_decrypts(key_id: &str) -> Error {
    let message = format!(
        "no configured static key can decrypt a secret that was encrypted with the key \
         {key_id:?}; set this key as previous_key"
    );
    Error::new(ErrorKind::PermissionDenied, message)
}

fn invalid(message: String) -> Error {
    Error::new(ErrorKind::ConfigInvalid, message)
}

fn not_a_key(name: &str) -> Error {
    invalid(format!(
        "the setting \"{name}\" must be {KEY_BYTES} bytes (raw, hex or base64), or env://NAME \
         or file://PATH with such a value"
    ))
}
