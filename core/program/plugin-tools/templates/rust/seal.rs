//! An example of a seal with a key from its stanza.
//!
//! Replace the cipher with calls to your KMS. The trait `plugin_api::Seal` documents what each
//! method must do.

use std::sync::Arc;

use chacha20poly1305::{
    AeadCore, KeyInit, XChaCha20Poly1305, XNonce,
    aead::{Aead, OsRng, Payload},
};
use plugin_api::{
    Blob, Declaration, Error, ErrorKind, Op, Opened, Provider, Result, Seal, SealStatus, Secret,
    Setting, Settings, async_trait, settings::required,
};

/// Maximum length of a secret that the seal wraps, in bytes.
const SECRET_BYTES_MAX: usize = 64 << 10;

const SETTINGS: &[Setting] = &[
    required("key_id", "The name of the key."),
    required("key", "The key, as 64 hexadecimal digits.").secret().resolved(),
];
const DECLARATION: Declaration = Declaration::new("A seal for Strongroom.", SETTINGS);

/// The seal provider that the server opens.
pub struct Plugin;

plugin_api::export! {
    provider = Plugin,
    manifest = {
        name: "{{name}}",
        kinds: [seal],
        license: "Apache-2.0",
        description: "A seal for Strongroom.",
    },
    declaration = DECLARATION,
}

#[async_trait]
impl Provider for Plugin {
    fn name(&self) -> &str {
        "{{name}}"
    }

    fn declaration(&self) -> Declaration {
        DECLARATION
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        settings.declare(SETTINGS);
        let key_id = settings.require("key_id")?;
        let key = Secret::new(settings.require("key")?);
        settings.finish()?;
        let seal = KeySeal { key_id, cipher: cipher(key.expose())? };
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}

/// An open seal.
struct KeySeal {
    key_id: String,
    cipher: XChaCha20Poly1305,
}

/// Creates the seal's XChaCha20-Poly1305 cipher from a hexadecimal key.
fn cipher(key: &str) -> Result<XChaCha20Poly1305> {
    let invalid = || Error::new(ErrorKind::ConfigInvalid, "\"key\" must be 64 hexadecimal digits");
    let bytes = hex::decode(key).map_err(|_| invalid())?;
    XChaCha20Poly1305::new_from_slice(Secret::new(bytes).expose()).map_err(|_| invalid())
}

#[async_trait]
impl Seal for KeySeal {
    async fn status(&self, _op: Op) -> Result<SealStatus> {
        Ok(SealStatus { healthy: true, key_id: self.key_id.clone(), detail: String::new() })
    }

    async fn wrap(&self, _op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        if plaintext.expose().len() > SECRET_BYTES_MAX {
            let message = format!("the secret is longer than {SECRET_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        let nonce = XChaCha20Poly1305::generate_nonce(&mut OsRng);
        let payload = Payload { msg: plaintext.expose(), aad };
        let failed = |_| Error::new(ErrorKind::Internal, "the secret cannot be wrapped");
        let ciphertext = self.cipher.encrypt(&nonce, payload).map_err(failed)?;
        Ok(Blob { ciphertext, iv: nonce.to_vec(), key_id: self.key_id.clone(), mechanism: 1 })
    }

    async fn unwrap(&self, _op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let message = "the key or the additional data does not match the blob";
        let failed = || Error::new(ErrorKind::Corrupt, message);
        let nonce: [u8; 24] = blob.iv.as_slice().try_into().map_err(|_| failed())?;
        let payload = Payload { msg: &blob.ciphertext, aad };
        let nonce = XNonce::from(nonce);
        let plaintext = self.cipher.decrypt(&nonce, payload).map_err(|_| failed())?;
        Ok(Secret::new(plaintext))
    }
}
