//! The advertisement of a Tang server: its current public keys in a JSON Web Signature (RFC 7515).

use std::slice;

use p521::{
    PublicKey,
    ecdsa::{Signature, VerifyingKey},
};
use serde_json::Value;

use crate::jwk;

/// Maximum number of signatures, and of keys for one operation. Tang usually has one or two.
const KEYS_MAX: usize = 16;

/// An advertisement that nobody has verified yet.
pub(crate) struct Advertisement {
    /// The keys of the payload with the operation `verify`.
    signing: Vec<PublicKey>,
    /// The keys of the payload with the operation `deriveKey`.
    exchange: Vec<PublicKey>,
    /// Each signature, with the text that it signs.
    signatures: Vec<(Signature, String)>,
}

/// The keys of a verified advertisement.
pub(crate) struct Keys {
    /// The trusted keys that have signed the advertisement. The list is not empty.
    pub(crate) signing: Vec<PublicKey>,
    /// The key that encrypts new secrets.
    pub(crate) exchange: PublicKey,
}

impl Advertisement {
    /// Parses a JWS in the general or the flattened JSON form. Ignores keys and signatures of other
    /// curves.
    pub(crate) fn parse(jws: &Value) -> Option<Self> {
        let payload = jws.get("payload")?.as_str()?;
        let set: Value = serde_json::from_slice(&jwk::decode(payload)?).ok()?;
        let keys = set.get("keys")?.as_array()?;
        let keys_for = |operation: &str| {
            let permitted = keys.iter().filter(|key| permits(key, operation));
            permitted.take(KEYS_MAX).filter_map(jwk::parse).collect()
        };

        let signature = |entry: &Value| {
            let bytes = jwk::decode(entry.get("signature")?.as_str()?)?;
            let signed = format!("{}.{payload}", entry.get("protected")?.as_str()?);
            Some((Signature::from_slice(&bytes).ok()?, signed))
        };
        let entries = jws.get("signatures").and_then(Value::as_array);
        let entries = entries.map_or(slice::from_ref(jws), Vec::as_slice);

        Some(Self {
            signing: keys_for("verify"),
            exchange: keys_for("deriveKey"),
            signatures: entries.iter().take(KEYS_MAX).filter_map(signature).collect(),
        })
    }

    /// Returns the keys if the key with this thumbprint has signed the advertisement.
    pub(crate) fn verify_pinned(&self, thumbprint: &str) -> Result<Keys, &'static str> {
        let pinned = self.signers().find(|key| jwk::has_thumbprint(key, thumbprint));
        self.keys(vec![pinned.ok_or("is not signed by the key of \"thumbprint\"")?])
    }

    /// Returns the keys if one of them has signed the advertisement. Anybody can make such an
    /// advertisement, so the result must not encrypt a secret.
    pub(crate) fn verify_self_signed(&self) -> Result<Keys, &'static str> {
        let signing: Vec<_> = self.signers().filter(|key| self.signing.contains(key)).collect();
        if signing.is_empty() {
            return Err("is not signed by one of its P-521 keys");
        }
        self.keys(signing)
    }

    /// Returns the keys for which a signature is valid under ES512.
    ///
    /// After a rotation, Tang still signs with a hidden key on request, but no longer sends that
    /// key. So the keys are recovered from the signatures (SEC 1, section 4.1.6). Each signature is
    /// valid for two keys, and only the holder of a private key can make one for its public key.
    fn signers(&self) -> impl Iterator<Item = PublicKey> {
        self.signatures.iter().flat_map(|(signature, signed)| {
            (0..2_u8).filter_map(move |parity| {
                let id = parity.try_into().ok()?;
                let key = VerifyingKey::recover_from_msg(signed.as_bytes(), signature, id).ok()?;
                PublicKey::from_affine(*key.as_affine()).ok()
            })
        })
    }

    fn keys(&self, signing: Vec<PublicKey>) -> Result<Keys, &'static str> {
        // Tang lists its keys in the order of its directory, but all nodes must choose the same key.
        let exchange = self.exchange.iter().copied().min_by_key(jwk::thumbprint);
        Ok(Keys { signing, exchange: exchange.ok_or("has no valid P-521 exchange key")? })
    }
}

/// Reports whether the member `key_ops` of a JWK contains this operation.
fn permits(key: &Value, operation: &str) -> bool {
    let operations = key.get("key_ops").and_then(Value::as_array);
    operations.is_some_and(|all| all.iter().any(|it| it.as_str() == Some(operation)))
}
