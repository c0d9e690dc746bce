//! The authors of KV secrets on storages with small entries or small commits.

use replication::Kind;
use serde_json::{Value, json};

use crate::tests::{server::FlakyStorage, site::Site};

const LIMIT: usize = 64 << 10;
/// Number of versions with different authors, who need about 22 KB.
const AUTHORS: usize = 60;

/// Writes a version for each author, and then versions whose data has these sizes.
async fn write_history(site: &Site, sizes: &[usize]) {
    site.write("sys/mounts/kv", json!({"type": "kv", "options": {"version": "2"}})).await;
    site.write("kv/config", json!({"max_versions": 100})).await;
    let name = |number: usize| format!("{number}-{}", "x".repeat(240));
    for (number, size) in (1..).zip([0; AUTHORS].iter().chain(sizes)) {
        let token = site.token(json!({"display_name": name(number)})).await;
        site.call("kv/data/a", &token, json!({"data": {"k": "v".repeat(*size)}})).await.unwrap();
    }
    let (metadata, last) = (site.read("kv/metadata/a").await, AUTHORS + sizes.len());
    let author = |number: usize| &metadata["versions"][number.to_string()]["created_by"];
    for number in last - 2..=last {
        assert_eq!(author(number)["actor"], format!("token-{}", name(number)));
    }
    assert_eq!((author(1), author(last)), (&Value::Null, &metadata["last_updated_by"]));
}

#[tokio::test]
async fn old_authors_give_way_in_a_small_entry() {
    let site = Site::start_on("west", FlakyStorage::with_max_value_bytes(LIMIT)).await;
    write_history(&site, &[50_000]).await;
    site.write("kv/delete/a", json!({"versions": Vec::from_iter(1..=AUTHORS)})).await;
}

#[tokio::test]
async fn old_authors_give_way_in_a_small_commit() {
    let site = Site::start_on("west", FlakyStorage::with_max_batch_bytes(LIMIT)).await;
    write_history(&site, &[50_000, 50_000]).await;
}

#[tokio::test]
async fn old_authors_give_way_for_a_secondary_with_small_entries() {
    let west = Site::start("west").await;
    let mut east = Site::start_on("east", FlakyStorage::with_max_value_bytes(LIMIT)).await;
    east.join(Kind::Dr, &west).await;
    write_history(&west, &[50_000]).await;
}
