//! KV secrets of which only one version fits into a commit.

use logical::{Code, Operation};
use serde_json::{Value, json};

use crate::tests::{
    server::{FlakyStorage, TestRequest},
    site::Site,
};

fn secret(letter: &str) -> Value {
    json!({"data": {"k": letter.repeat(50_000)}})
}

async fn site_with_secret() -> Site {
    let site = Site::start_on("west", FlakyStorage::with_max_batch_bytes(64 << 10)).await;
    site.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    site.write("kv/data/a", secret("a")).await;
    site
}

#[tokio::test]
async fn a_large_secret_gets_further_versions() {
    let site = site_with_secret().await;
    let token = site.token(json!({"num_uses": 2})).await;
    site.call("kv/data/a", &token, secret("b")).await.unwrap();
    let patch = TestRequest::new(Operation::Patch, "kv/data/a").with(secret("c"));
    site.send(TestRequest { token: &token, ..patch }).await.unwrap();
    let write = async |letter| {
        (site.call("kv/data/a", "", secret(letter)).await.unwrap()["version"].clone(), letter)
    };
    let concurrent = futures_util::future::join_all(["d", "e", "f"].map(write)).await;
    let first = [(json!(1), "a"), (json!(2), "b"), (json!(3), "c")];
    for (version, letter) in first.into_iter().chain(concurrent) {
        let read = TestRequest::new(Operation::Read, "kv/data/a").with(json!({"version": version}));
        site.check(read, Ok(("/data", secret(letter)["data"].clone()))).await;
    }
}

#[tokio::test]
async fn the_copy_of_a_failed_update_goes_with_its_version() {
    let destroy =
        TestRequest::new(Operation::Update, "kv/destroy/a").with(json!({"versions": [1]}));
    for removal in [destroy, TestRequest::new(Operation::Delete, "kv/metadata/a")] {
        let site = site_with_secret().await;
        let uuid = site.namespace().mounts.resolve("kv/a").unwrap().0.record.uuid.clone();
        let versions = format!("logical/{uuid}/versions/a/");
        let error = site.call("kv/data/a", "", secret("bb")).await.unwrap_err();
        assert_eq!(error.code, Code::TooLarge);
        assert_eq!(site.get("kv/data/a", "").await.unwrap()["data"], secret("a")["data"]);
        assert_eq!(site.names(&versions).await, ["1"]);
        site.send(removal).await.unwrap();
        assert!(site.names(&versions).await.is_empty());
    }
}
