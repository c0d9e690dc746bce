//! A real Vault of a given version, as the source of an import.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use client::{ApiRequest, Client, ClientSettings, InitRequest, InitResult, Transfer};
use tempfile::TempDir;

use super::Api;
use crate::support::{KillOnDrop, Variables, free_address};

/// Time within which Vault must start or end.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An initialized Vault with five keys, of which three are needed. Dropping it ends its process.
pub(crate) struct OldVault {
    process: KillOnDrop,
    folder: TempDir,
    /// Address of the listener without TLS.
    pub(super) address: String,
    /// Stanza of the listener with TLS.
    pub(super) tls_listener: String,
    variables: Variables,
    pub(crate) api: Api,
    pub(crate) keys: InitResult,
}

impl OldVault {
    /// Stanza of the storage `file`.
    pub(crate) const FILE: &str = "storage \"file\" { path = \"{folder}/data\" }\n";
    /// Stanza of the storage `raft`, with a quick election.
    pub(crate) const RAFT: &str =
        "storage \"raft\" {\n path = \"{folder}/data\"\n performance_multiplier = 1\n}\n";

    /// Starts, initializes and unseals Vault. `stanzas` has the storage, and may have a seal.
    /// `{folder}` in it stands for Vault's folder.
    pub(crate) async fn start(version: &'static str, stanzas: &str) -> Self {
        Self::start_with(version, stanzas, Variables::new()).await
    }

    /// Like [`start`](Self::start), with environment variables.
    pub(crate) async fn start_with(
        version: &'static str,
        stanzas: &str,
        variables: Variables,
    ) -> Self {
        let folder = TempDir::new().unwrap();
        let (address, tls_address, cluster) = (free_address(), free_address(), free_address());
        let shared = folder.path().join("shared");
        fs::create_dir(folder.path().join("data")).unwrap();
        fs::create_dir(&shared).unwrap();
        let tls_listener = tls_listener(&shared, &tls_address);
        let text = format!(
            "disable_mlock = true\nraw_storage_endpoint = true\napi_addr = \"http://{address}\"\n\
             cluster_addr = \"https://{cluster}\"\n{stanzas}\nlistener \"tcp\" {{\n \
             address = \"{address}\"\n cluster_address = \"{cluster}\"\n tls_disable = true\n}}\n\
             {tls_listener}"
        );
        let text = text.replace("{folder}", folder.path().to_str().unwrap());
        fs::write(folder.path().join("vault.hcl"), text).unwrap();
        let settings = ClientSettings::at(format!("http://{address}"));
        let settings = ClientSettings { max_retries: 0, timeout: TIMEOUT, ..settings };
        let client = Client::from_settings(settings).unwrap();
        let api =
            Api { client, version, folder: shared, tls_url: format!("https://{tls_address}") };
        let (process, keys) = (spawn(version, folder.path(), &variables), InitResult::default());
        let mut vault = Self { process, folder, address, tls_listener, variables, api, keys };
        vault.until("answer", async |client| client.seal_status().await.is_ok()).await;
        let request = match stanzas.contains("seal \"") {
            true => InitRequest {
                recovery_shares: Some(5),
                recovery_threshold: Some(3),
                ..InitRequest::default()
            },
            false => InitRequest::shamir(5, 3),
        };
        vault.keys = vault.api.client.init(&request).await.unwrap();
        vault.api = vault.api.with_token(&vault.keys.root_token);
        fs::write(vault.keys_file(), vault.unseal_keys().join("\n") + "\n").unwrap();
        vault.unseal().await;
        vault
    }

    /// Returns the Vault program of a version, which `tests/run slow_programs` installs.
    pub(crate) fn program(version: &str) -> PathBuf {
        // target/debug/deps/main-… → target/tools/vault-…
        let own = std::env::current_exe().unwrap();
        let program =
            own.ancestors().nth(3).unwrap().join(format!("tools/vault-{version}/bin/vault"));
        assert!(program.exists(), "{} is missing; run: tests/run slow_programs", program.display());
        program
    }

