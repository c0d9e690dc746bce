//! Tests of snapshot archives, including one that OpenBao has written.

use std::{
    fs::File,
    io::{Read, Seek, Write},
    path::Path,
    process::{Command, Stdio},
};

use bytes::Bytes;
use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};

use crate::{Error, Summary, Writer, read, tar, temporary_file};

type Entries = Vec<(String, Bytes)>;

fn read_all(archive: &File) -> Result<(Summary, Entries), String> {
    let mut entries = Vec::new();
    let take = |key, value| {
        entries.push((key, value));
        Ok(())
    };
    let summary = read(archive, take).map_err(|error| match error {
        Error::Invalid(_) | Error::Incomplete | Error::Newer(_) => error.to_string(),
        Error::Io(_) => panic!("{error}"),
    })?;
    Ok((summary, entries))
}

fn file(content: &[u8]) -> File {
    let mut file = temporary_file().unwrap();
    file.write_all(content).unwrap();
    file
}

fn content(mut file: &File) -> Vec<u8> {
    let mut content = Vec::new();
    file.rewind().unwrap();
    file.read_to_end(&mut content).unwrap();
    content
}

fn write(entries: &Entries) -> File {
    let mut writer = Writer::new(temporary_file().unwrap(), 42, 7).unwrap();
    for (key, value) in entries {
        writer.add(key.clone(), value.clone()).unwrap();
    }
    let ended = writer.end().unwrap();
    let sealed = format!("sealed {}", ended.checksums());
    ended.finish(sealed.as_bytes()).unwrap()
}

fn golden() -> File {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/cluster.snap");
    File::open(path).unwrap()
}

#[test]
fn an_archive_of_openbao_is_read() {
    let (summary, entries) = read_all(&golden()).unwrap();
    assert_eq!((summary.index, summary.term, summary.bytes), (50, 3, 18805));
    assert_eq!((summary.entries, entries.len()), (45, 45));
    assert!(entries.iter().any(|(key, value)| key == "core/keyring" && value.len() > 33));
    // The checksums are encrypted with this combined key. The nonce is at the beginning.
    let key = hex::decode("20b3a7a00f8e1ea7de289729fbb79d6b69b5289557742f900e5da0bba6aa28b5");
    let [_, _, _, sealed @ .., _, _] = summary.sealed.as_slice() else { panic!() };
    let (nonce, sealed) = sealed.split_first_chunk().unwrap();
    let opened = crypto::Aead::new(&key.unwrap()).unwrap().open(*nonce, &[], sealed).unwrap();
    assert!(summary.has_checksums(&opened));
    assert!(!summary.has_checksums(b""));
}

/// Checks that a snapshot archive of OpenBao has exactly the same `state.bin` after it is read and
/// written again.
#[test]
fn an_archive_is_written_again_with_the_same_entries() {
    let (before, entries) = read_all(&golden()).unwrap();
    let archive = write(&entries);
    let (summary, same) = read_all(&archive).unwrap();
    assert_eq!(same, entries);
    assert_eq!((summary.index, summary.term), (42, 7));
    assert_eq!((summary.bytes, summary.entries), (before.bytes, before.entries));
    assert_eq!(summary.checksums[1], before.checksums[1]);
    let sealed = String::from_utf8(summary.sealed.clone()).unwrap();
    assert!(summary.has_checksums(sealed.strip_prefix("sealed ").unwrap().as_bytes()));
}

#[test]
fn other_programs_read_the_archive() {
    let (_, entries) = read_all(&golden()).unwrap();
    let archive = write(&entries);
    let mut command = Command::new("tar");
    let mut tar = command.arg("-tz").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    tar.stdin.take().unwrap().write_all(&content(&archive)).unwrap();
    let output = tar.wait_with_output().unwrap();
    assert!(output.status.success());
    let names = "meta.json\nstate.bin\nSHA256SUMS\nSHA256SUMS.sealed\n";
    assert_eq!(String::from_utf8(output.stdout).unwrap(), names);
}

#[test]
fn an_empty_snapshot_is_valid() {
    let (summary, entries) = read_all(&write(&Vec::new())).unwrap();
    assert_eq!((summary.entries, entries.len()), (0, 0));
}

#[test]
fn every_incomplete_archive_is_rejected() {
    for archive in [golden(), write(&vec![("a".to_owned(), Bytes::from_static(b"value"))])] {
        let whole = content(&archive);
        for length in (0..whole.len()).step_by(97).chain([whole.len() - 1]) {
            assert!(read_all(&file(&whole[..length])).is_err(), "{length} of {}", whole.len());
        }
    }
}

