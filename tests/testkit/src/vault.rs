//! Runs a real Vault server, as the service of the seal `transit` or as a user of this seal.

use std::{
    fs::{self, File},
    net::TcpListener,
    path::Path,
    process::{Child, Command},
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::http;

/// Name of the policy that permits what the seal `transit` needs.
pub const POLICY: &str = "unseal";
/// Rules of [`POLICY`].
pub const RULES: &str = r#"
path "transit/encrypt/unseal" { capabilities = ["update"] }
path "transit/decrypt/unseal" { capabilities = ["update"] }
"#;
/// Time within which Vault must start.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Number of attempts to start. Another process may take a port before Vault listens on it.
const ATTEMPTS: usize = 3;

/// An initialized Vault with the storage `file`. Dropping it ends its process.
pub struct Vault {
    process: Child,
    folder: TempDir,
    /// Addresses of the listener without TLS, and of a second one that a test may configure.
    addresses: [String; 2],
    /// Response of the initialization, with the keys and the root token.
    pub keys: Value,
}

impl Vault {
    /// Starts, initializes and unseals Vault. In the additional `stanzas`, `{folder}` stands for
    /// its folder, and `{second}` for [`second_address`](Self::second_address). A Raft stanza
    /// replaces the storage `file`, and has its cluster port at the second address.
    pub fn start(stanzas: &str) -> Self {
        let mut vault = (0..ATTEMPTS).find_map(|_| Self::launch(stanzas)).expect("Vault ended");
        let has_seal = stanzas.contains("seal \"");
        let split = match has_seal {
            true => json!({ "recovery_shares": 1, "recovery_threshold": 1 }),
            false => json!({ "secret_shares": 1, "secret_threshold": 1 }),
        };
        vault.keys = vault.write("sys/init", &split);
        if !has_seal {
            vault.unseal();
        }
        assert!(vault.waits_for(200), "{}", vault.log());
        vault
    }

    /// Starts Vault with the engine `transit`, its key `unseal`, and the policy [`POLICY`]. The key
    /// is the one of the golden blobs.
    pub fn with_transit(stanzas: &str) -> Self {
        let vault = Self::start(stanzas);
        let golden = crate::repository().join("plugins/seal-transit/tests/it/golden.json");
        let golden: Value = serde_json::from_slice(&fs::read(golden).unwrap()).unwrap();
        vault.write("sys/mounts/transit", &json!({ "type": "transit" }));
        vault.write("transit/restore/unseal", &json!({ "backup": golden.get("key_backup") }));
        vault.write(&format!("sys/policies/acl/{POLICY}"), &json!({ "policy": RULES }));
        vault
    }

    fn launch(stanzas: &str) -> Option<Self> {
        let folder = TempDir::new().unwrap();
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = listeners.map(|listener| listener.local_addr().unwrap().to_string());
        let [first, second] = &addresses;
        let (storage, cluster) = match stanzas.contains("storage \"raft\"") {
            true => ("", "cluster_address = \"{second}\""),
            false => ("storage \"file\" { path = \"{folder}/data\" }", ""),
        };
        let text = format!(
            "disable_mlock = true\n{storage}\n\
             listener \"tcp\" {{\n address = \"{first}\"\n tls_disable = true\n{cluster}\n}}\n{stanzas}"
        );
        let text = text.replace("{folder}", folder.path().to_str().unwrap());
        fs::write(folder.path().join("vault.hcl"), text.replace("{second}", second)).unwrap();
        let mut vault = Self { process: spawn(folder.path()), folder, addresses, keys: json!({}) };
        if vault.waits_for(501) {
            return Some(vault);
        }
        println!("{}", vault.log());
        None
    }

    /// Waits until `sys/health` has this status. Returns `false` if Vault ends or takes too long.
    fn waits_for(&mut self, status: u16) -> bool {
        let start = Instant::now();
        while start.elapsed() < TIMEOUT && self.process.try_wait().unwrap().is_none() {
            let health = || http::call(self.address(), "GET /v1/sys/health", "", &json!({}));
            // Until this line, the port may belong to another process.
            if self.log().contains("server started") && health().is_ok_and(|it| it.0 == status) {
                return true;
            }
            sleep(Duration::from_millis(20));
        }
        false
    }

    /// Kills and starts a Vault that has a `seal` stanza, and waits until it has unsealed itself.
    pub fn restart(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.process = spawn(self.folder.path());
        assert!(self.waits_for(200), "{}", self.log());
    }

    /// Enters the unseal key.
    pub fn unseal(&self) {
        self.write("sys/unseal", &json!({ "key": self.keys.pointer("/keys/0") }));
    }

    /// Returns the address of the listener without TLS, as `host:port`.
    pub fn address(&self) -> &str {
        &self.addresses[0]
    }

    /// Returns the address for a second listener, as `host:port`.
    pub fn second_address(&self) -> &str {
        &self.addresses[1]
    }

    /// Returns Vault's folder. The storage is in its subfolder `data`.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the root token.
    pub fn root_token(&self) -> &str {
        self.keys.get("root_token").and_then(Value::as_str).unwrap_or_default()
    }

    /// Writes to a path below `/v1/` with the root token, and returns the response.
    #[track_caller]
    pub fn write(&self, path: &str, body: &Value) -> Value {
        let line = format!("PUT /v1/{path}");
        let (status, body) = http::call(self.address(), &line, self.root_token(), body).unwrap();
        assert!(status < 300, "{line}: {status} {body}");
        body
    }

    /// Creates a token with the policy [`POLICY`] and these parameters, such as `period`.
    pub fn token(&self, mut parameters: Value) -> String {
        parameters.as_object_mut().unwrap().insert("policies".to_owned(), json!([POLICY]));
        let created = self.write("auth/token/create", &parameters);
        created.pointer("/auth/client_token").and_then(Value::as_str).unwrap().to_owned()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Vault {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn spawn(folder: &Path) -> Child {
    let log = File::create(folder.join("log")).unwrap();
    let mut command = Command::new("vault");
    // Variables such as `VAULT_AGENT_ADDR` would send the calls of a seal elsewhere.
    command.env_clear().env("HOME", folder).env("PATH", std::env::var_os("PATH").unwrap());
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    command.args(["server", "-config"]).arg(folder.join("vault.hcl"));
    let started = command.stdout(log.try_clone().unwrap()).stderr(log).spawn();
    started.expect("Vault is missing; install it with: tests/run tools")
}
