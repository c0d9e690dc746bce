//! The folder with a node's key, its certificate and the record of its enrollment.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use atomic_file::Draft;
use peering::{NewNode, NodeKey, SharedSettings, Ticket};
use serde::{Deserialize, Serialize};

use crate::{Error, Result};

/// Permissions of a file that only the server may read.
pub(crate) const PRIVATE: u32 = 0o600;
/// Permissions of a certificate.
pub(crate) const PUBLIC: u32 = 0o644;

/// The record of a completed enrollment. It contains no secret.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Enrollment {
    /// ID of the cluster.
    pub cluster_id: String,
    /// Names and role with which the node has enrolled.
    pub node: NewNode,
    /// URLs at which the node reaches its cluster.
    pub addresses: Vec<String>,
    /// Settings that the node has received.
    pub settings: SharedSettings,
    /// Whether the node has created the cluster, so that it does not ask to join its storage.
    pub founder: bool,
}

/// The folder that the configuration names in `peer_directory`.
#[derive(Clone, Debug)]
pub struct PeerFolder(PathBuf);

impl PeerFolder {
    /// Names a folder, which need not exist yet.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Returns the path of the node's private key.
    pub fn key_file(&self) -> PathBuf {
        self.0.join("node-key.pem")
    }

    /// Returns the path of the certificate that the cluster's authority has issued to the node.
    pub fn cert_file(&self) -> PathBuf {
        self.0.join("node.pem")
    }

    /// Returns the path of the certificate authority that clients trust.
    pub fn ca_file(&self) -> PathBuf {
        self.0.join("ca.pem")
    }

    /// Returns the path of the authority's key, which exists only until the new cluster stores it.
    pub(crate) fn authority_file(&self) -> PathBuf {
        self.0.join("authority-key.pem")
    }

    fn enrollment_file(&self) -> PathBuf {
        self.0.join("enrollment.json")
    }

    /// Reads the record of the enrollment. Returns `None` if the node has not completed one.
    pub fn enrollment(&self) -> Result<Option<Enrollment>> {
        let path = self.enrollment_file();
        read(&path, |content| {
            let text = plugin_api::text::decode(content).map_err(|error| error.to_string())?;
            serde_json::from_str(&text).map_err(|error| error.to_string())
        })
    }

    pub(crate) fn store_enrollment(&self, enrollment: &Enrollment) -> Result {
        let text = serde_json::to_string_pretty(enrollment).map_err(|it| Error(it.to_string()))?;
        self.write(&self.enrollment_file(), &format!("{text}\n"), PRIVATE)
    }

    /// Returns the ticket with which the enrolled node authenticates its requests.
    pub fn ticket(&self, enrollment: &Enrollment) -> Result<Ticket> {
        let missing = || Error(format!("the node's key {} is missing", self.key_file().display()));
        let key = self.key()?.ok_or_else(missing)?.shared_key(&enrollment.cluster_id);
        let id = enrollment.node.node_id.clone();
        Ok(Ticket { cluster_id: enrollment.cluster_id.clone(), id, key })
    }

    pub(crate) fn key(&self) -> Result<Option<NodeKey>> {
        read(&self.key_file(), NodeKey::from_pem)
    }

    /// Returns the node's key, and creates it if there is none.
    pub(crate) fn ensure_key(&self) -> Result<NodeKey> {
        if let Some(key) = self.key()? {
            return Ok(key);
        }
        let key = NodeKey::generate()?;
        self.write(&self.key_file(), key.to_pem().expose(), PRIVATE)?;
        Ok(key)
    }

    /// Deletes a key that no cluster knows, and the folder if it is empty then.
    pub(crate) fn discard_key(&self) {
        // An unused key does no harm, and the caller reports a more important error.
        let _ = fs::remove_file(self.key_file()).and_then(|()| fs::remove_dir(&self.0));
    }

    /// Replaces a file in one step, unless it has this content already.
    pub(crate) fn write(&self, path: &Path, content: &str, mode: u32) -> Result {
        if tls::read(path).is_ok_and(|present| present.as_slice() == content.as_bytes()) {
            return Ok(());
        }
        let temporary = path.with_extension("new");
        let replace = || {
            fs::create_dir_all(&self.0)?;
            Draft::at(&temporary, mode)?.with_content(content.as_bytes())?.commit(path)
        };
        replace().map_err(|error| {
            Error(format!(
                "cannot write {}: {}; check the free space and the permissions of the folder",
                path.display(),
                reason(&error)
            ))
        })
    }
}

/// Reads and parses a file. Returns `None` if it does not exist.
pub(crate) fn read<T, E: ToString>(
    path: &Path,
    parse: impl FnOnce(&[u8]) -> Result<T, E>,
) -> Result<Option<T>> {
    let shown = path.display();
    match tls::read(path) {
        Ok(content) => parse(&content).map(Some).map_err(|error| {
            Error(format!(
                "{shown} is damaged: {}; restore it, or delete it and set the node up again",
                error.to_string()
            ))
        }),
        Err(tls::Error::Read(error)) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error(format!("cannot read {shown}: {}", reason(&error)))),
    }
}

/// Deletes a file, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Returns the text of an error without the operating system's error number.
pub(crate) fn reason(error: &impl ToString) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}
