//! Tests of the origins in a plugin's `http` grants, and of the memory limit for HTTP bodies.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Uri};
use http_body_util::Full;
use tokio::sync::Semaphore;
use wasmtime_wasi_http::Error;

use super::{HttpGrants, Origin};
use crate::telemetry::PluginTelemetry;

/// Checks that the HTTP bodies of a plugin's WASM instances share one memory limit, and that a
/// dropped body frees its share.
#[tokio::test]
async fn bodies() {
    let http = HttpGrants {
        clients: Vec::new(),
        keys: Vec::new(),
        timeout: std::time::Duration::ZERO,
        memory: Arc::new(Semaphore::new(1000)),
        telemetry: Arc::new(PluginTelemetry::new("tested", 100)),
    };
    let collect = async |size| {
        let body = Full::new(Bytes::from(vec![7; size]));
        http.collect(body, Error::HttpResponseBodySize, |never| match never {}).await
    };
    let collected = collect(600).await.unwrap();
    assert!(collect(600).await.is_err());
    let more = collect(400).await.unwrap();
    drop(collected);
    assert_eq!((collect(600).await.unwrap().len(), more.len()), (600, 400));
}

fn allows(origin: &str, methods: &[&str], method: Method, uri: &str, want: bool) {
    let methods: Vec<String> = methods.iter().map(|it| (*it).to_owned()).collect();
    let uri: Uri = uri.parse().unwrap();
    assert_eq!(Origin::parse(origin, &methods).unwrap().allows(&method, &uri), want, "{uri}");
}

#[test]
fn requests() {
    let kms = "https://kms.example.com";
    allows(kms, &[], Method::POST, "https://kms.example.com/a?b", true);
    allows(kms, &[], Method::POST, "https://KMS.example.com:443/", true);
    allows(kms, &[], Method::POST, "http://kms.example.com/", false);
    allows(kms, &[], Method::POST, "https://kms.example.com:444/", false);
    allows(kms, &[], Method::POST, "https://kms.example.com.evil.example/", false);
    allows(kms, &[], Method::POST, "https://user@kms.example.com/", true);
    allows(kms, &[], Method::POST, "https://kms.example.com@evil.example/", false);
    allows(kms, &["get"], Method::GET, "https://kms.example.com/", true);
    allows(kms, &["get"], Method::POST, "https://kms.example.com/", false);
    allows("http://[::1]:8080", &[], Method::GET, "http://[::1]:8080/x", true);
}

fn refused(origin: &str, words: &str) {
    let error = Origin::parse(origin, &[]).unwrap_err();
    assert!(error.contains(words), "{origin}: {error}");
}

#[test]
fn origins() {
    refused("kms.example.com", "needs a scheme");
    refused("ftp://kms.example.com", "neither http nor https");
    refused("https://kms.example.com/v1", "has a path");
    refused("http://169.254.169.254", "link-local or metadata");
    refused("http://[fe80::1]", "link-local or metadata");
    refused("http://2852039166", "link-local or metadata");
    refused("http://0xa9fea9fe:80", "link-local or metadata");
    refused("https://", "not an origin");
}
