//! Public keys in the formats of SSH.

use keypair::{Components, Curve};
use sdk::{Error, Result};
use ssh_key::{
    EcdsaCurve, Mpint, PublicKey,
    public::{EcdsaPublicKey, Ed25519PublicKey, KeyData, RsaPublicKey},
};

/// Maximum length of the text of a public or private key.
pub(crate) const KEY_BYTES_MAX: usize = 64 * 1024;
/// OpenSSH refuses smaller RSA keys.
const RSA_BITS_MIN: u32 = 1024;
/// First line of the format of RFC 4716, which PuTTY writes.
const RFC_4716_BEGIN: &str = "---- BEGIN SSH2 PUBLIC KEY ----";

/// Reads the first key of a text: a line of OpenSSH, its base64 part, or a file of RFC 4716.
pub(crate) fn parse(text: &str) -> Result<KeyData> {
    let invalid =
        |why: &str| Error::invalid(format!("failed to parse public_key as SSH key: {why}"));
    if text.len() > KEY_BYTES_MAX {
        return Err(invalid(&format!("it has more than {KEY_BYTES_MAX} bytes")));
    }

    // This removes byte order marks, and the zeros of UTF-16.
    let text = text.replace(|it: char| it == '\0' || !it.is_ascii(), "").replace('\r', "\n");
    if text.contains("PRIVATE KEY-----") {
        return Err(invalid("it is a private key; send the file that ends in .pub"));
    }

    let parse = |part: &str| PublicKey::from_bytes(&crypto::base64::decode(part).ok()?).ok();
    let key = base64_part(&text).as_deref().and_then(parse);
    let key = key.or_else(|| parse(wrapped_part(&text)?)).ok_or_else(|| {
        invalid("it is damaged or in another format; send a line such as \"ssh-ed25519 AAAA...\"")
    })?;

    match key.key_data() {
        KeyData::Certificate(_) => Err(invalid("it is a certificate; send the key itself")),
        KeyData::Other(_) => Err(invalid("its type is unknown; use Ed25519, ECDSA or RSA")),
        KeyData::Rsa(key) if key.key_size() < RSA_BITS_MIN => {
            Err(invalid(&format!("an RSA key needs at least {RSA_BITS_MIN} bits")))
        }
        KeyData::Ecdsa(key) if !is_on_curve(key) => {
            Err(invalid("its point is not on the curve; copy the key again"))
        }
        key => Ok(key.clone()),
    }
}

/// Returns the base64 of the first key in a line of OpenSSH, or in a file of RFC 4716.
fn base64_part(text: &str) -> Option<String> {
    let Some((_, block)) = text.split_once(RFC_4716_BEGIN) else {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        // An encoded key begins with the length of its type's name, whose first bytes are zero.
        let found = lines.flat_map(str::split_whitespace).find(|word| word.starts_with("AAAA"));
        return found.map(str::to_owned);
    };
    let lines = block.lines().map(str::trim).skip_while(|line| !line.starts_with("AAAA"));
    Some(lines.take_while(|line| !line.starts_with("----")).collect())
}

/// Returns the base64 of a key that spans several lines. It follows the key type, or stands alone.
fn wrapped_part(text: &str) -> Option<&str> {
    text.trim().split(' ').take(2).take_while(|word| !word.contains('#')).last()
}

fn is_on_curve(key: &EcdsaPublicKey) -> bool {
    let Some(EcdsaPoint { curve, x, y }) = ecdsa_point(key.curve(), key.as_sec1_bytes()) else {
        return false;
    };
    keypair::PublicKey::from_components(Components::Ecdsa { curve, x, y }).is_ok()
}

/// The curve and the coordinates of a public ECDSA key.
pub(crate) struct EcdsaPoint {
    pub(crate) curve: Curve,
    pub(crate) x: Vec<u8>,
    pub(crate) y: Vec<u8>,
}

/// Splits an uncompressed point into its coordinates.
pub(crate) fn ecdsa_point(curve: EcdsaCurve, sec1: &[u8]) -> Option<EcdsaPoint> {
    let curve = self::curve(curve);
    // In SEC 1, the byte 4 marks an uncompressed point.
    let (x, y) = sec1.strip_prefix(&[4])?.split_at_checked(curve.coordinate_bytes())?;
    Some(EcdsaPoint { curve, x: x.to_vec(), y: y.to_vec() })
}

/// Converts the curve of an SSH key.
pub(crate) fn curve(curve: EcdsaCurve) -> Curve {
    match curve {
        EcdsaCurve::NistP256 => Curve::P256,
        EcdsaCurve::NistP384 => Curve::P384,
        EcdsaCurve::NistP521 => Curve::P521,
    }
}

/// Returns the public half of a key pair.
pub(crate) fn of_pair(pair: &keypair::PrivateKey) -> Result<KeyData> {
    let convert = |key: &keypair::PublicKey| -> ssh_key::Result<KeyData> {
        Ok(match key.components() {
            Components::Rsa { n, e } => {
                RsaPublicKey::new(Mpint::from_bytes(e)?, Mpint::from_bytes(n)?)?.into()
            }
            Components::Ecdsa { .. } => EcdsaPublicKey::from_sec1_bytes(key.key_bytes())?.into(),
            Components::Ed25519(point) => Ed25519PublicKey::try_from(point.as_slice())?.into(),
        })
    };
    convert(pair.public_key()).map_err(Error::internal)
}

/// Returns a key as a line of `authorized_keys`, with its line end.
pub(crate) fn line(key: &KeyData) -> Result<String> {
    Ok(PublicKey::from(key.clone()).to_openssh().map_err(Error::internal)? + "\n")
}
