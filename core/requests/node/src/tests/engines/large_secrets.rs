//! KV secrets at the limits of a storage backend.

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
    assert_eq!(site.active().format.get(), 1);
}

/// Returns the largest size below `refused` with which a secret can be created.
async fn largest(mut refused: usize, creates: impl AsyncFn(usize) -> bool) -> usize {
    let mut accepted = 1;
    while accepted + 1 < refused {
        let size = usize::midpoint(accepted, refused);
        *(if creates(size).await { &mut accepted } else { &mut refused }) = size;
    }
    accepted
}

/// Gives a secret more versions than are kept, and deletes them in all ways.
async fn assert_whole_life(site: &Site, path: &str, data: impl Fn(usize) -> Value) {
    let at = |endpoint: &str| format!("kv/{endpoint}/{path}");
    let read = async |version: usize| {
        let found = site.ask("", Operation::Read, &at("data"), json!({"version": version})).await;
        found.unwrap()["data"].clone()
    };
    site.delete(&at("data")).await;
    for version in 2..=12 {
        site.write(&at("data"), data(version)).await;
    }
    site.write(&at("metadata"), json!({"custom_metadata": {"owner": "o".repeat(500)}})).await;
    for (endpoint, versions) in [("delete", 3..=12), ("undelete", 3..=12), ("destroy", 3..=3)] {
        site.write(&at(endpoint), json!({"versions": Vec::from_iter(versions)})).await;
    }
    assert_eq!(read(3).await, Value::Null);
    for version in 4..=12 {
        assert_eq!(read(version).await, data(version)["data"]);
    }
    site.delete(&at("metadata")).await;
}

#[tokio::test]
async fn the_largest_secret_can_be_updated_and_deleted() {
    let site = site_with_secret().await;
    let printable = |_| crypto::random::bytes::<32>().map(|byte| char::from(b'#' + byte % 57));
    let random: String = (0..2100).flat_map(printable).collect();
    let data = |size: usize, start: usize| json!({"data": {"k": random.get(start..start + size)}});
    let creates =
        async |size| site.call(&format!("kv/data/{size}"), "", data(size, 1)).await.is_ok();
    let size = largest(64 << 10, creates).await;
    assert_whole_life(&site, &size.to_string(), |version| data(size, version)).await;
    assert_eq!(site.active().format.get(), 3);
}

#[tokio::test]
async fn the_secret_with_the_longest_path_can_be_updated_and_deleted() {
    let mut storage = FlakyStorage::with_max_batch_bytes(64 << 10);
    storage.key_bytes_max = Some(8 << 10);
    let site = Site::start_on("west", storage).await;
    site.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    let path = |size: usize| "p".repeat(size);
    let data = |version: usize| json!({"data": {"k": version}});
    let creates =
        async |size| site.call(&format!("kv/data/{}", path(size)), "", data(1)).await.is_ok();
    let longest = largest(8 << 10, &creates).await;
    // The versions of the shorter path have keys, which do not all fit into one commit.
    for size in [longest, longest - 20] {
        site.delete(&format!("kv/metadata/{}", path(size))).await;
        assert!(creates(size).await);
        assert_whole_life(&site, &path(size), data).await;
    }
    assert_eq!(site.active().format.get(), 3);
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