#[test]
fn every_changed_byte_is_found() {
    let whole = content(&golden());
    let mut plain = Vec::new();
    MultiGzDecoder::new(whole.as_slice()).read_to_end(&mut plain).unwrap();
    // The rest are fields of tar headers that have no meaning here.
    let meaningful = [512..699, 1536..20341, 20992..21144];
    for at in meaningful.into_iter().flat_map(|range| range.step_by(53)) {
        let mut changed = plain.clone();
        changed[at] ^= 1;
        assert!(read_all(&compressed(&changed)).is_err(), "{at}");
    }
    assert!(read_all(&compressed(&plain)).is_ok());
}

fn compressed(plain: &[u8]) -> File {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(plain).unwrap();
    file(&encoder.finish().unwrap())
}

#[test]
fn errors_say_what_is_wrong() {
    let check = |archive: &File, expected: &str| {
        let error = read_all(archive).unwrap_err();
        assert!(error.contains(expected), "{error}");
    };
    check(&file(b""), "incomplete");
    check(&file(b"rubbish"), "incomplete");
    check(&file(b"rubbish, and some more of it"), "not a gzip archive");
    check(&compressed(&[0; 2048]), "meta.json is missing");
    let entry = |key: &str| (key.to_owned(), Bytes::from_static(b"v"));
    check(&write(&vec![entry("b"), entry("a")]), "order");
    check(&write(&vec![entry("a//b")]), "empty segment");
}

#[test]
fn an_archive_of_a_newer_format_is_rejected() {
    let meta = br#"{"Version":2,"Index":1,"Term":1}"#;
    let mut plain = tar::header("meta.json", meta.len() as u64, 0).unwrap();
    plain.extend_from_slice(meta);
    plain.resize(2 * tar::BLOCK, 0);
    let error = read_all(&compressed(&plain)).unwrap_err();
    assert!(error.contains("format version 2") && error.contains("newer server"), "{error}");
}

/// Checks that a small snapshot archive that would expand to a gigabyte is rejected.
#[test]
fn an_archive_that_expands_too_much_is_rejected() {
    let meta = br#"{"Index":1,"Term":1}"#;
    let mut plain = tar::header("meta.json", meta.len() as u64, 0).unwrap();
    plain.extend_from_slice(meta);
    plain.resize(2 * tar::BLOCK, 0);
    plain.extend(tar::header("state.bin", 1 << 30, 0).unwrap());
    let error = read_all(&compressed(&plain)).unwrap_err();
    assert!(error.contains("100 times"), "{error}");
}

/// Checks that sizes of 8 GiB and more are read from tar headers, including the extended header
/// that Go writes for them.
#[test]
fn large_sizes_are_read() {
    let size = 9 << 30;
    let binary = tar::header("state.bin", size, 0).unwrap();
    let record = format!("19 size={size}\n");
    let mut extended = tar::header("PaxHeaders.0/state.bin", record.len() as u64, 0).unwrap();
    extended[156] = b'x';
    extended.extend_from_slice(record.as_bytes());
    extended.resize(2 * tar::BLOCK, 0);
    extended.extend(tar::header("state.bin", 0, 0).unwrap());
    for headers in [binary, extended] {
        let found = tar::next_file(&mut headers.as_slice()).unwrap();
        assert_eq!(found, Some(tar::FileHeader { name: "state.bin".to_owned(), size }));
    }
}

/// Release 0.6.0 reads only these three fields of a header, and only in these forms.
#[test]
fn headers_have_the_form_that_earlier_releases_read() {
    let small = tar::header("state.bin", 0o1234, 1).unwrap();
    assert_eq!(&small[..10], b"state.bin\0");
    assert_eq!(&small[124..136], b"00000001234\0");
    assert_eq!(small[156], b'0');

    let large = tar::header("state.bin", 8 << 30, 1).unwrap();
    assert_eq!(large[124..136], [0x80, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0]);
}

#[test]
fn a_file_has_at_most_one_extended_header() {
    let mut extended = tar::header("a", 0, 0).unwrap();
    extended[156] = b'x';
    let read = |count| {
        let headers = [extended.repeat(count), tar::header("a", 0, 0).unwrap()].concat();
        tar::next_file(&mut headers.as_slice()).is_ok()
    };
    assert!(read(1) && !read(2));
}
