//! Tests of the Raft log with real files and its own writer thread.

use std::fs;

use bytes::Bytes;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftLogStorageExt as _};

use crate::{
    codec,
    log::{LogError, LogStore},
    types::{LogId, NodeId, Vote},
};

#[tokio::test]
async fn a_closed_log_can_be_opened_again() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().join("raft/log");
    let vote = Vote::new_committed(3, NodeId::new("node-1".to_owned()));
    let entry = |index| {
        let command = Some(Bytes::from(vec![7; 100_000]));
        codec::Entry { term: 3, index, command, membership: None }.into()
    };

    let mut log = LogStore::open(&folder, ()).unwrap();
    log.save_vote(&vote).await.unwrap();
    // The entries need more than two segments and do not fit into the cache.
    for start in (0..400).step_by(40) {
        log.blocking_append((start..start + 40).map(entry)).await.unwrap();
    }
    log.truncate_after(Some(LogId::new_term_index(3, 398))).await.unwrap();
    log.save_committed(Some(LogId::new_term_index(3, 397))).await.unwrap();
    assert!(log.free_space().unwrap() > 0);
    log.close().await;
    assert!(log.save_vote(&vote).await.is_err());
    assert!(log.failure().is_none());

    let mut log = LogStore::open(&folder, ()).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(vote));
    assert_eq!(log.read_committed().await.unwrap(), Some(LogId::new_term_index(3, 397)));
    let entries = log.try_get_log_entries(..).await.unwrap();
    assert_eq!(entries, (0..399).map(entry).collect::<Vec<_>>());
    let some = log.limited_get_log_entries(100, 300).await.unwrap();
    assert_eq!(some, (100..120).map(entry).collect::<Vec<_>>());

    log.purge(LogId::new_term_index(3, 398)).await.unwrap();
    log.close().await;
    let files = fs::read_dir(&folder).unwrap().count();
    assert!(files <= 2, "{files} files");

    fs::write(folder.join("backup"), "").unwrap();
    assert!(matches!(LogStore::open(&folder, ()), Err(LogError::Foreign(_))));
}
