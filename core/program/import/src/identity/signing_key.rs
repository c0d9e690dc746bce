//! Converts a private key of identity tokens, which the source stores as a JSON web key (RFC 7518).

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use crypto::Secret;
use identity::import::NewPair;
use keypair::{Curve, PrivateComponents, PrivateKey};
use zeroize::Zeroizing;

use crate::{Error, Result, record::Record};

/// Takes the field of a named key that holds a key pair. An unused key has none.
pub(super) fn take(record: &mut Record, field: &str) -> Result<Option<NewPair>> {
    let Some(fields) = record.take(field)? else { return Ok(None) };
    let mut jwk = Record::new(fields);
    let key = PrivateKey::from_components(&components(&mut jwk)?).map_err(|_| invalid())?;
    let pkcs8 = Secret::new(key.to_pkcs8_der().map_err(|_| invalid())?.to_vec());

    let id = jwk.take("kid")?;
    // The named key has the algorithm.
    jwk.ignore(&["use", "alg"]);
    jwk.finish()?;
    Ok(Some(NewPair { id, pkcs8 }))
}

/// Takes the numbers of a private key. RFC 7518 and RFC 8037 define the names of the fields.
fn components(jwk: &mut Record) -> Result<PrivateComponents> {
    let kind: String = jwk.take("kty")?;
    let curve: String = jwk.take("crv")?;

    Ok(match (kind.as_str(), curve.as_str()) {
        ("RSA", _) => PrivateComponents::Rsa {
            n: take_number(jwk, "n")?.to_vec(),
            e: take_number(jwk, "e")?.to_vec(),
            d: take_number(jwk, "d")?,
            p: take_number(jwk, "p")?,
            q: take_number(jwk, "q")?,
            dp: take_number(jwk, "dp")?,
            dq: take_number(jwk, "dq")?,
            qinv: take_number(jwk, "qi")?,
        },
        ("EC", name) => PrivateComponents::Ecdsa {
            curve: Curve::ALL.into_iter().find(|it| it.name() == name).ok_or_else(invalid)?,
            x: take_number(jwk, "x")?.to_vec(),
            y: take_number(jwk, "y")?.to_vec(),
            d: take_number(jwk, "d")?,
        },
        ("OKP", "Ed25519") => {
            // The seed implies the public key.
            take_number(jwk, "x")?;
            PrivateComponents::Ed25519 { seed: take_number(jwk, "d")? }
        }
        _ => return Err(invalid()),
    })
}

/// Takes a field in the encoding base64url.
fn take_number(jwk: &mut Record, name: &str) -> Result<Zeroizing<Vec<u8>>> {
    let text = Zeroizing::new(jwk.take::<String>(name)?);
    BASE64_URL_SAFE_NO_PAD.decode(text.as_bytes()).map(Zeroizing::new).map_err(|_| invalid())
}

fn invalid() -> Error {
    Error::item("one of its key pairs has an unknown format")
}
