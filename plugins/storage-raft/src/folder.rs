//! The data folder of a Raft node: its file lock, node ID, private key, and the stored duration of
//! its [promise](crate::promise) not to vote.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use atomic_file::Draft;
use plugin_api::{Error, ErrorKind, Result, Secret};
use rustix::fs::{FlockOperation, flock};

use crate::{
    disk::Folder,
    settings::{TIMEOUT_MAX, TIMEOUT_MIN},
};

const STATE_FILE: &str = "state.redb";
const LOCK_FILE: &str = "lock";
const KEY_FILE: &str = "node.key";
const ID_FILE: &str = "node-id";
/// File with the longest time, in milliseconds, for which this node may have promised a leader not
/// to vote. It exists only if the node has ever promised more than [`TIMEOUT_MIN`].
const PROMISE_FILE: &str = "promise";
/// Files by which the Raft storage and the file storage of Vault and OpenBao are recognized.
const FOREIGN_FILES: [&str; 3] = ["vault.db", "raft/raft.db", "core/_keyring"];

/// Returns the end of the error message for a data folder that cannot be opened.
fn remedy(configured: &Path, error: &io::Error) -> String {
    let folder = configured.display();
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => format!(
            "; under systemd, create {folder} for the server's user, run \"systemctl edit \
             strongroom\", and add the line ReadWritePaths={folder} below [Service]"
        ),
        io::ErrorKind::PermissionDenied => format!(
            "; if {folder} has data of Vault, set path to an empty folder; otherwise give it to \
             the server's user, for example with \"chown -R strongroom: {folder}\""
        ),
        _ => String::new(),
    }
}

/// The folder `raft` below the configured path.
#[derive(Clone)]
pub(crate) struct NodeFolder {
    path: PathBuf,
}

/// A folder that is open for reading only.
pub(crate) struct ReadOnlyFolder {
    pub(crate) folder: NodeFolder,
    /// Lock that keeps other processes out. A copy of a folder may lack the lock file.
    pub(crate) lock: Option<File>,
}

impl NodeFolder {
    pub(crate) const NAME: &str = "raft";

    /// Opens the Raft folder, or creates it. Also returns a lock: until it is dropped, no other
    /// process can open the folder.
    pub(crate) fn open(configured: &Path) -> Result<(Self, File)> {
        let path = configured.join(Self::NAME);
        let failed = |error: io::Error| {
            let remedy = remedy(configured, &error);
            Error::config(format!("cannot open the folder {}: {error}{remedy}", path.display()))
        };

        if !path.join(STATE_FILE).exists() {
            Self::refuse_foreign_data(configured)?;
        }

        // After a power failure, a new folder exists only if its parent was synced, too.
        if !configured.exists() {
            Folder::open(configured).map_err(failed)?;
        }
        Folder::open(&path).map_err(failed)?;

        let lock = File::create(path.join(LOCK_FILE)).map_err(failed)?;
        take_lock(&lock, &path)?;
        Ok((Self { path }, lock))
    }

