//! Encryption of requests and responses with a secret that a node shares with its cluster.
//!
//! A request is bound to its endpoint, and a response to its request. So the response proves that the
//! server knows the secret, and nobody between the two sides can read or change a message.

use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::{Aead, Secret, random};
use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::{Value, json};

use crate::{Error, Result};

const KEY_BYTES: usize = 32;
/// Maximum length of an encrypted request in base64.
const REQUEST_BYTES_MAX: usize = 32 << 10;

/// A secret that one node shares with its cluster. It is serialized only into the barrier and into
/// encrypted messages.
#[derive(Clone)]
pub struct SharedKey(Secret<[u8; KEY_BYTES]>);

impl SharedKey {
    /// Creates a key from uniformly random bytes.
    pub fn new(bytes: [u8; KEY_BYTES]) -> Self {
        Self(Secret::new(bytes))
    }

    pub(crate) fn generate() -> Self {
        Self::new(random::bytes())
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        self.0.expose()
    }

    /// Encrypts a message, and returns the nonce and the ciphertext in base64. `context` is
    /// authenticated too, so the message can be opened only with an equal context.
    fn seal(&self, context: &Value, content: &impl Serialize) -> Result<String> {
        let failed = |why: String| Error(format!("cannot encrypt a message for a peer: {why}"));
        let plain = Secret::new(serde_json::to_vec(content).map_err(|it| failed(it.to_string()))?);
        let nonce = random::nonce();
        let mut sealed = nonce.to_vec();
        let aad = context.to_string();
        Aead::new(self.bytes())
            .and_then(|aead| aead.seal_onto(nonce, aad.as_bytes(), plain.expose(), &mut sealed))
            .map_err(|error| failed(error.to_string()))?;
        Ok(STANDARD.encode(sealed))
    }

    /// Decrypts a message from [`Self::seal`]. Returns `None` if the key or the context differs.
    fn open<T: DeserializeOwned>(&self, context: &Value, message: &str) -> Option<T> {
        let sealed = STANDARD.decode(message).ok()?;
        let (&nonce, ciphertext) = sealed.split_first_chunk()?;
        let aead = Aead::new(self.bytes()).ok()?;
        let plain = aead.open_secret(nonce, context.to_string().as_bytes(), ciphertext).ok()?;
        serde_json::from_slice(plain.expose()).ok()
    }
}

/// Compares in constant time.
impl PartialEq for SharedKey {
    fn eq(&self, other: &Self) -> bool {
        crypto::ct_eq(self.bytes(), other.bytes())
    }
}

impl Serialize for SharedKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(Secret::new(hex::encode(self.bytes())).expose())
    }
}

impl<'de> Deserialize<'de> for SharedKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Secret::new(String::deserialize(deserializer)?);
        let mut bytes = [0; KEY_BYTES];
        hex::decode_to_slice(text.expose(), &mut bytes)
            .map_err(|_| D::Error::custom("expected a key in hex"))?;
        Ok(Self::new(bytes))
    }
}

/// A shared key, with the names under which the cluster finds its own copy.
#[derive(Clone)]
pub struct Ticket {
    /// ID of the cluster that knows the key.
    pub cluster_id: String,
    /// ID of a credential or of an enrolled node. Empty if the key comes from a seal's challenge.
    pub id: String,
    /// The secret of both sides.
    pub key: SharedKey,
}

impl Ticket {
    /// Encrypts a request to the endpoint at `path`.
    pub fn request(&self, path: &str, content: &impl Serialize) -> Result<Envelope> {
        let envelope = Envelope {
            cluster_id: self.cluster_id.clone(),
            id: self.id.clone(),
            message: String::new(),
        };
        Ok(Envelope { message: self.key.seal(&envelope.context(path), content)?, ..envelope })
    }

    /// Decrypts the `data` of the response to a request. Returns `None` if the server does not know
    /// the key.
    pub fn response<T: DeserializeOwned>(&self, request: &Envelope, data: &Value) -> Option<T> {
        self.key.open(&request.response_context(), data.get("message")?.as_str()?)
    }
}

/// The body of an encrypted request.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub struct Envelope {
    /// ID of the target cluster.
    pub cluster_id: String,
    /// ID of the join token or the node whose secret encrypted the message.
    pub id: String,
    /// The encrypted request, in base64.
    pub message: String,
}

impl Envelope {
    /// Decrypts a request to the endpoint at `path`. Returns `None` if the sender does not know the
    /// key.
    pub fn open<T: DeserializeOwned>(&self, key: &SharedKey, path: &str) -> Option<T> {
        if self.message.len() > REQUEST_BYTES_MAX {
            return None;
        }
        key.open(&self.context(path), &self.message)
    }

    /// Encrypts the response to this request.
    pub fn respond(&self, key: &SharedKey, content: &impl Serialize) -> Result<String> {
        key.seal(&self.response_context(), content)
    }

    /// Returns the associated data that binds a request to its endpoint, its cluster and its
    /// sender.
    fn context(&self, path: &str) -> Value {
        json!(["request", path, self.cluster_id, self.id])
    }

    /// Returns the associated data that binds a response to this request. The request contains a
    /// random nonce, so no earlier response can be replayed.
    fn response_context(&self) -> Value {
        json!(["response", self.message])
    }
}
