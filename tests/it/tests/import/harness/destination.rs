//! The destination of an import: its configuration, the command, and the server on the result.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use tempfile::TempDir;

use super::OldVault;
use crate::support::{TestServer, Variables, binary, free_address};

/// A configuration of Strongroom with the addresses of a Vault.
pub(crate) struct Destination {
    folder: TempDir,
    address: String,
    /// The configuration without the listener at `address`.
    stanzas: String,
    /// Further settings of the listener at `address`.
    listener: String,
    /// Environment variables of the command and of the server.
    pub(crate) variables: Variables,
}

/// The result of the command.
pub(crate) struct Outcome {
    pub(crate) succeeded: bool,
    /// Standard output, followed by standard error.
    pub(crate) text: String,
}

impl Outcome {
    /// Reports whether the output has a text, wherever it breaks its lines.
    pub(crate) fn says(&self, text: &str) -> bool {
        self.text.split_whitespace().collect::<Vec<_>>().join(" ").contains(text)
    }

    /// Returns the flags that the report proposes.
    pub(crate) fn skips(&self) -> Vec<&str> {
        let lines = self.text.lines().filter(|line| line.starts_with("  -skip="));
        lines.map(|line| line.trim_matches([' ', '\\'])).collect()
    }
}

impl Destination {
    /// Writes a configuration. `stanzas` has the storage, and may have a seal. `{folder}` in it
    /// stands for the folder of the destination.
    pub(crate) fn new(vault: &OldVault, stanzas: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let (address, cluster) = (vault.address.clone(), free_address());
        let stanzas = stanzas.replace("{folder}", folder.path().to_str().unwrap());
        let stanzas = format!("{stanzas}\ncluster_addr = \"https://{cluster}\"\n");
        let listener = format!(" cluster_address = \"{cluster}\"\n");
        let text = format!(
            "{stanzas}listener \"tcp\" {{\n address = \"{address}\"\n tls_disable = true\n\
             {listener}}}\napi_addr = \"http://{address}\"\n{}",
            vault.tls_listener
        );
        fs::write(folder.path().join("strongroom.hcl"), text).unwrap();
        let audit = ("STRONGROOM_AUDIT_DIRECTORY", vault.api.folder.display().to_string());
        Self { folder, address, stanzas, listener, variables: vec![audit] }
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns `operator import` with `-as-original`, `-from` and `-config`. Its temporary files go
    /// into the folder of the destination.
    pub(crate) fn command(&self, from: &Path) -> Command {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", self.folder()).env("TMPDIR", self.folder());
        command.env("PATH", std::env::var_os("PATH").unwrap()).envs(self.variables.iter().cloned());
        command
            .args(["operator", "import", "-as-original"])
            .arg(format!("-from={}", from.display()));
        command.arg(format!("-config={}", self.folder().join("strongroom.hcl").display()));
        command.stdin(Stdio::null());
        command
    }

    /// Runs the import with further flags, and with the unseal keys of `vault` if it has any.
    pub(crate) async fn import(&self, vault: &OldVault, from: &Path, flags: &[&str]) -> Outcome {
        let mut command = self.command(from);
        if !vault.unseal_keys().is_empty() {
            command.arg(format!("-keys-file={}", vault.keys_file().display()));
        }
        command.args(flags);
        let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Outcome { succeeded: output.status.success(), text }
    }

    /// Starts Strongroom in place of a stopped Vault, and unseals it with Vault's keys. Afterwards
    /// `vault.api` calls Strongroom.
    pub(crate) async fn start(&self, vault: &OldVault) -> TestServer {
        let text = format!("{}{}", self.stanzas, vault.tls_listener);
        let (address, variables) = (self.address.clone(), self.variables.clone());
        let server = TestServer::launch_at(address, &text, &self.listener, variables);
        server.ready().await;
        for key in vault.unseal_keys() {
            server.client(None).unseal(&key).await.unwrap();
        }
        server.active().await;
        server
    }
}

/// Returns the content of a file, or of all files below a folder.
pub(crate) fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|it| files(&it.unwrap().path())).collect();
    }
    fs::read(path).map(|content| (path.to_owned(), content)).into_iter().collect()
}
