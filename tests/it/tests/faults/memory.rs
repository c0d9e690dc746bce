//! Tests that unseal keys do not stay in the server's memory, and that the memory is locked.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
};

use client::{Client, InitRequest, InitResult};
use memchr::memmem;
use tempfile::TempDir;

use crate::{
    life::certificate::issue,
    support::{FILE, TestServer},
};

/// Setting that allows core dumps. Without it, only root may read the server's memory.
const READABLE: &str = "allow_core_dumps = true\n";
/// Number of bytes per read when the test searches the server's memory.
const CHUNK: usize = 1 << 18;
/// Overlap of two memory reads, in bytes. It is longer than any text that is searched for.
const OVERLAP: usize = 128;
const PAGE: usize = 4096;

/// Searches the server's memory for named byte strings, and returns the names of those found.
fn search_memory<'n>(server: &TestServer, wanted: &[(&'n str, Vec<u8>)]) -> Vec<&'n str> {
    let open = |name| File::open(server.process().join(name)).unwrap();
    let (memory, pages) = (open("mem"), open("pagemap"));
    let mut found = Vec::new();
    for (start, end) in writable(server) {
        // Chunks overlap, so that no text is split.
        let mut text = Vec::new();
        for at in (start..end).step_by(CHUNK) {
            let length = CHUNK.min(usize::try_from(end - at).unwrap());
            text.drain(..text.len().saturating_sub(OVERLAP));
            let kept = text.len();
            // Unoptimised, `resize` needs seconds for the memory of a server.
            text.append(&mut vec![0; length]);
            if !is_used(&pages, at, length) || memory.read_at(&mut text[kept..], at).is_err() {
                text.clear();
                continue;
            }
            let here = wanted.iter().filter(|(_, bytes)| memmem::find(&text, bytes).is_some());
            found.extend(here.map(|(name, _)| *name));
        }
    }
    found
}

/// Returns the address ranges that the process can write to.
fn writable(server: &TestServer) -> Vec<(u64, u64)> {
    let maps = fs::read_to_string(server.process().join("maps")).unwrap();
    let writable = maps.lines().filter_map(|line| line.split_once(" rw")).map(|(range, _)| range);
    let number = |hex| u64::from_str_radix(hex, 16).unwrap();
    let ends = writable.map(|range| range.split_once('-').unwrap());
    ends.map(|(start, end)| (number(start), number(end))).collect()
}

/// Reports whether a part of this address range is in physical memory.
fn is_used(pages: &File, start: u64, length: usize) -> bool {
    let mut entries = vec![0; length / PAGE * 8];
    pages.read_exact_at(&mut entries, start / PAGE as u64 * 8).unwrap();
    // The highest bit says that the page is present. Entries are little-endian.
    entries.chunks(8).any(|entry| entry[7] & 0x80 != 0)
}

/// Returns the encodings in which an unseal key may be in memory.
fn encodings(keys: &InitResult) -> Vec<(&'static str, Vec<u8>)> {
    vec![
        ("key in hex", keys.keys[0].clone().into_bytes()),
        ("key in base64", keys.keys_base64[0].clone().into_bytes()),
        ("key", hex::decode(&keys.keys[0]).unwrap()),
    ]
}

async fn keeps_no_key(server: &TestServer, client: &Client) {
    let keys = client.init(&InitRequest::shamir(1, 1)).await.unwrap();
    let mut wanted = encodings(&keys);
    wanted.push(("root token", keys.root_token.clone().into_bytes()));
    // An HTTP/2 connection, with its buffers, ends a few seconds after its last request.
    let gone = async |when: &str, wanted: &[(&str, Vec<u8>)]| {
        let what = format!("forget the keys {when}");
        server.until(&what, async |_| search_memory(server, wanted).is_empty()).await;
    };
    gone("after init", &wanted).await;
    server.unseal(&keys).await;
    let wanted = encodings(&keys);
    gone("after unseal", &wanted).await;
    let root = server.client(Some(&keys.root_token));
    assert_eq!(super::write(&root, "sys/seal", serde_json::json!({})).await, 204);
    gone("after seal", &wanted).await;
}

#[tokio::test]
async fn keys_do_not_stay_in_memory() {
    let server = TestServer::with_config(&format!("{FILE}{READABLE}")).await;
    keeps_no_key(&server, &server.client(None)).await;
}

#[tokio::test]
async fn keys_do_not_stay_in_memory_behind_tls() {
    let folder = TempDir::new().unwrap();
    issue(folder.path(), 1);
    let server = TestServer::secured(folder, &format!("{FILE}{READABLE}")).await;
    keeps_no_key(&server, &server.client(None)).await;
}

#[tokio::test]
async fn memory_is_locked_unless_it_is_switched_off() {
    let locked = |server: &TestServer| {
        let status = fs::read_to_string(server.process().join("status")).unwrap();
        !status.lines().any(|line| line.starts_with("VmLck:") && line.ends_with("\t       0 kB"))
    };
    let server = TestServer::with_config(FILE).await;
    assert!(locked(&server) || server.log().contains("memory is not locked"), "{}", server.log());
    let limits = fs::read_to_string(server.process().join("limits")).unwrap();
    let core = limits.lines().find(|line| line.starts_with("Max core file size")).unwrap();
    assert_eq!(core.split_whitespace().skip(4).take(2).collect::<Vec<_>>(), ["0", "0"]);
    let server = TestServer::with_config(&format!("{FILE}disable_mlock = true\n")).await;
    assert!(!locked(&server) && !server.log().contains("memory is not locked"));
}
