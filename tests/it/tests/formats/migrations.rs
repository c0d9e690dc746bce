//! Tests that `operator migrate` moves the stores of crashed servers whole. `-keep-source` leaves
//! them unchanged. The last writes of both stores are only in their logs.

use std::{fs, path::Path};

use super::{
    fixture::{Fixture, assert_unchanged, tree},
    releases::check,
};
use crate::{
    migration::command::{Migration, local},
    support::repository,
};

async fn move_unchanged(name: &str, from: &str, to: &str) {
    let fixture = Fixture::new(name);
    let data = fixture.path("data");
    let (before, destination) = (tree(&data), local(to, &fixture.path("copy")));
    Migration::new(&local(from, &data), &destination).keeps_source();
    assert_unchanged(&data, &before);
    check(&fixture, &destination).await;
}

#[tokio::test]
async fn files_move_with_their_journal() {
    move_unchanged("7ac64174/file.tar.gz", "file", "raft").await;
}

#[tokio::test]
async fn a_raft_node_moves_with_its_log() {
    move_unchanged("7ac64174/raft.tar.gz", "raft", "raft").await;
}

/// Returns the stanzas of the file storage as a WASM component.
fn plugin(data: &Path) -> String {
    let file = repository().join("tests/components/storage-file.wasm");
    let sha256 = hex::encode(crypto::sha256(&fs::read(&file).unwrap()));
    format!(
        "storage \"files\" {{ path = \"data\" }}\nplugin \"storage\" \"files\" {{\n \
         path = {file:?}\n sha256 = \"{sha256}\"\n \
         grant \"dir\" \"data\" {{\n path = {data:?}\n writable = true\n }}\n}}\n\
         plugin_cache_directory = {:?}\n",
        data.with_file_name("cache")
    )
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn data_moves_into_a_plugin_and_out_of_it() {
    let fixture = Fixture::new("7ac64174/file.tar.gz");
    fs::create_dir(fixture.path("plugin")).unwrap();
    let (plugin, last) = (plugin(&fixture.path("plugin")), local("raft", &fixture.path("last")));
    Migration::new(&fixture.file_stanza(), &plugin).succeeds();
    Migration::new(&plugin, &last).succeeds();
    check(&fixture, &last).await;
}
