//! Public keys as PEM and as JSON web keys.

use crypto::signature::{Components, Curve};
use logical::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::{Algorithm, PublicKey, base64url, jwt::decode};

/// A public key as a JSON web key. The fields have the names of RFC 7517 and 7518: `n` and `e` for
/// RSA, and `crv`, `x` and `y` for curves.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Jwk {
    #[serde(rename = "use", skip_serializing_if = "Option::is_none")]
    usage: Option<String>,
    kty: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    kid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    crv: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alg: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    n: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    e: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    x: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    y: Option<String>,
}

impl Jwk {
    /// Describes a key that verifies signatures of this algorithm.
    pub fn new(key: &PublicKey, key_id: &str, algorithm: Algorithm) -> Self {
        let text = |text: &str| Some(text.to_owned());
        let number = |bytes: &[u8]| Some(base64url(bytes));
        let of_type = |kty: &str| Self {
            usage: text("sig"),
            kty: kty.to_owned(),
            kid: text(key_id),
            alg: text(algorithm.name()),
            ..Self::default()
        };

        match key.components() {
            Components::Rsa { n, e } => Self { n: number(n), e: number(e), ..of_type("RSA") },
            Components::Ecdsa { curve, x, y } => {
                Self { crv: text(curve.name()), x: number(x), y: number(y), ..of_type("EC") }
            }
            Components::Ed25519(x) => Self { crv: text("Ed25519"), x: number(x), ..of_type("OKP") },
        }
    }

    /// Returns the ID of the key.
    pub fn key_id(&self) -> Option<&str> {
        self.kid.as_deref()
    }

    /// Returns the key, or `None` if it is invalid, has an unknown type, or is not for signatures.
    pub fn public_key(&self) -> Option<PublicKey> {
        if self.usage.as_deref().is_some_and(|usage| usage != "sig") {
            return None;
        }

        let number = |text: &Option<String>| decode(text.as_deref()?);
        let components = match (self.kty.as_str(), self.crv.as_deref()) {
            ("RSA", _) => Components::Rsa { n: number(&self.n)?, e: number(&self.e)? },
            ("EC", Some(name)) => Components::Ecdsa {
                curve: Curve::ALL.into_iter().find(|curve| curve.name() == name)?,
                x: number(&self.x)?,
                y: number(&self.y)?,
            },
            ("OKP", Some("Ed25519")) => Components::Ed25519(number(&self.x)?),
            _ => return None,
        };
        PublicKey::new(components).ok()
    }
}

/// Reads the first public key or certificate of a text in PEM.
pub fn public_key_from_pem(pem: &str) -> Result<PublicKey> {
    let invalid = |why: &dyn std::fmt::Display| {
        Error::invalid(format!("data does not contain any valid public keys: {why}"))
    };
    let der = tls::public_key(pem.as_bytes()).map_err(|why| invalid(&why))?;
    PublicKey::from_der(&der).map_err(|why| invalid(&why))
}

/// Returns a key as the PEM block `PUBLIC KEY`.
pub fn public_key_to_pem(key: &PublicKey) -> String {
    tls::public_key_pem(key.der())
}