    /// Opens and locks an existing Raft folder without writing to it.
    pub(crate) fn open_unchanged(configured: &Path) -> Result<ReadOnlyFolder> {
        let folder = Self { path: configured.join(Self::NAME) };
        if let Err(error) = fs::metadata(folder.path.join(STATE_FILE)) {
            let problem = format!(
                "cannot read the data of a node in {}: {error}; set path as in the configuration \
                 of the server",
                folder.path.display()
            );
            return Err(Error::config(problem));
        }

        let lock = match File::open(folder.path.join(LOCK_FILE)) {
            Ok(lock) => lock,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(ReadOnlyFolder { folder, lock: None });
            }
            Err(error) => return Err(folder.failed("open", LOCK_FILE, &error)),
        };
        take_lock(&lock, &folder.path)?;
        Ok(ReadOnlyFolder { folder, lock: Some(lock) })
    }

    /// Returns the ID of a node that was started before.
    pub(crate) fn stored_node_id(&self) -> Result<String> {
        let stored =
            self.read(ID_FILE)?.ok_or_else(|| self.missing_file_error("the ID", ID_FILE))?;
        Ok(String::from_utf8_lossy(&stored).trim().to_owned())
    }

    /// Fails if the folder has foreign data, has lost its log, or belongs to another node. Only
    /// reads.
    pub(crate) fn inspect(configured: &Path, node_id: Option<&str>) -> Result<()> {
        let folder = Self { path: configured.join(Self::NAME) };
        if !folder.path.join(STATE_FILE).exists() {
            Self::refuse_foreign_data(configured)?;
        }

        // `node_id` compares the stored ID with the configured one. Without a stored ID it would
        // write the default, so it is not called then, and the default does not matter.
        if folder.read(ID_FILE)?.is_some() {
            folder.node_id(node_id, "")?;
        }

        folder.log_path().map(drop)
    }

    /// Fails if the configured folder has the data of another server or storage. The node would
    /// look uninitialized, and somebody could initialize it by mistake.
    pub(crate) fn refuse_foreign_data(configured: &Path) -> Result<()> {
        let found = FOREIGN_FILES.iter().find(|name| configured.join(name).exists());
        let Some(name) = found else { return Ok(()) };

        let other = if name.ends_with(".db") { "" } else { ", or of the storage \"file\"" };
        let problem = format!(
            "{} contains data of Vault or OpenBao{other} (the file {name}), which this storage \
             cannot open; nothing was changed; set path to an empty folder; \"strongroom operator \
             import\" moves the data of Vault or OpenBao there",
            configured.display()
        );
        Err(Error::config(problem))
    }

    /// Stores the configured duration of a promise, unless the stored duration is longer. A promise
    /// of that duration may still be running from before the restart. Returns the longer of the
    /// two.
    pub(crate) fn raise_promise(&self, promise: Duration) -> Result<Duration> {
        let stored = self.promise()?;
        if promise > stored {
            self.store_promise(promise)?;
        }
        Ok(stored.max(promise))
    }

    pub(crate) fn store_promise(&self, promise: Duration) -> Result<()> {
        self.write(PROMISE_FILE, promise.as_millis().to_string().as_bytes())
    }

    /// Returns the stored promise. A damaged file counts as the longest possible promise.
    fn promise(&self) -> Result<Duration> {
        let Some(stored) = self.read(PROMISE_FILE)? else { return Ok(TIMEOUT_MIN) };
        let millis = String::from_utf8_lossy(&stored).trim().parse();
        let promise = millis.map_or(TIMEOUT_MAX, Duration::from_millis);
        Ok(promise.clamp(TIMEOUT_MIN, TIMEOUT_MAX))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the folder of the Raft log. Fails if the log was deleted, because the node would
    /// then forget its vote and acknowledged writes. A node has a log file before it gets its
    /// identity.
    pub(crate) fn log_path(&self) -> Result<PathBuf> {
        let path = self.path.join("log");
        let is_empty = match fs::read_dir(&path) {
            Ok(mut files) => files.next().is_none(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => true,
            Err(error) => return Err(self.failed("read", "log", &error)),
        };

        if is_empty && [KEY_FILE, ID_FILE].iter().any(|name| self.path.join(name).exists()) {
            return Err(self.missing_file_error("the Raft log", "log"));
        }
        Ok(path)
    }

    /// Returns the stored private key of the Raft node.
    pub(crate) fn key(&self) -> Result<Option<Secret<Vec<u8>>>> {
        Ok(self.read(KEY_FILE)?.map(Secret::new))
    }

    pub(crate) fn store_key(&self, key: &Secret<Vec<u8>>) -> Result<()> {
        self.write(KEY_FILE, key.expose())
    }

    /// Returns the error for a Raft node that has data but no key file.
    pub(crate) fn key_is_missing(&self) -> Error {
        self.missing_file_error("the key", KEY_FILE)
    }

    /// Returns the error for a missing file of a node that was started before. `what` describes the
    /// file.
    fn missing_file_error(&self, what: &str, name: &str) -> Error {
        let problem = format!(
            "{what} {} is missing, although this node was started before; if it was moved, move it \
             back; otherwise remove this node from the cluster, delete {} and let it join again, \
             or restore a snapshot if it is the only node",
            self.path.join(name).display(),
            self.path.display()
        );
        Error::new(ErrorKind::Corrupt, problem)
    }

    /// Returns the ID of the node, which must not change. A new node gets the configured ID, or
    /// else `default`.
    pub(crate) fn node_id(&self, configured: Option<&str>, default: &str) -> Result<String> {
        let Some(stored) = self.read(ID_FILE)? else {
            let id = configured.unwrap_or(default);
            self.write(ID_FILE, id.as_bytes())?;
            return Ok(id.to_owned());
        };

        let stored = String::from_utf8_lossy(&stored).trim().to_owned();
        match configured {
            Some(configured) if configured != stored => {
                let problem = format!(
                    "the data in {} belongs to the node \"{stored}\": set node_id to this name, or \
                     use another path",
                    self.path.display()
                );
                Err(Error::config(problem))
            }
            _ => Ok(stored),
        }
    }

    /// Returns the content of a file in the folder, or `None` if the file does not exist.
    pub(crate) fn read(&self, name: &str) -> Result<Option<Vec<u8>>> {
        match fs::read(self.path.join(name)) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.failed("read", name, &error)),
        }
    }

    /// Writes a file so that a crash leaves either the whole file or none.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<()> {
        Draft::at(&self.path.join(format!("{name}.new")), 0o600)
            .and_then(|draft| draft.with_content(content)?.commit(&self.path.join(name)))
            .map_err(|error| self.failed("write", name, &error))
    }

    /// Deletes a file durably, if it exists.
    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        let removed = match fs::remove_file(self.path.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| File::open(&self.path)?.sync_all()),
        };
        removed.map_err(|error| self.failed("delete", name, &error))
    }

    /// Returns the error "cannot `verb` the file `name`", which counts as corruption.
    pub(crate) fn failed(&self, verb: &str, name: &str, error: &io::Error) -> Error {
        let file = self.path.join(name);
        Error::new(ErrorKind::Corrupt, format!("cannot {verb} {}: {error}", file.display()))
    }
}

/// Locks the lock file without waiting. Closing the file releases the lock.
fn take_lock(lock: &File, folder: &Path) -> Result<()> {
    flock(lock, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
        let problem = format!("another process uses the folder {}", folder.display());
        Error::new(ErrorKind::Conflict, problem)
    })
}
