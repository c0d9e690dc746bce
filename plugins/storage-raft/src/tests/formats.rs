//! Tests that a node leaves data untouched that it cannot read.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use plugin_api::{ErrorKind, Settings};
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};

use super::{nodes::Nodes, replication::put};
use crate::settings::RaftSettings;

const FORMAT: TableDefinition<'static, (), u32> = TableDefinition::new("format");

/// Returns the contents of all files below a folder.
pub(super) fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => found.extend([(path.clone(), fs::read(path).unwrap())]),
        }
    }
    found
}

async fn check_refusal(nodes: &Nodes, problem: &str) {
    let before = files(nodes.folder(0));
    let error = nodes.start_error(0).await;
    assert_eq!(error.kind, ErrorKind::ConfigInvalid, "{error}");
    assert!(error.message.contains(problem), "{error}");
    assert!(files(nodes.folder(0)) == before, "the files have changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_format_is_refused_untouched() {
    let mut nodes = Nodes::start(1).await;
    put(&nodes, 0, "key", "value").await;
    nodes.stop(0).await;
    let file = nodes.folder(0).join("raft/state.redb");
    let copy = nodes.folder(0).join("copy");
    fs::copy(&file, &copy).unwrap();

    let db = Database::open(&copy).unwrap();
    let table = db.begin_read().unwrap().open_table(FORMAT).unwrap();
    assert_eq!(table.get(()).unwrap().map(|number| number.value()), Some(1));
    drop(table);
    let write = db.begin_write().unwrap();
    write.open_table(FORMAT).unwrap().insert((), 2).unwrap();
    write.commit().unwrap();
    let after_crash = fs::read(&copy).unwrap();
    drop(db);

    for content in [after_crash, fs::read(&copy).unwrap()] {
        fs::remove_file(&file).unwrap();
        fs::write(&file, content).unwrap();
        check_refusal(&nodes, "state.redb has format 2, but this server reads only").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_of_vault_is_refused_untouched() {
    let mut nodes = Nodes::start(1).await;
    nodes.stop(0).await;
    for name in ["vault.db", "raft/raft.db", "core/_keyring"] {
        nodes.wipe(0);
        let file = nodes.folder(0).join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "data").unwrap();
        check_refusal(&nodes, "contains data of Vault or OpenBao").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_node_with_data_starts_beside_a_file_of_vault() {
    let mut nodes = Nodes::start(1).await;
    let empty = nodes.add_node().await;
    for number in [0, empty] {
        nodes.stop(number).await;
        fs::write(nodes.folder(number).join("vault.db"), "data").unwrap();
    }
    nodes.restart(0).await;
    assert!(nodes.start_error(empty).await.message.contains("data of Vault or OpenBao"));
}

#[test]
fn a_performance_multiplier_of_0_means_the_default() {
    let values = [("path", "."), ("performance_multiplier", "0")];
    let settings = Settings::new(values.map(|(key, value)| (key.into(), value.into())).into());
    assert_eq!(RaftSettings::read(settings).unwrap().timing.timeout.as_millis(), 600);
}

#[test]
fn settings_above_their_maximum_are_lowered() {
    let values = [("path", "."), ("performance_multiplier", "20"), ("max_entry_size", "1GiB")];
    let settings = Settings::new(values.map(|(key, value)| (key.into(), value.into())).into());
    let read = RaftSettings::read(settings).unwrap();
    assert_eq!(read.timing.timeout.as_secs(), 6);
    assert_eq!(read.max_entry_bytes, crate::settings::COMMAND_BYTES_MAX);
}
