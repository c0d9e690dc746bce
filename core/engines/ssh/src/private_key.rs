//! Private keys: their kinds in requests, and their formats.

use std::sync::Arc;

use keypair::{Curve, KeyKind, PrivateComponents, PrivateKey};
use sdk::{Context, Error, Result, Sensitive};
use ssh_key::{
    LineEnding, Mpint,
    private::{Ed25519Keypair, KeypairData},
};
use zeroize::Zeroizing;

use crate::public_key::{EcdsaPoint, KEY_BYTES_MAX, ecdsa_point};

const OPENSSH_LABEL: &str = "OPENSSH PRIVATE KEY";

/// Returns the kind of key that the parameters `key_type` and `key_bits` describe.
pub(crate) fn kind(key_type: &str, key_bits: u32) -> Result<KeyKind> {
    match (key_type, key_bits) {
        ("rsa" | "ssh-rsa", 0) => Ok(KeyKind::Rsa(4096)),
        ("rsa" | "ssh-rsa", 2048 | 3072 | 4096 | 8192) => Ok(KeyKind::Rsa(key_bits)),
        ("rsa" | "ssh-rsa", _) => {
            Err(Error::invalid("key_bits must be 2048, 3072, 4096 or 8192 for an RSA key"))
        }
        ("ec" | "ecdsa", 0 | 256) | ("ecdsa-sha2-nistp256", _) => Ok(KeyKind::Ecdsa(Curve::P256)),
        ("ec" | "ecdsa", 384) | ("ecdsa-sha2-nistp384", _) => Ok(KeyKind::Ecdsa(Curve::P384)),
        ("ec" | "ecdsa", 521) | ("ecdsa-sha2-nistp521", _) => Ok(KeyKind::Ecdsa(Curve::P521)),
        ("ec" | "ecdsa", _) => {
            Err(Error::invalid("key_bits must be 256, 384 or 521 for an ECDSA key"))
        }
        ("ed25519" | "ssh-ed25519", _) => Ok(KeyKind::Ed25519),
        _ => Err(Error::invalid("key_type is unknown; use rsa, ec or ed25519")),
    }
}

/// Generates a key. This takes up to seconds for RSA.
pub(crate) async fn generate(cx: Context<'_>, kind: KeyKind) -> Result<Arc<PrivateKey>> {
    let generate = |kind: &KeyKind| PrivateKey::generate(*kind).map_err(Error::internal);
    match kind {
        KeyKind::Rsa(_) => cx.generate_rsa(kind, generate).await,
        KeyKind::Ecdsa(_) | KeyKind::Ed25519 => cx.compute(kind, generate).await,
    }
}

/// Reads a key in PEM: in the format of OpenSSH, or as PKCS #1, PKCS #8 or SEC 1.
pub(crate) fn parse(text: &Sensitive) -> Result<PrivateKey> {
    let text = text.expose().as_bytes();
    if text.len() > KEY_BYTES_MAX {
        return Err(invalid(format!("it has more than {KEY_BYTES_MAX} bytes")));
    }
    let blocks = keypair::pem::blocks(text).map_err(invalid)?;
    let Some(block) = blocks.iter().find(|block| block.label == OPENSSH_LABEL) else {
        return PrivateKey::parse(text).map_err(invalid);
    };
    let key = ssh_key::PrivateKey::from_bytes(&block.der)
        .map_err(|_| invalid("it is damaged; send the whole file"))?;
    if key.is_encrypted() {
        return Err(invalid("it has a passphrase; remove that from a copy with \"ssh-keygen -p\""));
    }
    let components = components(key.key_data())
        .ok_or_else(|| invalid("its type is not supported; use Ed25519, ECDSA or RSA"))?;
    PrivateKey::from_components(&components).map_err(invalid)
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("unable to parse private_key as an SSH private key: {why}"))
}

fn components(pair: &KeypairData) -> Option<PrivateComponents> {
    let secret = |number: &Mpint| Zeroizing::new(number.as_bytes().to_vec());
    match pair {
        KeypairData::Rsa(pair) => Some(PrivateComponents::Rsa {
            n: pair.public().n().as_bytes().to_vec(),
            e: pair.public().e().as_bytes().to_vec(),
            d: secret(pair.private().d()),
            p: secret(pair.private().p()),
            q: secret(pair.private().q()),
            // OpenSSH does not store `dp` and `dq`, so the CRT parameters stay empty.
            dp: Zeroizing::default(),
            dq: Zeroizing::default(),
            qinv: Zeroizing::default(),
        }),
        KeypairData::Ecdsa(pair) => {
            let EcdsaPoint { curve, x, y } = ecdsa_point(pair.curve(), pair.public_key_bytes())?;
            let d = Zeroizing::new(pair.private_key_bytes().to_vec());
            Some(PrivateComponents::Ecdsa { curve, x, y, d })
        }
        KeypairData::Ed25519(pair) => {
            Some(PrivateComponents::Ed25519 { seed: pair.private.as_ref().to_vec().into() })
        }
        _ => None,
    }
}

/// Returns a key as a file that `ssh` reads. Older versions read Ed25519 only in their own format.
pub(crate) fn file(key: &PrivateKey) -> Result<Zeroizing<String>> {
    let PrivateComponents::Ed25519 { seed } = key.components().map_err(Error::internal)? else {
        return key.to_traditional_pem().map_err(Error::internal);
    };
    let bytes = Zeroizing::new([seed.as_slice(), key.public_key().key_bytes()].concat());
    let pair = Ed25519Keypair::try_from(bytes.as_slice()).map_err(Error::internal)?;
    ssh_key::PrivateKey::from(pair).to_openssh(LineEnding::LF).map_err(Error::internal)
}
