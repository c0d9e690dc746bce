//! Tokens in the compact form: header, claims and signature, separated by dots.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use logical::{Error, Result};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{Algorithm, Claims, PrivateKey, PublicKey};

/// Maximum length of a token.
pub const JWT_BYTES_MAX: usize = 64 << 10;

/// A token whose signature is not verified yet.
pub struct Jwt {
    algorithm: Algorithm,
    key_id: Option<String>,
    /// The encoded header and claims, which the signature covers.
    signed: String,
    claims: Claims,
    signature: Vec<u8>,
}

#[derive(Deserialize, Serialize)]
struct Header {
    alg: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    kid: Option<String>,
    #[serde(skip_deserializing)]
    typ: String,
    /// Extensions that a reader must understand. This crate understands none.
    #[serde(skip_serializing)]
    crit: Option<Value>,
}

impl Jwt {
    /// Reads a token. A byte order mark and white space around the token are ignored. Errors quote
    /// nothing from the token.
    pub fn parse(text: &str) -> Result<Self> {
        let text = plugin_api::text::trim(text);
        if text.len() > JWT_BYTES_MAX {
            return Err(Error::invalid(format!("the JWT has more than {JWT_BYTES_MAX} bytes")));
        }

        let mut parts = text.split('.');
        let (Some(header), Some(claims), Some(signature), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(Error::invalid("a signed JWT must have three parts, separated by dots"));
        };

        let signed = format!("{header}.{claims}");
        let header: Header = decode_json(header).ok_or_else(|| damaged("header"))?;
        let algorithm = Algorithm::from_name(&header.alg).ok_or_else(|| {
            let names = Algorithm::ALL.map(Algorithm::name).join(", ");
            Error::invalid(format!("the JWT must be signed with one of the algorithms {names}"))
        })?;
        if header.crit.is_some() {
            return Err(Error::invalid("the header of the JWT demands an unsupported extension"));
        }

        Ok(Self {
            algorithm,
            key_id: header.kid.filter(|id| !id.is_empty()),
            signed,
            claims: Claims(decode_json(claims).ok_or_else(|| damaged("payload"))?),
            signature: decode(signature).ok_or_else(|| damaged("signature"))?,
        })
    }

    /// Returns the ID of the key that the header names.
    pub fn key_id(&self) -> Option<&str> {
        self.key_id.as_deref()
    }

    /// Returns the cost of checking the signature, in units of the task's
    /// [budget](logical::budget). The larger elliptic curves are slow.
    pub fn verification_units(&self) -> usize {
        match self.algorithm {
            Algorithm::Es384 | Algorithm::Es512 => logical::budget::LARGE,
            _ => 1,
        }
    }

    /// Returns the claims, which anybody may have written.
    pub fn unverified_claims(&self) -> &Claims {
        &self.claims
    }

    /// Returns the claims if one of the keys has signed the token with an allowed algorithm. No claim
    /// is checked.
    pub fn verify(&self, keys: &[PublicKey], allowed: &[Algorithm]) -> Result<Claims> {
        self.check_algorithm(allowed)?;
        if !keys.iter().any(|key| self.is_signed_by(key)) {
            return Err(no_known_key());
        }
        Ok(self.claims.clone())
    }

    /// Reports whether a key has signed the token.
    pub fn is_signed_by(&self, key: &PublicKey) -> bool {
        key.verify(self.algorithm, self.signed.as_bytes(), &self.signature)
    }

    pub(crate) fn check_algorithm(&self, allowed: &[Algorithm]) -> Result<()> {
        if allowed.contains(&self.algorithm) {
            return Ok(());
        }
        Err(Error::invalid(format!("token signed with unexpected algorithm {}", self.algorithm)))
    }
}

pub(crate) fn no_known_key() -> Error {
    Error::invalid("no known key successfully validated the token signature")
}

/// Returns a signed token with these claims.
pub fn sign(
    key: &PrivateKey,
    algorithm: Algorithm,
    key_id: Option<&str>,
    claims: &impl Serialize,
) -> Result<String> {
    let header = Header {
        alg: algorithm.name().to_owned(),
        kid: key_id.map(str::to_owned),
        typ: "JWT".to_owned(),
        crit: None,
    };
    let header = base64url(&serde_json::to_vec(&header).map_err(Error::internal)?);
    let claims = base64url(&serde_json::to_vec(claims).map_err(Error::internal)?);

    let signed = format!("{header}.{claims}");
    let signature = key.sign(algorithm, signed.as_bytes()).map_err(Error::internal)?;
    Ok(format!("{signed}.{}", base64url(&signature)))
}

/// Encodes bytes in base64 for URLs, without padding.
pub fn base64url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes base64 for URLs. Some issuers add padding, although the standard forbids it.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn decode_json<T: DeserializeOwned>(text: &str) -> Option<T> {
    exact_json::parse(&decode(text)?).ok()
}

fn damaged(part: &str) -> Error {
    Error::invalid(format!("the {part} of the JWT is damaged; check that it was copied completely"))
}
