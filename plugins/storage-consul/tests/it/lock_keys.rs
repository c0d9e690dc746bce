//! Tests of the two keys that an HA lock can have.

use std::{fs, process::Command, time::Duration};

use plugin_api::{Bytes, ErrorKind, Op};
use tempfile::NamedTempFile;
use testkit::consul::Consul;

use crate::support::{assert_fails, op, open_with};

const LOCK: &str = "core/lock";
/// Older releases do not unseal while their journal has an entry that they cannot decrypt.
const SWITCH: &str = "vault/core/journal/needs-newer-release";
const TTL: Duration = Duration::from_secs(600);
/// The record of an older node: `{"owner":"old","ttl_ms":700,"replaces":"5"}`.
const OLDER: &str = "eyJvd25lciI6Im9sZCIsInR0bF9tcyI6NzAwLCJyZXBsYWNlcyI6IjUifQ==";

/// Runs `consul kv`, and returns its output.
fn kv(consul: &Consul, arguments: &[&str]) -> Vec<u8> {
    let mut command = Command::new("consul");
    command.arg("kv").args(arguments).env("CONSUL_HTTP_ADDR", consul.address());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

fn keys(consul: &Consul) -> Vec<String> {
    let all = consul.dump();
    all.as_array().unwrap().iter().map(|it| it["Key"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn the_key_of_the_lock_follows_the_switch() {
    let consul = Consul::start();
    let open = async || {
        let opened = open_with(&[("address", &consul.address())], &[]).await.unwrap();
        let storage = opened.storage.unwrap();
        storage.put(op(), "core/a", Bytes::from("v")).await.unwrap();
        (storage, opened.ha_lock.unwrap())
    };
    // The tools of Consul can copy a new storage.
    let (storage, lock) = open().await;
    lock.acquire(op(), LOCK, "one", TTL).await.unwrap().unwrap();
    let backup = NamedTempFile::new().unwrap();
    fs::write(&backup, kv(&consul, &["export", "vault/"])).unwrap();
    kv(&consul, &["delete", "-recurse", "vault/"]);
    kv(&consul, &["import", &format!("@{}", backup.path().display())]);
    let with_switch = ["vault/.locks/core/lock", "vault/core/a", SWITCH];
    assert_eq!(keys(&consul), with_switch);
    let names = async |folder| storage.list(op(), folder, "", 0).await.unwrap().keys.join(" ");
    let tree = async || [names("").await, names("core/").await, names("core/journal/").await];
    assert_eq!(tree().await, ["core/", "a", ""]);
    for key in [".locks/core/lock", SWITCH.trim_start_matches("vault/")] {
        assert_fails(storage.delete(op(), key).await, ErrorKind::InvalidArgument, "reserved");
    }

    // An existing storage without the switch keeps the key that older nodes read.
    kv(&consul, &["delete", SWITCH]);
    let (_, other) = open().await;
    let is_excluded = async || {
        let briefly = Op::within(Duration::from_millis(300));
        !matches!(other.acquire(briefly, LOCK, "two", TTL).await, Ok(Some(_)))
    };
    assert!(is_excluded().await);
    assert_eq!(lock.renew(op(), LOCK, "one", TTL).await.unwrap(), Some(TTL));
    assert_eq!(keys(&consul), ["vault//core/lock", "vault/core/a"]);
    kv(&consul, &["put", SWITCH]);
    assert!(is_excluded().await);
    assert_eq!(lock.renew(op(), LOCK, "one", TTL).await.unwrap(), Some(TTL));
    assert_eq!(keys(&consul), with_switch);

    // With the switch, a waiting node uses blocking queries.
    let proxy = conformance::Proxy::start(&consul.address()).await.unwrap();
    let waiter = open_with(&[("address", &proxy.address())], &[]).await.unwrap().ha_lock.unwrap();
    testkit::ha_lock::assert_waits_quietly(&*lock, &*waiter, &proxy).await;

    // The switch makes no folder appear, and hides no record that a migration has copied.
    storage.delete(op(), "core/a").await.unwrap();
    assert_eq!(tree().await, ["", "", ""]);
    storage.put(op(), "core/journal/x", Bytes::new()).await.unwrap();
    assert_eq!(tree().await, ["core/", "journal/", "x"]);

    // An older node that is unsealed already ignores the switch.
    consul.put("vault//core/lock", OLDER);
    assert_eq!(lock.renew(op(), LOCK, "one", TTL).await.unwrap(), None);
    assert!(is_excluded().await);
}
