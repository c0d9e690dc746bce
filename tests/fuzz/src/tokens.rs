//! Target for the crate `jose`: signed tokens, their claims and their keys.

use std::{sync::LazyLock, time::Duration};

use crypto::Secret;
use jose::{Algorithm, Jwk, Jwt, PrivateKey, base64url};
use serde_json::{Value, json};

/// A fixed key, so that saved inputs have the same result in each run.
pub(crate) static KEY: LazyLock<PrivateKey> =
    LazyLock::new(|| PrivateKey::from_pkcs8(&Secret::new(pkcs8())).unwrap());

/// Returns an Ed25519 key in PKCS#8.
pub(crate) fn pkcs8() -> Vec<u8> {
    let start = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];
    [start.as_slice(), &[7; 32]].concat()
}

pub(crate) fn run(input: &[u8]) {
    read(&String::from_utf8_lossy(input));
    // The fuzzer cannot see through base64, so each line is also tried as a decoded part.
    let parts: Vec<_> = input.splitn(3, |byte| *byte == b'\n').map(base64url).collect();
    read(&parts.join("."));
    if let Some(key) = serde_json::from_slice::<Jwk>(input).ok().and_then(|it| it.public_key()) {
        let again = Jwk::new(&key, "k", Algorithm::EdDsa).public_key().unwrap();
        assert_eq!(again.der(), key.der());
    }
}

fn read(text: &str) {
    let Ok(token) = Jwt::parse(text) else { return };
    let given = token.unverified_claims();
    let times = given.check_times(Default::default(), Duration::from_secs(60));
    drop((times, given.audiences(), given.text("sub")));
    if let Ok(verified) = token.verify(&[KEY.public_key()], &Algorithm::ALL) {
        assert_eq!(json!(verified.0), claims());
    }
}

/// Returns the only claims that the key has signed.
fn claims() -> Value {
    json!({"sub": "ada", "aud": ["a", "b"], "exp": 4_000_000_000_u64, "nbf": 1.5, "iat": -1})
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut all = vec![jose::sign(&KEY, Algorithm::EdDsa, Some("k"), &claims()).unwrap()];
    for algorithm in Algorithm::ALL {
        let header = json!({"alg": algorithm.name(), "kid": "k", "crit": null});
        all.push(format!("{header}\n{}\n{}", claims(), "s".repeat(64)));
        let key = PrivateKey::generate(algorithm).unwrap().public_key();
        all.push(json!(Jwk::new(&key, "k", algorithm)).to_string());
    }
    all.into_iter().map(String::into_bytes).collect()
}
