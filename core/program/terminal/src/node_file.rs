//! The file in which `operator setup` describes the node of this machine to other commands.

use std::path::{Path, PathBuf};

use client::ClientSettings;
use serde::{Deserialize, Serialize};

use crate::{
    failure::{Failure, Outcome},
    pairs, pasted,
};

/// Path of the file for a node that was installed from a package. The file is outside
/// `/etc/strongroom`, because other users cannot open that directory.
pub const PACKAGED: &str = "/etc/strongroom-node.json";

/// The address and the files of a node. It has no secret.
#[derive(Deserialize, Serialize)]
pub struct NodeFile {
    /// URL of the node's API.
    pub address: String,
    /// File with the certificate authority, unless the system trusts it.
    pub ca_file: Option<PathBuf>,
    /// Name in the certificate, if that lacks the host of the address.
    pub tls_server_name: Option<String>,
    /// File or folder with the server's configuration.
    pub config: PathBuf,
}

impl NodeFile {
    /// Reads the file that the variable `NODE_FILE` names, or else that of the package if it exists.
    /// An empty variable selects no file.
    pub fn read() -> Outcome<Option<Self>> {
        let packaged = || Path::new(PACKAGED).exists().then(|| PACKAGED.to_owned());
        let path = pasted::variable("NODE_FILE").or_else(packaged);
        let Some(path) = path.filter(|path| !path.is_empty()) else { return Ok(None) };

        let remedy = "repeat \"strongroom operator setup\", or set STRONGROOM_NODE_FILE=\"\"";
        let text = pairs::read_file(&path)
            .map_err(|problem| Failure::Local(format!("Cannot {problem}; {remedy}.")))?;
        let invalid = |error| Failure::Local(format!("{path} is invalid: {error}; {remedy}."));
        serde_json::from_str(&text).map(Some).map_err(invalid)
    }

    /// Points a client at the node. Keeps the authorities and the server name that the user has set.
    pub fn apply(&self, settings: &mut ClientSettings) {
        settings.address.clone_from(&self.address);
        if settings.ca_cert.is_none() && settings.ca_path.is_none() {
            settings.ca_cert.clone_from(&self.ca_file);
        }
        if settings.tls_server_name.is_empty() {
            settings.tls_server_name = self.tls_server_name.clone().unwrap_or_default();
        }
    }
}
