//! Tests of secrets engine behavior that the recorded calls do not cover.

use std::sync::atomic::Ordering::Relaxed;

use engine_kv::path::PATH_BYTES_MAX;
use jiff::SignedDuration;
use logical::{
    Operation,
    Operation::{Delete, List, Patch, Read, Scan, Update},
    testing::Memory,
};
use serde_json::{Value, json};

use crate::{mount::Mount, watched::Watched};

/// Makes a request, and checks the status and one part of the body of its response.
async fn check(
    mount: &mut Mount,
    request: (Operation, &str, Value),
    status: u16,
    at: &str,
    want: Value,
) {
    let (operation, path, data) = request;
    let reply = mount.send(operation, path, data).await;
    assert_eq!(reply.status, status, "{operation:?} {path}: {:?}", reply.body);
    let body = reply.body.unwrap_or_default();
    let got = body.pointer(at).unwrap_or(&Value::Null);
    assert_eq!(*got, want, "{operation:?} {path} at {at}");
}

async fn write(mount: &mut Mount, path: &str, data: Value) {
    let reply = mount.send(Update, path, data).await;
    assert!(reply.status < 300, "{path}: {reply:?}");
}

#[tokio::test]
async fn older_versions_keep_their_data() {
    let mut m = Mount::kv("2");
    let big = json!({"n": serde_json::from_str::<Value>("12345678901234567890.10").unwrap()});
    write(&mut m, "data/a", json!({"data": big})).await;
    for i in 2..=4 {
        write(&mut m, "data/a", json!({"data": {"i": i}})).await;
    }
    check(&mut m, (Read, "data/a", json!({"version": 1})), 200, "/data/data", big).await;
    check(&mut m, (Read, "data/a", json!({"version": 3})), 200, "/data/data/i", json!(3)).await;
    check(&mut m, (Read, "data/a", json!({"version": 4})), 200, "/data/data/i", json!(4)).await;
    check(&mut m, (Read, "data/a", json!({})), 200, "/data/data/i", json!(4)).await;
    // The next write does not restore a destroyed current version.
    check(&mut m, (Update, "destroy/a", json!({"versions": [4, 2]})), 204, "", Value::Null).await;
    write(&mut m, "data/a", json!({"data": {"i": 5}})).await;
    check(&mut m, (Read, "data/a", json!({"version": 4})), 404, "/data/data", Value::Null).await;
    check(&mut m, (Read, "data/a", json!({"version": 2})), 404, "/data/data", Value::Null).await;
    check(&mut m, (Read, "data/a", json!({"version": 3})), 200, "/data/data/i", json!(3)).await;
    check(&mut m, (Delete, "metadata/a", json!({})), 204, "", Value::Null).await;
    assert_eq!(m.kit.storage.keys(), Vec::<String>::new());
}

#[tokio::test]
async fn a_read_of_the_current_version_is_one_read_of_the_store() {
    let mut m = Mount::kv("2");
    write(&mut m, "data/a/b", json!({"data": {"i": 1}})).await;
    write(&mut m, "data/a/b", json!({"data": {"i": 2}})).await;
    let watched = Watched::install(&mut m, usize::MAX, Memory::default());
    check(&mut m, (Read, "data/a/b", json!({})), 200, "/data/data/i", json!(2)).await;
    assert_eq!((watched.reads.load(Relaxed), watched.was_encoded.load(Relaxed)), (1, true));
}

#[tokio::test]
async fn versions_of_nested_paths_do_not_collide() {
    let mut m = Mount::kv("2");
    for path in ["a", "a/1", "a/1/2"] {
        for i in 1..=3 {
            write(&mut m, &format!("data/{path}"), json!({"data": {"at": format!("{path}.{i}")}}))
                .await;
        }
    }
    for path in ["a", "a/1", "a/1/2"] {
        for i in 1..=3 {
            let read = (Read, &*format!("data/{path}"), json!({"version": i}));
            check(&mut m, read, 200, "/data/data/at", json!(format!("{path}.{i}"))).await;
        }
    }
}

