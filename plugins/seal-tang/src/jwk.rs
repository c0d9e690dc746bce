//! Public keys on the curve P-521 as JSON Web Keys (RFC 7517), and their thumbprints (RFC 7638).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use p521::{PublicKey, elliptic_curve::point::AffineCoordinates};
use serde_json::{Value, json};
use sha1::Sha1;
use sha2::{Digest, Sha256};

/// Length of a coordinate of a point.
const COORDINATE_BYTES: usize = 66;
/// First byte of a point with both coordinates, in the encoding of SEC 1.
const UNCOMPRESSED: u8 = 4;

/// Encodes bytes as JOSE does.
pub(crate) fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes the result of [`encode`].
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

/// Parses a JWK. Returns `None` unless it is a point on the curve.
pub(crate) fn parse(jwk: &Value) -> Option<PublicKey> {
    let text = |name: &str| jwk.get(name)?.as_str();
    let coordinate = |name| decode(text(name)?).filter(|it| it.len() == COORDINATE_BYTES);
    if (text("kty")?, text("crv")?) != ("EC", "P-521") {
        return None;
    }

    let point = [vec![UNCOMPRESSED], coordinate("x")?, coordinate("y")?].concat();
    PublicKey::from_sec1_bytes(&point).ok()
}

/// Returns the JWK of a key. It has exactly the members that a thumbprint covers, in their order.
pub(crate) fn to_json(key: &PublicKey) -> Value {
    let point = key.as_affine();
    json!({ "crv": "P-521", "kty": "EC", "x": encode(point.x()), "y": encode(point.y()) })
}

/// Returns the SHA-256 thumbprint of a key.
pub(crate) fn thumbprint(key: &PublicKey) -> String {
    encode(Sha256::digest(to_json(key).to_string()))
}

/// Reports whether a key has this thumbprint. Old releases of Tang print SHA-1 thumbprints, which
/// still pin a key, because a collision does not help an attacker who did not choose that key.
pub(crate) fn has_thumbprint(key: &PublicKey, pinned: &str) -> bool {
    pinned == thumbprint(key) || pinned == encode(Sha1::digest(to_json(key).to_string()))
}

/// Reports whether a text has the form of a thumbprint.
pub(crate) fn is_thumbprint(text: &str) -> bool {
    decode(text).is_some_and(|it| [Sha256::output_size(), Sha1::output_size()].contains(&it.len()))
}
