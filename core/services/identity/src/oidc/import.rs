//! Writes a key of identity tokens with its key pairs, for the import from another server.

use std::collections::BTreeMap;

use crypto::Secret;
use jiff::Timestamp;
use jose::{Algorithm, Jwk, PrivateKey};
use sdk::{Error, Result, Seconds, View};
use serde_json::json;

use super::{
    key_ring::{KEYS, KeyRing, Pair, Retired, Settings},
    keys::{check_key_count, validate},
};

/// A named key that signs identity tokens.
pub struct NewKey {
    /// Name of the signature algorithm, such as `RS256`.
    pub algorithm: String,
    /// Client IDs of the roles that may use the key; `*` for all.
    pub allowed_client_ids: Vec<String>,
    /// Time between rotations, in seconds.
    pub rotation_period: u64,
    /// Time for which a public key verifies tokens after its rotation, in seconds.
    pub verification_ttl: u64,
    /// Time of the next rotation.
    pub next_rotation: Timestamp,
    /// The pair that signs. A missing pair is generated.
    pub current: Option<NewPair>,
    /// The pair that signs after the next rotation. A missing pair is generated.
    pub next: Option<NewPair>,
    /// The replaced public keys as JSON web keys, each with the end of its verification.
    pub retired: Vec<(Vec<u8>, Timestamp)>,
}

/// A key pair of a named key.
pub struct NewPair {
    /// The `kid` in the header of its tokens.
    pub id: String,
    /// The private key as PKCS #8 in DER.
    pub pkcs8: Secret<Vec<u8>>,
}

/// Stores a key that has no roles yet.
pub async fn add_key(view: &dyn View, name: &str, key: NewKey) -> Result<()> {
    sdk::check_name("a key name", name)?;
    let settings = Settings {
        algorithm: key.algorithm,
        allowed_client_ids: key.allowed_client_ids,
        rotation_period: Seconds(key.rotation_period),
        verification_ttl: Seconds(key.verification_ttl),
    };

    // The default key exists without a record. It needs none if it has no pairs and default
    // settings.
    let is_unused = key.current.is_none() && key.next.is_none() && key.retired.is_empty();
    if is_unused && Settings::built_in(name).as_ref() == Some(&settings) {
        return Ok(());
    }

    validate(&settings)?;
    check_key_count(view).await?;

    let algorithm = settings.algorithm()?;
    let ring = KeyRing {
        settings,
        roles: BTreeMap::new(),
        next_rotation: key.next_rotation.as_second(),
        current: pair(key.current, algorithm)?,
        next: pair(key.next, algorithm)?,
        retired: key.retired.iter().map(|(jwk, end)| retired(jwk, *end)).collect::<Result<_>>()?,
    };
    KEYS.put(view, name, &ring)
}

fn pair(given: Option<NewPair>, algorithm: Algorithm) -> Result<Pair> {
    let Some(NewPair { id, pkcs8 }) = given else { return Pair::generate(&algorithm) };

    let signs = |key: &PrivateKey| jose::sign(key, algorithm, None, &json!({})).is_ok();
    let key = PrivateKey::from_pkcs8(&pkcs8).ok().filter(signs).ok_or_else(|| {
        let name = algorithm.name();
        Error::invalid(format!("one of its key pairs cannot sign with {name}; rotate it twice"))
    })?;

    Pair::new(&key, &id, algorithm)
}

fn retired(jwk: &[u8], end: Timestamp) -> Result<Retired> {
    let public = serde_json::from_slice::<Jwk>(jwk).ok().filter(|it| it.public_key().is_some());
    let public = public.ok_or_else(|| Error::invalid("one of its replaced keys is invalid"))?;
    Ok(Retired { public, expires: end.as_second() })
}