#[tokio::test]
async fn data_of_removed_versions_is_deleted() {
    let mut m = Mount::kv("2");
    write(&mut m, "config", json!({"max_versions": 2})).await;
    for i in 1..=5 {
        write(&mut m, "data/a", json!({"data": {"i": i}})).await;
    }
    assert_eq!(m.kit.storage.keys(), ["config", "keys/a", "versions/a/4"]);
    check(&mut m, (Read, "metadata/a", json!({})), 200, "/data/oldest_version", json!(4)).await;
    // A negative number keeps all versions.
    write(&mut m, "config", json!({"max_versions": -1})).await;
    for i in 6..=30 {
        write(&mut m, "data/a", json!({"data": {"i": i}})).await;
    }
    check(&mut m, (Read, "data/a", json!({"version": 4})), 200, "/data/data/i", json!(4)).await;
}

#[tokio::test]
async fn a_secret_cannot_get_fewer_versions_than_its_mount() {
    let mut m = Mount::kv("2");
    write(&mut m, "metadata/a", json!({"max_versions": 2})).await;
    write(&mut m, "config", json!({"max_versions": 5})).await;

    for operation in [Update, Patch] {
        let reply = m.send(operation, "metadata/a", json!({"max_versions": 1})).await;
        assert_eq!(reply.status, 400);
        assert!(reply.body.unwrap().to_string().contains("would have no effect"));
    }
    check(&mut m, (Read, "metadata/a", json!({})), 200, "/data/max_versions", json!(2)).await;

    // The first number is the stored one.
    for count in [2, 5, 6, 0] {
        write(&mut m, "metadata/a", json!({"max_versions": count})).await;
    }
}

#[tokio::test]
async fn earlier_deletion_time_applies() {
    let mut m = Mount::kv("2");
    write(&mut m, "config", json!({"delete_version_after": "10s"})).await;
    write(&mut m, "metadata/soon", json!({"delete_version_after": "5s"})).await;
    write(&mut m, "metadata/late", json!({"delete_version_after": "1h"})).await;
    for path in ["data/soon", "data/late", "data/plain"] {
        write(&mut m, path, json!({"data": {}})).await;
    }
    write(&mut m, "config", json!({"delete_version_after": -1})).await;
    let off = json!("-1s");
    check(&mut m, (Read, "config", json!({})), 200, "/data/delete_version_after", off).await;
    write(&mut m, "metadata/never", json!({"delete_version_after": "1s"})).await;
    write(&mut m, "data/never", json!({"data": {}})).await;
    m.kit.now += SignedDuration::from_secs(5);
    check(&mut m, (Read, "data/soon", json!({})), 404, "/data/data", Value::Null).await;
    check(&mut m, (Read, "data/late", json!({})), 200, "/data/data", json!({})).await;
    check(&mut m, (Read, "data/never", json!({})), 200, "/data/data", json!({})).await;
    m.kit.now += SignedDuration::from_secs(5);
    check(&mut m, (Read, "data/late", json!({})), 404, "/data/data", Value::Null).await;
    check(&mut m, (Read, "data/plain", json!({})), 404, "/data/data", Value::Null).await;
    // While the setting is off, undeleting a version clears its deletion time.
    write(&mut m, "undelete/plain", json!({"versions": 1})).await;
    m.kit.now += SignedDuration::from_hours(99);
    check(&mut m, (Read, "data/plain", json!({})), 200, "/data/data", json!({})).await;
}

#[tokio::test]
async fn a_restored_version_expires_again() {
    let mut m = Mount::kv("2");
    write(&mut m, "config", json!({"delete_version_after": "10s"})).await;
    write(&mut m, "data/a", json!({"data": {}})).await;
    m.kit.now += SignedDuration::from_secs(60);
    write(&mut m, "undelete/a", json!({"versions": 1})).await;
    m.kit.now += SignedDuration::from_secs(9);
    check(&mut m, (Read, "data/a", json!({})), 200, "/data/data", json!({})).await;
    m.kit.now += SignedDuration::from_secs(1);
    check(&mut m, (Read, "data/a", json!({})), 404, "/data/data", Value::Null).await;
}

