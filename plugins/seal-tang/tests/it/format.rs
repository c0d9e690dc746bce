//! Tests of the stored JWE, and of what the requests reveal about it.

use std::{fs, sync::mpsc};

use plugin_api::{Blob, ErrorKind, Secret};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use testkit::tang::{Tang, clevis_decrypt};

use crate::support::{SECRET, encode, header, op, open, stub, unwrap, wrap};

/// Returns a blob in which one value of the header is replaced.
fn with_header(blob: &Blob, pointer: &str, value: Value) -> Blob {
    let mut header = header(blob);
    *header.pointer_mut(pointer).unwrap() = value;

    let (_, rest) = str::from_utf8(&blob.ciphertext).unwrap().split_once('.').unwrap();
    Blob { ciphertext: format!("{}.{rest}", encode(header.to_string())).into(), ..blob.clone() }
}

#[tokio::test]
async fn clevis_decrypts_a_blob_with_additional_data() {
    let tang = Tang::start();
    let seal = open(&tang.url(), &tang.thumbprint()).await;
    let blob = seal.wrap(op(), &Secret::new(SECRET.to_vec()), b"core/seal").await.unwrap();

    assert_eq!(clevis_decrypt(&blob.ciphertext), SECRET);

    let changed = with_header(&blob, "/strongroom_aad", json!(encode(Sha256::digest(b""))));
    assert_eq!(unwrap(&seal, &changed).await.unwrap_err().kind, ErrorKind::Corrupt);
}

#[tokio::test]
async fn the_stored_url_is_never_used() {
    let (old, new) = (Tang::start(), Tang::start());
    let thumbprint = old.thumbprint();
    let blob = wrap(&open(&old.url(), &thumbprint).await).await.unwrap();
    assert_eq!(header(&blob)["clevis"]["tang"]["url"], old.url());

    // The server at the stored URL could decrypt the blob.
    let seal = open(&new.url(), &thumbprint).await;
    assert_eq!(unwrap(&seal, &blob).await.unwrap_err().kind, ErrorKind::PermissionDenied);

    old.stop();
    for entry in fs::read_dir(old.keys()).unwrap().flatten() {
        fs::copy(entry.path(), new.keys().join(entry.file_name())).unwrap();
    }
    unwrap(&seal, &blob).await.unwrap();
}

#[tokio::test]
async fn requests_contain_neither_the_stored_point_nor_stored_text() {
    let tang = Tang::start();
    let thumbprint = tang.thumbprint();
    let blob = wrap(&open(&tang.url(), &thumbprint).await).await.unwrap();

    let (sender, requests) = mpsc::channel();
    let url = stub(move |path, body| {
        sender.send((path.to_owned(), serde_json::from_str::<Value>(body).unwrap())).unwrap();
        (503, String::new())
    });
    let seal = open(&format!("{url}/prefix"), &thumbprint).await;

    let renamed = Blob { key_id: "../a".into(), ..with_header(&blob, "/kid", json!("../b")) };
    let mut points = vec![header(&blob)["epk"]["x"].clone()];
    for stored in [&blob, &blob, &renamed] {
        unwrap(&seal, stored).await.unwrap_err();
        let (path, point) = requests.recv().unwrap();
        assert_eq!(path, format!("/prefix/rec/{}", blob.key_id));
        assert!(!points.contains(&point["x"]));
        points.push(point["x"].clone());
    }
}

#[tokio::test]
async fn a_malformed_blob_fails_without_a_request() {
    let tang = Tang::start();
    let seal = open(&tang.url(), &tang.thumbprint()).await;
    let blob = wrap(&seal).await.unwrap();
    tang.stop();

    let off_the_curve = json!(encode([1; 66]));
    for (pointer, value) in [
        ("/epk/y", off_the_curve.clone()),
        ("/clevis/tang/adv/keys/0/y", off_the_curve),
        ("/epk/crv", json!("P-256")),
        ("/epk/x", json!("")),
        ("/clevis/tang/url", json!("a".repeat(1 << 20))),
    ] {
        let error = unwrap(&seal, &with_header(&blob, pointer, value)).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Corrupt, "{pointer}: {error}");
    }
}
