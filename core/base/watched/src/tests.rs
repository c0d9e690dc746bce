//! Tests of the ways in which files change. The crate `server` tests the providers that read them.

use std::{
    fs,
    io::{self, Write},
    os::fd::AsRawFd,
    path::PathBuf,
};

use tempfile::TempDir;

use crate::Watched;

#[test]
fn a_rewrite_with_the_same_size_and_time_is_noticed_once() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_owned();
    fs::write(&file, "one").unwrap();
    let time = fs::metadata(&file).unwrap().modified().unwrap();
    let text = Watched::new(move |files| files.text(&path)).unwrap();
    fs::write(&file, "two").unwrap();
    file.as_file().set_modified(time).unwrap();
    assert_eq!(text.get().expose(), "two");
    fs::write(&file, "two").unwrap();
    assert_eq!(text.version(), 1);
}

#[test]
fn a_directory_gains_and_loses_files() {
    let directory = TempDir::new().unwrap();
    let (path, file) = (directory.path().to_owned(), directory.path().join("a"));
    let count = Watched::new(move |files| files.list(&path).map(|all| all.len())).unwrap();
    fs::write(&file, "").unwrap();
    assert_eq!(*count.get(), 1);
    fs::remove_file(&file).unwrap();
    assert_eq!(*count.get(), 0);
}

#[test]
fn a_pipe_is_read_once() {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(b"key").unwrap();
    drop(writer);
    let file = tempfile::NamedTempFile::new().unwrap();
    let pipe = PathBuf::from(format!("/dev/fd/{}", reader.as_raw_fd()));
    let path = file.path().to_owned();
    let both = Watched::new(move |files| {
        io::Result::Ok(format!("{} {}", files.text(&pipe)?.expose(), files.text(&path)?.expose()))
    });
    fs::write(&file, "certificate").unwrap();
    assert_eq!(*both.unwrap().get(), "key certificate");
}