#[tokio::test]
async fn metadata_of_a_secret_can_be_changed() {
    let mut m = Mount::kv("2");
    check(&mut m, (Update, "metadata/a", json!({})), 204, "", Value::Null).await;
    check(&mut m, (Read, "metadata/a", json!({})), 404, "/errors", json!([])).await;
    let pairs = json!({"custom_metadata": {"x": "1"}, "max_versions": 3});
    write(&mut m, "metadata/a", pairs).await;
    check(&mut m, (Patch, "metadata/a", json!({"custom_metadata": null})), 204, "", Value::Null)
        .await;
    check(&mut m, (Read, "metadata/a", json!({})), 200, "/data/custom_metadata", Value::Null).await;
    check(&mut m, (Read, "metadata/a", json!({})), 200, "/data/max_versions", json!(3)).await;
    let negative = (Patch, "metadata/a", json!({"delete_version_after": -1}));
    check(&mut m, negative, 400, "/data", Value::Null).await;
    write(&mut m, "config", json!({"metadata_cas_required": true})).await;
    check(&mut m, (Patch, "metadata/a", json!({"max_versions": 1})), 400, "/data", Value::Null)
        .await;
    let named = (Patch, "metadata/a", json!({"max_versions": 1, "metadata_cas": 2}));
    check(&mut m, named, 204, "", Value::Null).await;
    // The secret has settings, but no version that could be patched.
    check(&mut m, (Patch, "data/a", json!({"data": {"k": 1}})), 404, "", Value::Null).await;
}

#[tokio::test]
async fn invalid_secret_paths_are_rejected() {
    let longest = "x".repeat(PATH_BYTES_MAX);
    let longer = "x".repeat(PATH_BYTES_MAX + 1);
    for (mut m, data, list) in [
        (Mount::kv("1"), "", ""),
        (Mount::kv("2"), "data/", "metadata/"),
        (Mount::of(engine_kv::cubbyhole::open()), "", ""),
    ] {
        let body = json!({"data": {"k": "v"}});
        for bad in ["a//b", "a/../b", "./a", "a\0b", &longer] {
            let (at, folder) = (format!("{data}{bad}"), format!("{list}{bad}"));
            for operation in [Read, Delete, Update] {
                check(&mut m, (operation, &at, body.clone()), 400, "/data", Value::Null).await;
            }
            check(&mut m, (List, &folder, json!({})), 400, "/data", Value::Null).await;
        }
        let at = format!("{data}{longest}");
        write(&mut m, &at, body.clone()).await;
        write(&mut m, &at, body).await;
        assert_eq!(m.send(Read, &at, json!({})).await.status, 200);
    }
}

#[tokio::test]
async fn scan_returns_pages() {
    let mut m = Mount::kv("2");
    for path in ["a", "b/x", "b/y", "c"] {
        write(&mut m, &format!("data/{path}"), json!({"data": {}})).await;
    }
    let page = |after: &str| (Scan, "metadata/", json!({"after": after, "limit": "2"}));
    check(&mut m, page(""), 200, "/data/keys", json!(["a", "c"])).await;
    check(&mut m, page("c"), 200, "/data/keys", json!(["b/x", "b/y"])).await;
    // The last secret of the previous page was deleted in the meantime.
    check(&mut m, page("b/w"), 200, "/data/keys", json!(["b/x", "b/y"])).await;
    check(&mut m, page("b/y"), 200, "/data", json!({})).await;
}

#[tokio::test]
async fn a_corrupt_entry_is_named_and_not_shown() {
    let mut m = Mount::kv("2");
    logical::View::put(&m.kit.storage, "keys/a", "{\"created\": \"hunter2\"}".into()).unwrap();
    let result = m.kit.read("data/a").await;
    let error = result.expect_err("a corrupt entry");
    assert_eq!(error.code, logical::Code::Internal);
    let source = error.source.expect("a cause").to_string();
    assert!(source.contains("keys/a") && !source.contains("hunter2"), "{source}");
}

