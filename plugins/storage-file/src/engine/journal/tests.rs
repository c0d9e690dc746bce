//! Tests of the file storage's journal with damage at every position.

use std::{fs, path::Path};

use bytes::Bytes;

use super::{Journal, RECORD_HEADER, RECORDS_OFFSET, encode};
use crate::{FileError, engine::Changes};

fn changes(number: usize) -> Changes {
    let value = Bytes::from(format!("value {number}"));
    Changes::from([(format!("k/{number}"), Some(value)), (format!("gone/{number}"), None)])
}

/// Creates a journal with this many records.
fn create_journal(path: &Path, records: usize) -> Journal {
    let (mut journal, found) = Journal::open(path).unwrap();
    assert!(found.is_empty());
    for number in 0..records {
        journal.append(&encode(&changes(number))).unwrap();
        journal.sync().unwrap();
    }
    journal
}

/// Returns the first bytes of the journal file, which contain the test's records.
fn start_of(path: &Path) -> Vec<u8> {
    let mut content = fs::read(path).unwrap();
    content.truncate(RECORDS_OFFSET + 4_096);
    content
}

fn check(path: &Path, records: usize, what: &str) {
    let (_, found) = Journal::open(path).unwrap();
    let want: Vec<Changes> = (0..records).map(changes).collect();
    assert_eq!(found, want, "{what}");
}

#[test]
fn records_come_back_until_the_checkpoint() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal");
    let mut journal = create_journal(&path, 3);
    check(&path, 3, "before");
    for _ in 0..3 {
        journal.clear().unwrap();
        check(&path, 0, "after the checkpoint");
    }
    journal.append(&encode(&changes(0))).unwrap();
    check(&path, 1, "after one more");
}

#[test]
fn a_damaged_last_record_is_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal");
    create_journal(&path, 3);
    let whole = start_of(&path);
    let size = RECORD_HEADER + encode(&changes(0)).len();
    let last = RECORDS_OFFSET + 2 * size;
    for at in last..last + size {
        let mut torn = whole.clone();
        torn[at..].fill(0);
        // Skips positions where zeros change nothing.
        if torn[..last + size] != whole[..last + size] {
            fs::write(&path, &torn).unwrap();
            check(&path, 2, &format!("zeros from byte {at}"));
        }
        fs::write(&path, &whole[..at]).unwrap();
        check(&path, 2, &format!("cut at byte {at}"));
        let mut flipped = whole.clone();
        flipped[at] ^= 0x10;
        fs::write(&path, &flipped).unwrap();
        check(&path, 2, &format!("byte {at} flipped"));
    }
}

#[test]
fn damage_before_an_intact_record_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal");
    create_journal(&path, 3);
    let whole = start_of(&path);
    let size = RECORD_HEADER + encode(&changes(0)).len();
    for at in RECORDS_OFFSET..RECORDS_OFFSET + 2 * size {
        let mut flipped = whole.clone();
        flipped[at] ^= 0x10;
        fs::write(&path, &flipped).unwrap();
        let error = Journal::open(&path).map(|_| ()).unwrap_err();
        assert!(matches!(error, FileError::CorruptJournal { .. }), "byte {at}: {error}");
    }
}

#[test]
fn only_two_damaged_headers_are_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal");
    let mut journal = create_journal(&path, 2);
    journal.clear().unwrap();
    journal.append(&encode(&changes(0))).unwrap();
    let mut content = fs::read(&path).unwrap();
    // Damages the older header. The newer one, of generation 2, is in the first block.
    content[super::BLOCK] ^= 1;
    fs::write(&path, &content).unwrap();
    check(&path, 1, "without the older header");
    content[0] ^= 1;
    fs::write(&path, &content).unwrap();
    let error = Journal::open(&path).map(|_| ()).unwrap_err();
    assert!(matches!(error, FileError::CorruptJournal { .. }), "{error}");
}
