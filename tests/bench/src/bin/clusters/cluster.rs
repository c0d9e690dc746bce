//! A cluster of server processes with one storage.

use std::{
    ffi::OsStr,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use bench::{
    Error, HttpTarget, Result,
    process::{STATIC_SEAL, ServerProcess, free_address},
    tls,
};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;

/// Maximum time until the nodes of a cluster have the expected states.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);

/// A cluster of servers with a KV engine of version 2 at `kv/`. The servers unseal themselves.
pub(crate) struct Cluster {
    /// All nodes of the benchmark cluster. After [`Cluster::settle`], the first one is active.
    pub(crate) nodes: Vec<ServerProcess>,
    /// Root token of the benchmark cluster.
    pub(crate) token: String,
    binary: PathBuf,
    /// The nodes' `storage` stanza. `None` means `raft`.
    stanza: Option<String>,
    is_secure: bool,
    /// Folder with the nodes' configurations, logs and data. It is removed after the processes have
    /// ended.
    folder: TempDir,
}

/// Returns a command whose process ends with the thread that has started it.
pub(crate) fn child_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.arg("--pdeathsig=KILL").arg(program);
    command
}

impl Cluster {
    /// Starts `count` nodes. Without a stanza, they use the storage `raft`. `is_secure` says
    /// whether clients use TLS. That works only with a single node.
    pub(crate) async fn start(
        binary: &Path,
        stanza: Option<String>,
        count: usize,
        is_secure: bool,
    ) -> Result<Self> {
        let folder = tempfile::tempdir().map_err(Error::io("making a folder"))?;
        tls::write_certificate(folder.path())?;
        let (nodes, token, binary) = (Vec::new(), String::new(), binary.to_owned());
        let mut cluster = Self { nodes, token, binary, stanza, is_secure, folder };
        cluster.add_node().await?;
        let keys = cluster.active()?.json("PUT", "/v1/sys/init", "", "{}").await?;
        let token = keys.pointer("/root_token").and_then(Value::as_str);
        token.unwrap_or_default().clone_into(&mut cluster.token);
        cluster.settle().await?;
        let engine = r#"{"type": "kv", "options": {"version": "2"}}"#;
        cluster.write("/v1/sys/mounts/kv", engine).await?;
        for _ in 1..count {
            cluster.add_node().await?;
        }
        cluster.settle().await?;
        Ok(cluster)
    }

    /// Starts another node, which joins the cluster by itself.
    pub(crate) async fn add_node(&mut self) -> Result<()> {
        if self.stanza.is_none() && self.nodes.len() == 1 {
            // By default, a new node votes only after 10 seconds.
            let path = "/v1/sys/storage/raft/autopilot/configuration";
            self.write(path, r#"{"server_stabilization_time": "1s"}"#).await?;
        }
        let name = format!("node-{}", self.nodes.len());
        let address = free_address()?;
        let file = self.folder.path().join(format!("{name}.hcl"));
        let config = self.config(&name, address, free_address()?);
        fs::write(&file, config).map_err(Error::io("writing a configuration"))?;
        let mut command = child_command(&self.binary);
        command.arg("server").arg(format!("-config={}", file.display()));
        let ca = self.is_secure.then(|| self.folder.path().join("cert.pem"));
        let log = file.with_extension("log");
        self.nodes.push(ServerProcess::start(command, HttpTarget { address, ca }, &log).await?);
        Ok(())
    }

    fn config(&self, name: &str, address: SocketAddr, cluster_address: SocketAddr) -> String {
        let folder = self.folder.path().display();
        let (scheme, tls) = if self.is_secure {
            let files = format!("\"{folder}/cert.pem\"\n tls_key_file = \"{folder}/key.pem\"");
            ("https", format!("tls_cert_file = {files}"))
        } else {
            ("http", "tls_disable = true".to_owned())
        };
        let raft = || {
            let join = |first: &ServerProcess| {
                let leader = first.target.address;
                format!(" retry_join {{\n  leader_api_addr = \"{scheme}://{leader}\"\n }}\n")
            };
            let join = self.nodes.first().map(join).unwrap_or_default();
            let path = format!("path = \"{folder}/{name}\"");
            format!("storage \"raft\" {{\n {path}\n node_id = \"{name}\"\n{join}}}\n")
        };
        let storage = self.stanza.clone().unwrap_or_else(raft);
        format!(
            "{storage}{STATIC_SEAL}listener \"tcp\" {{\n address = \"{address}\"\n \
             cluster_address = \"{cluster_address}\"\n {tls}\n}}\n\
             api_addr = \"{scheme}://{address}\"\ncluster_addr = \"https://{cluster_address}\"\n\
             disable_mlock = true\nlog_level = \"warn\"\n"
        )
    }

    /// Waits until one node is active, and all others are standbys. With the storage `raft`, also
    /// waits until all nodes vote. Moves the active node to the front.
    pub(crate) async fn settle(&mut self) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < TIMEOUT {
            let mut states = Vec::new();
            for node in &self.nodes {
                states.push(node.health().await);
            }
            let standbys = states.iter().filter(|state| **state == Some(429)).count();
            let active = states.iter().position(|state| *state == Some(200));
            if let Some(active) = active.filter(|_| standbys + 1 == states.len()) {
                self.nodes.rotate_left(active);
                if self.all_nodes_vote().await? {
                    return Ok(());
                }
            }
            sleep(Duration::from_millis(20)).await;
        }
        let logs = self.nodes.iter().map(|node| node.failure("a node is not ready").to_string());
        Err(Error::Unexpected(logs.collect::<Vec<_>>().join("\n")))
    }

    async fn all_nodes_vote(&self) -> Result<bool> {
        if self.stanza.is_some() || self.nodes.len() == 1 {
            return Ok(true);
        }
        let path = "/v1/sys/storage/raft/configuration";
        let reply = self.active()?.json("GET", path, &self.token, "").await?;
        let members = reply.pointer("/data/config/servers").and_then(Value::as_array);
        let votes = |member: &&Value| member.get("voter").and_then(Value::as_bool) == Some(true);
        Ok(members.into_iter().flatten().filter(votes).count() == self.nodes.len())
    }

    pub(crate) fn active(&self) -> Result<&ServerProcess> {
        self.nodes.first().ok_or_else(|| Error::Unexpected("the cluster has no node".to_owned()))
    }

    /// Sends a request with a body to the active node.
    pub(crate) async fn write(&self, path: &str, body: &str) -> Result<()> {
        self.active()?.request("POST", path, &self.token, body).await?;
        Ok(())
    }
}