#[tokio::test]
async fn batch_tokens_have_no_cubbyhole() {
    let mut m = Mount::of(engine_kv::cubbyhole::open());
    assert_eq!(m.send_as("", Read, "a", json!({})).await.status, 400);
}

#[tokio::test]
async fn reading_a_wrapped_response_causes_a_warning() {
    let mut m = Mount::of(engine_kv::cubbyhole::open());
    for path in ["response", "other"] {
        assert_eq!(m.send(Update, path, json!({"response": "{}"})).await.status, 204);
    }
    for (policy, path, warns) in [
        ("response-wrapping", "response", true),
        ("response-wrapping", "other", false),
        ("default", "response", false),
    ] {
        m.kit.caller.as_mut().unwrap().policies = vec![policy.to_owned()];
        let response = m.kit.send(Read, path, Value::Null).await;
        assert_eq!(!response.unwrap().warnings.body().is_empty(), warns, "{policy} {path}");
    }
}

#[test]
fn unknown_engine_versions_are_rejected() {
    let check = |version: Option<&str>, exists| {
        let options = version.map(|v| ("version".to_owned(), v.to_owned())).into_iter().collect();
        assert_eq!(engine_kv::kv::open(&options).is_ok(), exists, "{version:?}");
    };
    check(None, true);
    check(Some("1"), true);
    check(Some("2"), true);
    check(Some("3"), false);
    check(Some("v2"), false);
}

/// Checks that the versions of a secret are removed in steps if there are many, because a storage
/// limits the writes per batch. A new secret may replace the old one before all old versions are
/// removed.
#[tokio::test]
async fn many_versions_are_removed_in_steps() {
    for way in ["max_versions", "destroy", "metadata"] {
        let mut m = Mount::kv("2");
        write(&mut m, "config", json!({"max_versions": 1000})).await;
        for i in 0..200 {
            write(&mut m, "data/a", json!({"data": {"i": i}})).await;
        }
        match way {
            "max_versions" => write(&mut m, "config", json!({"max_versions": 1})).await,
            "destroy" => {
                let versions: Vec<_> = (1..=200).collect();
                write(&mut m, "destroy/a", json!({ "versions": versions })).await;
            }
            _ => assert_eq!(m.send(Delete, "metadata/a", json!({})).await.status, 204),
        }
        for i in 1..=100 {
            write(&mut m, "data/a", json!({"data": {"new": i}})).await;
        }
        assert!(m.kit.storage.keys().len() > 102, "{way}: nothing is left to remove");
        m.work().await;
        let (entries, oldest) = match way {
            // The current version is in the record. The other entry holds the settings of the
            // mount.
            "max_versions" => (2, 300),
            "destroy" => (101, 201),
            _ => (101, 1),
        };
        assert_eq!(m.kit.storage.keys().len(), entries, "{way}");
        let read = (Read, "data/a", json!({ "version": oldest }));
        let want = if oldest == 300 { json!(100) } else { json!(1) };
        check(&mut m, read, 200, "/data/data/new", want).await;
    }
}

#[tokio::test]
async fn turning_off_a_check_that_the_mount_requires_gets_a_warning() {
    for name in ["cas_required", "metadata_cas_required"] {
        let mut m = Mount::kv("2");
        check(&mut m, (Update, "metadata/a", json!({name: false})), 204, "", Value::Null).await;
        write(&mut m, "config", json!({name: true})).await;
        for (operation, version) in [(Update, 1), (Patch, 2)] {
            let off = json!({name: false, "metadata_cas": version});
            let body = m.send(operation, "metadata/a", off).await.body.unwrap();
            assert!(body["warnings"][0].as_str().unwrap().contains(name), "{body}");
        }
        let on = json!({name: true, "metadata_cas": 3});
        check(&mut m, (Patch, "metadata/a", on), 204, "", Value::Null).await;
    }
}
