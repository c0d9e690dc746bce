//! Reads the storage `file`. Each entry is a file `_NAME` that contains `{"Value": "BASE64"}`.

use std::{
    fs::{self, DirEntry, File, Metadata, ReadDir},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;

use super::{
    Backend, SourceStanza, changed,
    pass::{Found, Pass},
    stanza::RAFT_REMEDY,
};
use crate::{Error, Result, shown};

/// Maximum size of the file of an entry, in bytes. Vault accepts requests of 32 MiB by default.
const FILE_BYTES_MAX: u64 = 128 << 20;
/// Maximum depth of folders. Each level needs a file descriptor.
const DEPTH_MAX: usize = 500;

pub(super) struct Folder(PathBuf);

/// The JSON object in the file of an entry. Its value is in base64.
#[derive(Deserialize)]
struct Content {
    #[serde(rename = "Value")]
    value: Option<String>,
}

/// A folder whose listing is not finished.
struct OpenFolder {
    /// Prefix of the keys in the folder.
    prefix: String,
    children: ReadDir,
}

impl Folder {
    pub(super) fn new(stanza: &SourceStanza) -> Result<Self> {
        let missing = || Error::fatal("the storage \"file\" of the source has no \"path\"; set it");
        Ok(Self(stanza.get("path").ok_or_else(missing)?.into()))
    }
}

#[async_trait]
impl Backend for Folder {
    fn name(&self) -> String {
        format!("the folder {}", self.0.display())
    }

    async fn is_locked(&self) -> Result<bool> {
        Ok(false)
    }

    async fn scan(&self, pass: &mut Pass<'_>) -> Result {
        let root = self.0.clone();
        let needs_values = pass.needs_values();
        pass.add_from_thread(move |add| walk(&root, needs_values, add)).await
    }
}

/// Calls `add` with each entry below `root`, depth first.
fn walk(root: &Path, needs_values: bool, add: &dyn Fn(Found) -> Result) -> Result {
    let mut open = vec![OpenFolder { prefix: String::new(), children: open_root(root)? }];
    while let Some(OpenFolder { prefix, children }) = open.last_mut() {
        let Some(child) = children.next() else {
            open.pop();
            continue;
        };
        let child = child.map_err(|error| failed(&root.join(&*prefix), &error))?;
        let path = child.path();
        let name = child.file_name().to_string_lossy().into_owned();
        // File systems create the first folder. A storage of Strongroom has the second.
        if prefix.is_empty() && ["lost+found", "_"].contains(&name.as_str()) {
            continue;
        }

        let metadata = metadata(&child).map_err(|error| failed(&path, &error))?;
        if metadata.is_dir() {
            let children = fs::read_dir(&path).map_err(|error| failed(&path, &error))?;
            let prefix = format!("{prefix}{name}/");
            open.push(OpenFolder { prefix, children });
            if open.len() > DEPTH_MAX {
                let problem = format!("its folders are more than {DEPTH_MAX} levels deep");
                return Err(Error::fatal(format!("{problem}; delete the secrets with such paths")));
            }
        } else if metadata.is_file()
            && let Some(name) = name.strip_prefix('_')
        {
            let value = if needs_values { read_value(&path, &metadata)? } else { Bytes::new() };
            add(Found { key: format!("{prefix}{name}"), version: version(&metadata), value })?;
        }
    }
    Ok(())
}

fn open_root(root: &Path) -> Result<ReadDir> {
    if root.join("vault.db").exists() && !root.join("core").exists() {
        return Err(Error::fatal(RAFT_REMEDY));
    }

    fs::read_dir(root).map_err(|error| {
        Error::fatal(format!(
            "{error}; check the setting \"path\", and run the import in the working directory and \
             as the user of the old server"
        ))
    })
}

/// Returns the metadata of a file, or of the target of a symbolic link.
fn metadata(child: &DirEntry) -> io::Result<Metadata> {
    let metadata = child.metadata()?;
    if metadata.is_symlink() { fs::metadata(child.path()) } else { Ok(metadata) }
}

/// Returns bytes that change with each write. Vault replaces a file, so its inode changes too.
fn version(metadata: &Metadata) -> Vec<u8> {
    let seconds = metadata.mtime();
    let nanoseconds = metadata.mtime_nsec();
    format!("{} {} {seconds} {nanoseconds}", metadata.ino(), metadata.len()).into_bytes()
}

/// Returns the value in a file. The value of a damaged file is empty, so that the conversion
/// reports the item to which the entry belongs, and `-skip` can name that item.
fn read_value(path: &Path, metadata: &Metadata) -> Result<Bytes> {
    if metadata.len() > FILE_BYTES_MAX {
        let problem = format!("it has more than {FILE_BYTES_MAX} bytes");
        return Err(Error::fatal(format!("{}: {problem}; delete its secret", name(path))));
    }

    let mut content = Vec::with_capacity(usize::try_from(metadata.len()).unwrap_or_default() + 1);
    let read = File::open(path).and_then(|it| it.take(FILE_BYTES_MAX).read_to_end(&mut content));
    read.map_err(|error| failed(path, &error))?;

    let content = serde_json::from_slice::<Content>(&content).ok().and_then(|it| it.value);
    Ok(content.and_then(|text| STANDARD.decode(text).ok()).unwrap_or_default().into())
}

/// Returns the error for a file that cannot be read. A file that has disappeared means that the
/// source has changed.
fn failed(path: &Path, error: &io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::NotFound if !path.is_symlink() => changed(),
        io::ErrorKind::PermissionDenied => Error::fatal(format!(
            "{}: {error}; run the import as the user of the old server",
            name(path)
        )),
        _ => Error::fatal(format!("{}: {error}", name(path))),
    }
}

fn name(path: &Path) -> String {
    shown(&path.to_string_lossy())
}
