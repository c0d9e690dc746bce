//! Tests of the names of objects, and of listings.

use std::collections::BTreeSet;

use plugin_api::{ErrorKind, Storage};
use serde_json::{Value, json};
use testkit::objects::{BUCKET, Cloud, Service};

use crate::support::{op, open, put, refusal, text};

pub(crate) const FIXTURE: &str = include_str!("../../../../../tests/golden/objects/layout.json");
/// Names around each rule for escapes and marks.
const NAMES: [&str; 17] = [
    "\tx", " ", "!", "!!", "!!owner", "!#", "a", "a\n", "a ", "a-b", "a.", "a.b", "a.~", "a.é",
    "a\\", "\u{ff5e}", "𝄞",
];

async fn walk(storage: &dyn Storage, prefix: &str, limit: usize) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    loop {
        let after = names.last().cloned().unwrap_or_default();
        let page = storage.list(op(), prefix, &after, limit).await.unwrap();
        names.extend(page.keys);
        if !page.more {
            return names;
        }
    }
}

/// Checks that the objects of the fixture open, and that the storage writes the same names.
pub(crate) async fn check_fixture(cloud: Cloud, service: &Service) {
    let fixture: Value = serde_json::from_str(FIXTURE).unwrap();
    service.put(BUCKET, "old/!!owner", fixture["owner"].as_str().unwrap().as_bytes());
    let entries = fixture["names"].as_array().unwrap().iter();
    let entries: Vec<_> = entries
        .map(|it| ["key", cloud.provider()].map(|name| it[name].as_str().unwrap()))
        .collect();
    for [key, name] in &entries {
        service.put(BUCKET, &format!("old/{name}"), key.as_bytes());
    }
    let old = open(cloud, service, &[("path", "old")]).await.unwrap();
    let new = open(cloud, service, &[("path", "/new/")]).await.unwrap();
    for [key, _] in &entries {
        assert_eq!(text(&*old, key).await.as_deref(), Some(*key));
        put(&*new, key, key).await.unwrap();
    }
    let child = |key: &str| key.split_inclusive('/').next().unwrap().to_owned();
    let children: BTreeSet<_> = entries.iter().map(|[key, _]| child(key)).collect();
    assert_eq!(walk(&*old, "", 0).await, Vec::from_iter(children));
    let names = service.names(BUCKET);
    let below = |path| names.iter().filter_map(|it| it.strip_prefix(path)).collect::<Vec<_>>();
    assert_eq!(below("new/"), below("old/"));
}

/// Checks that pages have the byte order of the keys, although objects have another order.
pub(crate) async fn check_order(cloud: Cloud, service: &Service) {
    let storage = open(cloud, service, &[]).await.unwrap();
    let mut expected = BTreeSet::new();
    for name in NAMES {
        put(&*storage, &format!("order/{name}"), "leaf").await.unwrap();
        put(&*storage, &format!("order/{name}/x"), "child").await.unwrap();
        expected.extend([name.to_owned(), format!("{name}/")]);
    }
    for limit in [1, 5, 0] {
        assert_eq!(walk(&*storage, "order/", limit).await, Vec::from_iter(expected.clone()));
    }
    let long = "\n".repeat(400);
    refusal(put(&*storage, &long, "v").await, ErrorKind::TooLarge, "key being too large");
    let read = storage.get(op(), &long).await;
    refusal(read, ErrorKind::TooLarge, "key being too large");
    storage.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn short_pages_of_the_service_give_complete_listings() {
    let service = Service::start(Cloud::Gcs);
    service.set_faults(&json!({"page": 2}));
    // A web console creates such an object for a folder.
    service.put(BUCKET, "order/", b"");
    check_order(Cloud::Gcs, &service).await;
}
