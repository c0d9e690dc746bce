//! Tests of the pinned thumbprint, and of the rotation of Tang's keys.

use std::fs;

use plugin_api::{ErrorKind, Result};
use serde_json::json;
use sha1::{Digest, Sha1};
use testkit::tang::Tang;

use crate::support::{encode, key_file, op, open, private_key, provider, unwrap, wrap};

#[track_caller]
fn assert_missing<T: std::fmt::Debug>(result: Result<T>, text: &str) {
    let error = result.unwrap_err();
    assert_eq!((error.kind, error.retryable), (ErrorKind::PermissionDenied, false), "{error}");
    assert!(error.message.contains(text), "{error}");
}

#[tokio::test]
async fn the_old_thumbprint_follows_rotations_until_its_key_is_deleted() {
    let tang = Tang::start();
    let thumbprint = tang.thumbprint();
    let seal = open(&tang.url(), &thumbprint).await;
    let old = wrap(&seal).await.unwrap();
    assert!(key_file(&tang, &old.key_id).exists());

    tang.rotate();
    tang.rotate();
    let new = wrap(&seal).await.unwrap();
    assert!(key_file(&tang, &new.key_id).exists() && new.key_id != old.key_id);
    assert_eq!(seal.status(op()).await.unwrap().key_id, new.key_id);
    unwrap(&seal, &old).await.unwrap();

    tang.delete_hidden_keys();
    assert_missing(unwrap(&seal, &old).await, &format!("has no exchange key {}", old.key_id));
    assert_missing(wrap(&seal).await, &format!("has no signing key {thumbprint}"));
    // An outdated stanza must not keep a server sealed.
    unwrap(&seal, &new).await.unwrap();

    let updated = open(&tang.url(), &tang.thumbprint()).await;
    assert_eq!(wrap(&updated).await.unwrap().key_id, new.key_id);
}

#[tokio::test]
async fn a_wrong_thumbprint_wraps_nothing() {
    let (tang, other) = (Tang::start(), Tang::start());
    let exchange = wrap(&open(&tang.url(), &tang.thumbprint()).await).await.unwrap().key_id;

    for thumbprint in [other.thumbprint(), exchange] {
        let seal = open(&tang.url(), &thumbprint).await;
        assert_missing(seal.status(op()).await, "tang-show-keys");
        assert_missing(wrap(&seal).await, "has no signing key");
    }
}

#[tokio::test]
async fn a_thumbprint_may_be_pasted_with_its_line_break_or_come_from_an_old_tang() {
    let tang = Tang::start();
    let key = private_key(&tang, &tang.thumbprint());
    let members = json!({ "crv": "P-521", "kty": "EC", "x": key["x"], "y": key["y"] });
    let sha1 = encode(Sha1::digest(members.to_string()));

    for thumbprint in [format!(" {}\r\n", tang.thumbprint()), sha1] {
        let seal = open(&format!("{}/", tang.url()), &thumbprint).await;
        unwrap(&seal, &wrap(&seal).await.unwrap()).await.unwrap();
    }
}

#[tokio::test]
async fn with_two_advertised_pairs_each_thumbprint_gives_the_same_key() {
    let (tang, other) = (Tang::start(), Tang::start());
    assert_eq!(provider().thumbprints(&tang.url()).await.unwrap(), [tang.thumbprint()]);
    for entry in fs::read_dir(other.keys()).unwrap().flatten() {
        fs::copy(entry.path(), tang.keys().join(entry.file_name())).unwrap();
    }

    let fetched = provider().thumbprints(&tang.url()).await.unwrap();
    let printed = tang.thumbprints();
    assert!(fetched.len() == 2 && printed.iter().all(|it| fetched.contains(it)));

    let first = wrap(&open(&tang.url(), &fetched[0]).await).await.unwrap();
    let second = wrap(&open(&tang.url(), &fetched[1]).await).await.unwrap();
    assert_eq!(first.key_id, second.key_id);
}
