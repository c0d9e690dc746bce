//! Tests of the seal's settings and its declaration.

use plugin_api::{ErrorKind, Provider, WrapMode};

use crate::support::{encode, open_with, provider};

const URL: &str = "http://127.0.0.1:1";

async fn assert_rejected(settings: &[(&str, &str)], name: &str) {
    let error = open_with(settings).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::ConfigInvalid, "{settings:?}");
    assert!(error.message.contains(&format!("\"{name}\"")), "{settings:?}: {error}");
    assert!(!error.message.contains("hunter2"), "{error}");
}

#[tokio::test]
async fn the_thumbprint_is_required_and_must_be_a_single_one() {
    assert_rejected(&[("url", URL)], "thumbprint").await;

    let valid = encode([7; 32]);
    let two = format!("{valid}\n{valid}");
    for thumbprint in ["", "any", "../rec", &valid[..40], &two, &"ab".repeat(32)] {
        assert_rejected(&[("url", URL), ("thumbprint", thumbprint)], "thumbprint").await;
    }
}

#[tokio::test]
async fn the_url_must_be_a_plain_http_url() {
    let thumbprint = encode([7; 32]);
    assert_rejected(&[("thumbprint", &thumbprint)], "url").await;

    let long = format!("{URL}/{}", "a".repeat(1024));
    for url in
        ["tang:80", "127.0.0.1", "http://a:hunter2@tang", "http://tang?a", "http://tang#a", &long]
    {
        assert_rejected(&[("url", url), ("thumbprint", &thumbprint)], "url").await;
        assert_eq!(provider().thumbprints(url).await.unwrap_err().kind, ErrorKind::ConfigInvalid);
    }
}

#[test]
fn the_seal_declares_that_it_proves_no_membership() {
    assert_eq!(provider().declaration().wrap_mode, WrapMode::Anonymous);
}
