//! Reads a snapshot of a Raft storage.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use flate2::read::MultiGzDecoder;
use snapshot::Summary;

use super::{
    pass::{Found, Pass},
    stanza::RAFT_REMEDY,
};
use crate::{Error, Result};

/// The first bytes of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// The first bytes of a snapshot after decompression: the name of its first file.
const FIRST_NAME: [u8; 10] = *b"meta.json\0";
/// The end of a sentence that says how to get a snapshot.
const HOW_TO_SAVE: &str = "with \"vault operator raft snapshot save\"";

/// Reports whether a path is meant as a snapshot, and not as a configuration.
pub fn is_snapshot(path: &Path) -> bool {
    if path.extension().is_some_and(|extension| extension == "snap") {
        return true;
    }
    // Reading from a pipe would take the bytes away from the parser of the configuration.
    path.is_file() && (is_gzip(path) || is_decompressed(path))
}

fn is_gzip(path: &Path) -> bool {
    File::open(path).and_then(first_bytes).is_ok_and(|start| start == GZIP)
}

/// Reports whether a file is a snapshot that a browser or a user has decompressed.
fn is_decompressed(path: &Path) -> bool {
    File::open(path).and_then(first_bytes).is_ok_and(|start| start == FIRST_NAME)
}

/// Adds all entries of a snapshot to `pass`, and checks the checksums at its end.
pub(super) async fn read(path: &Path, pass: &mut Pass<'_>) -> Result<Summary> {
    let path = path.to_owned();
    pass.add_from_thread(move |add| {
        let file = open(&path)?;
        let mut has_entries = false;
        let read = snapshot::read_any_keys(&file, |key, value| {
            has_entries = true;
            let found = Found { key, version: Vec::new(), value };
            add(found).map_err(|error| snapshot::Error::Io(io::Error::other(error)))
        });
        read.map_err(|error| read_error(error, has_entries))
    })
    .await
}

/// Opens a file, and fails if it does not begin like a snapshot.
fn open(path: &Path) -> Result<File> {
    if path.join("vault.db").exists() {
        return Err(Error::fatal(RAFT_REMEDY));
    }
    if !path.metadata().map_err(cannot_open)?.is_file() {
        return Err(Error::fatal("it is not a regular file; save the snapshot in a file first"));
    }
    if is_decompressed(path) {
        return Err(Error::fatal("the snapshot was decompressed; compress it again with gzip"));
    }

    let file = File::open(path).map_err(cannot_open)?;
    // A file that is too short or too damaged for these tests gets its error when it is read.
    let is_other_format = first_bytes(&file).is_ok_and(|start| start != GZIP);
    let content = MultiGzDecoder::new(File::open(path).map_err(cannot_open)?);
    if is_other_format || first_bytes(content).is_ok_and(|start| start != FIRST_NAME) {
        return Err(Error::fatal(format!(
            "the file is not a snapshot of Vault or OpenBao; save one {HOW_TO_SAVE}"
        )));
    }
    Ok(file)
}

fn cannot_open(error: io::Error) -> Error {
    Error::fatal(format!("{error}; check the path of the file"))
}

fn first_bytes<const N: usize>(mut input: impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Returns the error for a snapshot that cannot be read, with a remedy. `has_entries` is whether
/// any entry was read before the error.
fn read_error(error: snapshot::Error, has_entries: bool) -> Error {
    let mut remedy = format!("copy it again, or save a new snapshot {HOW_TO_SAVE}");
    if !has_entries {
        // A snapshot of Consul has the same files, with another content.
        remedy += ". Restore a snapshot of Consul into Consul, and import with -from=vault.hcl";
    }

    Error::fatal(match error {
        snapshot::Error::Incomplete => format!("the file is truncated; {remedy}"),
        snapshot::Error::Newer(_) => {
            "the file has an unknown format version; use a newer release of Strongroom".to_owned()
        }
        snapshot::Error::Invalid(reason) => format!("the file is damaged ({reason}); {remedy}"),
        snapshot::Error::Io(error) => error.to_string(),
    })
}
