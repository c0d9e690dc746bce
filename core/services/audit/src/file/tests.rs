//! Tests of the file audit device: concurrent entries, missing folders, log rotation and a full
//! disk.

use std::{
    io::Read,
    os::fd::AsRawFd,
    sync::{Arc, mpsc},
    time::Duration,
};

use super::*;
use crate::{Device, delivery::unless_stalled, device::STALL_TIME};

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

fn open_at(path: &str, mode: Option<u32>) -> io::Result<FileDevice> {
    FileDevice::open(Location::parse(path), mode)
}

#[test]
fn file_modes_are_parsed() {
    let check = |text: &str, want: Result<Option<u32>, &str>| {
        assert_eq!(parse_mode(text), want.map_err(str::to_owned), "{text}");
    };
    check("", Ok(Some(0o600)));
    check("0640", Ok(Some(0o640)));
    check("640", Ok(Some(0o640)));
    check("4755", Ok(Some(0o644)));
    check("0000", Ok(None));
    check("9z", Err("strconv.ParseUint: parsing \"9z\": invalid syntax"));
    check("777777", Err("strconv.ParseUint: parsing \"777777\": invalid syntax"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_entries_are_not_mixed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("new/dir/audit.log");
    let device = Arc::new(open_at(path.to_str().unwrap(), Some(MODE)).unwrap());
    let tasks: Vec<_> = (0..500)
        .map(|n| {
            let device = Arc::clone(&device);
            tokio::spawn(async move {
                device.write(format!("{n} {}\n", "x".repeat(n)).as_bytes()).await
            })
        })
        .collect();
    for task in tasks {
        task.await.unwrap().unwrap();
    }
    let text = read(&path);
    let mut seen: Vec<usize> = text
        .lines()
        .map(|line| {
            let (n, x) = line.split_once(' ').unwrap();
            let n = n.parse().unwrap();
            assert_eq!(x.len(), n);
            n
        })
        .collect();
    seen.sort_unstable();
    assert_eq!(seen, (0..500).collect::<Vec<_>>());
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn reopen_creates_a_new_file_after_rotation() {
    let folder = tempfile::tempdir().unwrap();
    let (path, old) = (folder.path().join("a.log"), folder.path().join("a.log.1"));
    let device = open_at(path.to_str().unwrap(), None).unwrap();
    device.write(b"one\n").await.unwrap();
    fs::rename(&path, &old).unwrap();
    device.write(b"two\n").await.unwrap();
    device.reopen().await.unwrap();
    device.write(b"three\n").await.unwrap();
    assert_eq!((read(&old).as_str(), read(&path).as_str()), ("one\ntwo\n", "three\n"));
}

#[tokio::test]
async fn a_deleted_file_is_created_again_or_the_write_fails() {
    let root = tempfile::tempdir().unwrap();
    let folder = root.path().join("logs");
    let (path, old) = (folder.join("a.log"), folder.join("a.log.1"));
    let device = open_at(path.to_str().unwrap(), Some(0o640)).unwrap();
    fs::remove_file(&path).unwrap();
    device.write(b"deleted\n").await.unwrap();
    assert_eq!(read(&path), "deleted\n");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);

    // A log rotation without SIGHUP renames the file, and deletes it after compressing it.
    fs::rename(&path, &old).unwrap();
    fs::remove_file(&old).unwrap();
    device.write(b"compressed\n").await.unwrap();
    assert_eq!(read(&path), "compressed\n");

    fs::remove_dir_all(&folder).unwrap();
    fs::write(&folder, "no folder").unwrap();
    let error = device.write(b"refused\n").await.unwrap_err().to_string();
    assert!(error.starts_with("the audit file was deleted; cannot open "), "{error}");
    fs::remove_file(&folder).unwrap();
    device.write(b"repaired\n").await.unwrap();
    assert_eq!(read(&path), "repaired\n");
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
async fn a_full_disk_is_an_error() {
    let device = open_at("/dev/full", None).unwrap();
    device.write(b"one\n").await.unwrap_err();
    device.write(b"two\n").await.unwrap_err();
}

#[tokio::test]
async fn stderr_and_discard_are_valid_paths() {
    for path in ["stderr", "discard"] {
        open_at(path, None).unwrap().write(b"").await.unwrap();
    }
    let error = open_at("/proc/nowhere/x", None).err().unwrap();
    assert!(error.to_string().starts_with("cannot open /proc/nowhere/x: "), "{error}");
}

/// Checks that other tasks run while an audit entry waits for the reader of a pipe.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_full_pipe_does_not_block_other_tasks() {
    let (mut reader, writer) = io::pipe().unwrap();
    let device = open_at(&format!("/dev/fd/{}", writer.as_raw_fd()), None).unwrap();
    let write = tokio::spawn(async move { device.write(&vec![b'x'; 4 << 20]).await });
    reader.read_exact(&mut [0]).unwrap();
    let (sender, receiver) = mpsc::channel();
    tokio::spawn(async move { sender.send(()) });
    receiver.recv_timeout(Duration::from_secs(20)).expect("the other task does not run");
    drop(reader);
    write.await.unwrap().unwrap_err();
}

#[tokio::test]
async fn a_stalled_file_keeps_entries_up_to_a_limit() {
    let (mut reader, writer) = io::pipe().unwrap();
    let device = open_at(&format!("/dev/fd/{}", writer.as_raw_fd()), None).unwrap();
    let entry = vec![b'x'; queue::STALLED_BYTES_MAX];
    // The first entry blocks the write, and the second one fills the queue.
    assert!(unless_stalled(&device, STALL_TIME, device.write(&entry)).await.is_none());
    let mut second = device.write(&entry);
    assert!(unless_stalled(&device, STALL_TIME, &mut second).await.is_none());
    // The limit applies only after a request has continued without its entry.
    assert!(unless_stalled(&device, STALL_TIME, device.write(b"x")).await.is_none());
    drop(second);
    assert_eq!(device.write(b"refused").await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    drop((device, writer));
    let read = tokio::task::spawn_blocking(move || io::copy(&mut reader, &mut io::sink()));
    assert_eq!(read.await.unwrap().unwrap(), 2 * entry.len() as u64 + 1);
}

#[test]
fn a_probe_sets_the_mode_only_of_a_new_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("audit.log");
    for mode in [0o640, MODE] {
        Location::Anywhere(path.clone()).probe(Some(mode)).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
    }
    Location::Anywhere(path.join("below")).probe(None).unwrap_err();
}