    /// Returns three unseal keys in base64, or none if Vault has an auto-unseal.
    pub(crate) fn unseal_keys(&self) -> Vec<String> {
        self.keys.keys_base64.iter().step_by(2).cloned().collect()
    }

    /// Returns a file with [`unseal_keys`](Self::unseal_keys), one in each line.
    pub(crate) fn keys_file(&self) -> PathBuf {
        self.folder().join("keys")
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.folder().join("vault.hcl")
    }

    /// Returns Vault's folder. [`FILE`](Self::FILE) stores in its subfolder `data`.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Destroys the value of an entry in the storage `file`. Returns the flag that skips the entry.
    pub(crate) fn damage(&self, key: &str) -> String {
        let (folder, name) = key.rsplit_once('/').unwrap();
        let file = self.folder().join(format!("data/{folder}/_{name}"));
        assert!(file.exists(), "{key}");
        fs::write(file, r#"{"Value": "AAAAAQI="}"#).unwrap();
        format!("-skip={key}")
    }

    /// Saves a Raft snapshot, and returns its file.
    pub(crate) async fn snapshot(&self) -> PathBuf {
        let path = self.folder().join("backup.snap");
        let file = fs::File::create(&path).unwrap();
        let request = ApiRequest::get("sys/storage/raft/snapshot");
        self.api
            .client
            .transfer(&request, Transfer::Download(&file))
            .await
            .unwrap()
            .check()
            .unwrap();
        path
    }

    /// Sends SIGTERM and waits for the end of the process.
    pub(crate) async fn stop(&mut self) {
        let id = self.process.0.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &id]).status().unwrap().success());
        testkit::poll::retry_async(async || {
            let status = self.process.0.try_wait().unwrap();
            status.ok_or_else(|| format!("Vault did not end\n{}", self.log()))
        })
        .await;
    }

    /// Starts and unseals a stopped Vault.
    pub(crate) async fn start_again(&mut self) {
        self.process = spawn(self.api.version, self.folder(), &self.variables);
        self.until("answer", async |client| client.seal_status().await.is_ok()).await;
        self.unseal().await;
    }

    async fn unseal(&mut self) {
        for key in self.unseal_keys() {
            self.api.client.unseal(&key).await.unwrap();
        }
        let is_active = async |client: &Client| {
            client.health().await.is_ok_and(|it| it.status.as_u16() == 200)
                && client.read("sys/mounts").await.is_ok()
        };
        self.until("become active", is_active).await;
    }

    async fn until(&mut self, what: &str, done: impl AsyncFn(&Client) -> bool) {
        testkit::poll::retry_async(async || {
            if done(&self.api.client).await {
                return Ok(());
            }
            let failure = format!("Vault did not {what}\n{}", self.log());
            assert_eq!(self.process.0.try_wait().unwrap(), None, "{failure}");
            Err(failure)
        })
        .await;
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder().join("log")).unwrap_or_default()
    }
}

/// Writes a certificate into a folder, and returns the stanza of a listener that uses it.
fn tls_listener(folder: &Path, address: &str) -> String {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(folder.join("cert.pem"), made.cert.pem()).unwrap();
    fs::write(folder.join("key.pem"), made.signing_key.serialize_pem()).unwrap();
    let (folder, cluster) = (folder.display(), free_address());
    format!(
        "listener \"tcp\" {{\n address = \"{address}\"\n cluster_address = \"{cluster}\"\n \
         tls_cert_file = \"{folder}/cert.pem\"\n tls_key_file = \"{folder}/key.pem\"\n}}\n"
    )
}

fn spawn(version: &str, folder: &Path, variables: &Variables) -> KillOnDrop {
    let log = fs::File::create(folder.join("log")).unwrap();
    let mut command = Command::new(OldVault::program(version));
    command.env_clear().env("HOME", folder).env("PATH", std::env::var_os("PATH").unwrap());
    // Vault shows times in its local zone, and Strongroom in UTC.
    command.env("TZ", "UTC").env("AWS_EC2_METADATA_DISABLED", "true");
    command.envs(variables.iter().cloned());
    command.args(["server", "-config"]).arg(folder.join("vault.hcl"));
    command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    KillOnDrop(command.spawn().unwrap())
}
