//! Recorded stores with damaged entries, or with entries of servers whose formats are unknown.

use std::{fs, path::PathBuf};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::ApiRequest;
use serde_json::{Value, json};

use super::{Recorded, data};

impl Recorded {
    fn file(&self, key: &str) -> PathBuf {
        let (folder, name) = key.rsplit_once('/').unwrap();
        self.fixture.path(&format!("data/{folder}/_{name}"))
    }

    /// Changes the stored bytes of an entry. A new entry begins empty.
    fn change(&self, key: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let file = self.file(key);
        let stored = fs::read(&file).map(|it| serde_json::from_slice::<Value>(&it).unwrap());
        let text = stored.unwrap_or_default()["Value"].as_str().unwrap_or_default().to_owned();
        let mut value = STANDARD.decode(text).unwrap();
        change(&mut value);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, json!({"Value": STANDARD.encode(value)}).to_string()).unwrap();
    }

    fn key_in_kv1(&self, name: &str) -> String {
        let uuid = self.fixture.facts["secrets_mounts"]["kv1/"]["uuid"].as_str().unwrap();
        format!("logical/{uuid}/{name}")
    }

    /// Checks that the import fails with all of these texts, and writes nothing.
    #[track_caller]
    fn assert_refused(&self, flags: &[&str], texts: &[&str]) {
        let output = self.import(flags).unwrap_err();
        assert!(texts.iter().all(|text| output.contains(text)), "{texts:?}\n{output}");
        assert!(super::super::harness::files(&self.fixture.path("new")).is_empty());
    }
}

/// Gives a value the outer form of a seal-wrapped entry.
fn seal_wrap(value: &mut Vec<u8>) {
    *value = b"\n\x03abc\x20\x01s".to_vec();
}

#[tokio::test]
async fn each_unreadable_entry_is_named_with_its_cause_and_can_be_skipped() {
    let store = Recorded::shamir();
    let keys = ["alpha", "after-rotate", "wrapped"].map(|name| store.key_in_kv1(name));
    // The files of interrupted writes need no flag.
    fs::copy(store.file(&keys[0]), store.file(&format!("{}.temp", keys[0]))).unwrap();
    fs::write(store.file(&format!("{}.temp", keys[1])), "{\"Val").unwrap();
    store.change("raftchunking/7/0", |value| value.extend(b"{\"OpNum\":7}"));
    store.change(&keys[0], |value| value[20] ^= 1);
    store.change(&keys[1], |value| value[4] = 3);
    store.change(&keys[2], seal_wrap);
    let causes = ["alpha is damaged", "unknown format version 3", "wrapped is seal-wrapped"];
    store.assert_refused(&[], &causes);
    let flags = keys.map(|key| format!("-skip={key}"));
    let flags = flags.each_ref().map(String::as_str);
    store.assert_refused(&flags[1..], &["1 item cannot move", flags[0]]);

    let server = store.serve(&flags).await;
    let root = server.client(Some(store.root_token()));
    assert_eq!(data(&root, ApiRequest::list("kv1")).await["keys"], json!(["dir/"]));
}

#[tokio::test]
async fn a_skipped_mount_stays_behind_with_its_damage() {
    let store = Recorded::shamir();
    store.change(&store.key_in_kv1("alpha"), Vec::clear);
    store.assert_refused(&["-skip=kv1", "-skip=kv"], &["-skip=kv names nothing"]);

    let server = store.serve(&["-skip=kv1/", "-skip=kv1/alpha"]).await;
    let mounts =
        data(&server.client(Some(store.root_token())), ApiRequest::get("sys/mounts")).await;
    assert!(mounts["kv1/"].is_null() && mounts["kv2/"].is_object(), "{mounts}");
}

#[test]
fn a_damaged_mount_table_cannot_be_skipped() {
    let store = Recorded::shamir();
    store.change("core/mounts", |value| value[20] ^= 1);
    store.assert_refused(&["-skip=core/mounts"], &["cannot read the table core/mounts", "damaged"]);
}

#[test]
fn stores_of_newer_servers_and_of_vault_enterprise_are_refused() {
    let cases = [
        ("core/versions/3.0.0", "version 3.0.0 has written the source"),
        ("core/cluster/replicated/info", "replication of Vault Enterprise"),
        ("index/checkpoint", "data of Vault Enterprise"),
        ("core/keyring", "keyring of the source is seal-wrapped"),
    ];
    for (key, cause) in cases {
        let store = Recorded::shamir();
        store.change(key, seal_wrap);
        store.assert_refused(&[&format!("-skip={key}")], &[cause]);
    }
}

#[test]
fn an_unfinished_seal_migration_is_refused() {
    const ROOT_KEY: &str = "core/hsm/barrier-unseal-keys";
    let store = Recorded::shamir();
    let of_new_seal =
        super::repository().join("tests/golden/file-static/data/core/hsm/_barrier-unseal-keys");
    fs::copy(of_new_seal, store.file(ROOT_KEY)).unwrap();
    store.assert_refused(&[], &["in the middle of a seal migration"]);
}
