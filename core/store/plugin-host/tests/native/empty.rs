//! Tests of the pointers of empty arrays and byte strings (R4 of the header).

use std::time::Duration;

use plugin_api::{Blob, Bytes, Check, Result, Secret, Version, Write};
use plugin_host::{ProviderKind, load};

use crate::fixtures::{op, open, spec};

/// Checks that `empty.c` has got these empty arguments: `n` is NULL, and `v` a valid address.
#[track_caller]
fn assert_empty<T>(pointers: &str, result: Result<T>) {
    assert_eq!(result.err().unwrap().message, pointers);
}

#[tokio::test]
async fn empty_arguments_are_null_or_valid() {
    let source = "core/store/plugin-host/tests/native/empty.c";
    let file = testkit::native::c(source, &["-Wno-unused-parameter"]).unwrap();
    let loaded = load(&spec(ProviderKind::Storage, &file)).unwrap();
    assert_empty("n", open(&loaded, &[]).await);
    assert_empty("vv", open(&loaded, &[("", "")]).await);
    let opened = open(&loaded, &[("a", "b")]).await.unwrap();

    let storage = opened.storage.unwrap();
    let writes = [Write::Put("a".into(), Bytes::new()), Write::Delete("b".into())];
    assert_empty("vv", storage.list(op(), "", "", 0).await);
    assert_empty("nvn", storage.apply(op(), &[], &writes).await);
    assert_empty("nn", storage.apply(op(), &[Check::Absent("a".into())], &[]).await);
    let has_no_version = Check::VersionIs("a".into(), Version::NONE);
    assert_empty("nv", storage.apply(op(), &[has_no_version], &[]).await);

    let lock = opened.ha_lock.unwrap();
    let ttl = Duration::from_secs(1);
    assert_empty("vv", lock.acquire(op(), "", "", ttl).await);
    assert_empty("vv", lock.renew(op(), "", "", ttl).await);
    assert_empty("vv", lock.release(op(), "", "").await);

    let seal = opened.seal.unwrap();
    assert_empty("vv", seal.wrap(op(), &Secret::new(Vec::new()), &[]).await);
    assert_empty("vvvv", seal.unwrap(op(), &Blob::default(), &[]).await);
}
