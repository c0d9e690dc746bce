//! The server processes of a conformance case. They run this program, on the loopback address.

use std::{
    env,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use client::{Client, ClientSettings, InitRequest, Token};
use conformance::{Canaries, Direction, Proxy};
use plugin_api::variables;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::{
    configuration::{Addresses, Member},
    plan::Plan,
};
use crate::{
    error::{Error, Result},
    factory::Factory,
};

/// Number of nodes in a cluster.
pub(super) const NODES: usize = 3;
/// Maximum time until the nodes have an expected state.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(90);
/// Time that a node has to report its state. A paused process does not answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// Time between two checks of the nodes.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Number of last log lines of each node in a failure. The log files are removed.
const LOG_LINES: usize = 8;
/// Number of earlier errors and warnings that a failure also shows.
const EARLIER_PROBLEMS: usize = 4;
/// Parts of the names of variables that a node must not inherit. They would lead it to the Raft
/// data, the seal, the HA lock or the service manager of a real server.
const FOREIGN_VARIABLES: [&str; 4] = ["_RAFT_", "_SEAL_TYPE", "_HA_ENABLED", "NOTIFY_SOCKET"];

/// A running cluster. Dropping it kills the nodes, and removes their folder.
pub(super) struct Nodes {
    all: Vec<Node>,
    /// The unseal key. Nodes with auto-unseal have none.
    key: Option<String>,
    pub(super) lock_ttl: Duration,
    _folder: TempDir,
}

/// A node of the cluster.
pub(super) struct Node {
    number: usize,
    /// Client that does not retry. After the initialization, it has the root token.
    pub(super) client: Client,
    /// Proxy through which the node reaches the service of the tested provider.
    pub(super) proxy: Option<Proxy>,
    addresses: Addresses,
    /// Directory for temporary storage.
    directory: PathBuf,
    config_file: PathBuf,
    log_file: PathBuf,
    process: Option<Child>,
}

fn setup_error(error: impl std::fmt::Display) -> Error {
    Error::new(format!("cannot start the nodes: {error}"))
}

fn initialization_error(error: impl std::fmt::Display) -> Error {
    Error::new(format!("the initialization failed: {error}"))
}

/// Returns the ID of a node in a clustered backend.
pub(super) fn member_id(number: usize) -> String {
    format!("node-{number}")
}

impl Nodes {
    /// Starts the nodes, without waiting until they answer.
    pub(super) async fn start(plan: &Plan, factory: &Factory) -> Result<Self> {
        // The configurations contain the secrets of the providers.
        let mut builder = tempfile::Builder::new();
        builder.prefix("strongroom-plugin-test-").permissions(Permissions::from_mode(0o700));
        // A clustered backend runs on the configured disk, as in the other cases.
        let disk = factory.subject().temporary_directory().and_then(Path::parent);
        let folder = disk.map_or_else(|| builder.tempdir(), |disk| builder.tempdir_in(disk));
        let folder = folder.map_err(setup_error)?;

        let mut all = Vec::new();
        // Only a cluster gets network faults.
        let service = factory.service_address().filter(|_| plan.size > 1);
        for number in 0..plan.size {
            let node = Node::new(number, folder.path(), service.as_deref()).await;
            all.push(node.map_err(setup_error)?);
        }

        for node in &all {
            let peers = all.iter().filter(|peer| peer.number != node.number);
            let member = Member {
                id: member_id(node.number),
                directory: &node.directory,
                peers: peers.map(|peer| &peer.addresses).collect(),
            };
            let config = plan.node(factory, &node.addresses, &member).to_string();
            fs::write(&node.config_file, config).map_err(setup_error)?;
        }

        all.iter_mut().try_for_each(Node::start)?;
        Ok(Self { all, key: None, lock_ttl: plan.lock_ttl, _folder: folder })
    }

    /// Waits until all nodes answer.
    pub(super) async fn until_listening(&mut self) -> Result<()> {
        self.until_each("does not answer", async |node| {
            node.client.seal_status().await.map(|_| true)
        })
        .await
    }

    /// Returns the request that initializes the nodes. Fails if they have found a server's data.
    pub(super) async fn init_request(&mut self) -> Result<InitRequest> {
        let status = self.node(0)?.client.seal_status().await.map_err(initialization_error)?;
        if status.initialized {
            return Err(initialization_error("another server has initialized the storage"));
        }

        Ok(if status.recovery_seal {
            InitRequest {
                recovery_shares: Some(1),
                recovery_threshold: Some(1),
                ..InitRequest::default()
            }
        } else {
            InitRequest::shamir(1, 1)
        })
    }

    /// Initializes the cluster, and keeps its keys. Calls `on_rejection` if the node responds with an
    /// error, but not after a crash or a timeout.
    pub(super) async fn initialize(
        &mut self,
        request: &InitRequest,
        on_rejection: impl FnOnce(),
    ) -> Result<()> {
        let keys = self.node(0)?.client.init(request).await.map_err(|error| {
            if error.status().is_some() {
                on_rejection();
            }
            initialization_error(error.summary())
        })?;

        self.key = keys.keys.first().cloned();
        for node in &mut self.all {
            node.client = node.client.with_token(Token::parse(&keys.root_token));
        }
        Ok(())
    }

    /// Unseals the nodes, and mounts the engine that the clients use.
    pub(super) async fn prepare(&mut self) -> Result<()> {
        self.until_serving().await?;

        let active = self.active().await?;
        let engine = json!({"type": "kv", "options": {"version": "2"}});
        let mounted = self.node(active)?.client.write("sys/mounts/kv", &engine).await;
        mounted.map(drop).map_err(|error| Error::new(format!("cannot mount an engine: {error}")))
    }

    /// Fails if a node bypasses its proxy, because faults of the network would then miss it.
    pub(super) fn ensure_proxied(&self) -> Result<()> {
        let is_unused = |proxy: &Proxy| proxy.received(Direction::Up) == 0;
        match self.all.iter().find(|node| node.proxy.as_ref().is_some_and(is_unused)) {
            None => Ok(()),
            Some(node) => Err(node.error(
                "does not use the address of -address-setting; unset the variable that replaces it",
            )),
        }
    }

    pub(super) fn clients(&self) -> Vec<Client> {
        self.all.iter().map(|node| node.client.clone()).collect()
    }

    pub(super) fn all(&mut self) -> &mut [Node] {
        &mut self.all
    }

    pub(super) fn node(&mut self, number: usize) -> Result<&mut Node> {
        let found = self.all.iter_mut().find(|node| node.number == number);
        found.ok_or_else(|| Error::new(format!("there is no node {number}")))
    }

    /// Kills all nodes, and starts them again.
    pub(super) fn restart_all(&mut self) -> Result<()> {
        self.all.iter_mut().for_each(Node::kill);
        self.all.iter_mut().try_for_each(Node::start)
    }

    /// Waits until a node is active, and returns the number of another one.
    pub(super) async fn standby(&mut self) -> Result<usize> {
        Ok((self.active().await? + 1) % NODES)
    }

    /// Sends requests to the active node. Repeats them after an error, which a failover can cause.
    /// `what` completes the message "cannot …".
    pub(super) async fn request<T>(
        &mut self,
        what: &str,
        send: impl AsyncFn(&Client) -> Result<T, client::Error>,
    ) -> Result<T> {
        let start = Instant::now();
        loop {
            let active = self.active().await?;
            match send(&self.node(active)?.client).await {
                Ok(result) => return Ok(result),
                Err(error) if start.elapsed() > WAIT_MAX => {
                    return Err(Error::new(format!("cannot {what}: {error}")));
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Waits until a node is active, and returns its number.
    pub(super) async fn active(&mut self) -> Result<usize> {
        // No node has the number `NODES`, so none is excluded.
        self.successor(NODES, WAIT_MAX).await?.ok_or_else(|| Error::new("no node becomes active"))
    }

    /// Waits until a node other than `former` is active, and returns its number. Returns `None`
    /// after the time `wait`.
    pub(super) async fn successor(
        &mut self,
        former: usize,
        wait: Duration,
    ) -> Result<Option<usize>> {
        let start = Instant::now();
        while start.elapsed() < wait {
            for node in self.all.iter_mut().filter(|node| node.number != former) {
                node.ensure_running()?;
                let health = timeout(ANSWER_TIME_MAX, node.client.health()).await;
                // Only the active node answers a health check with 200.
                if matches!(health, Ok(Ok(reply)) if reply.status.as_u16() == 200) {
                    return Ok(Some(node.number));
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(None)
    }

    /// Unseals the nodes, and waits until each answers a request.
    pub(super) async fn until_serving(&mut self) -> Result<()> {
        let key = self.key.clone();
        let is_unsealed = async |node: &Node| {
            let status = match &key {
                Some(key) => node.client.unseal(key).await,
                None => node.client.seal_status().await,
            };
            status.map(|status| !status.sealed)
        };
        self.until_each("stays sealed", is_unsealed).await?;
        self.until_each("serves no request", async |node| {
            node.client.read("sys/mounts").await.map(|_| true)
        })
        .await
    }

    /// Waits until a condition holds for each node. `problem` completes the message "node 1 …".
    async fn until_each(
        &mut self,
        problem: &str,
        holds: impl AsyncFn(&Node) -> Result<bool, client::Error>,
    ) -> Result<()> {
        let start = Instant::now();
        for node in &mut self.all {
            loop {
                let cause = match holds(node).await {
                    Ok(true) => break,
                    Ok(false) => String::new(),
                    Err(error) => format!(": {}", error.summary()),
                };
                node.ensure_running()?;
                if start.elapsed() > WAIT_MAX {
                    return Err(node.error(&format!("{problem}{cause}")));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Returns the last lines of each node's log, for a failure.
    pub(super) fn log_tails(&self) -> String {
        self.all.iter().map(Node::log_tail).collect()
    }

    /// Fails if a node's log contains one of the `canaries`, which are the secrets in the settings.
    /// Unlike the log of the suite, these logs also have what a native library prints.
    pub(super) fn ensure_no_leak(&self, canaries: &Canaries) -> Result<()> {
        match self.all.iter().find_map(|node| canaries.found_in(&node.log())) {
            None => Ok(()),
            Some(secret) => Err(Error::new(format!("the log of a node contains {secret}"))),
        }
    }
}

impl Node {
    /// Chooses the files and the addresses of a node. Starts a proxy for the address `service`.
    async fn new(number: usize, folder: &Path, service: Option<&str>) -> io::Result<Self> {
        let proxy = match service {
            Some(service) => Some(Proxy::start(service).await?),
            None => None,
        };
        let address = || conformance::free_port().map(|port| format!("127.0.0.1:{port}"));
        let api = address()?;
        let cluster = address()?;
        let directory = folder.join(number.to_string());
        fs::create_dir(&directory)?;
        fs::create_dir(directory.with_extension("state"))?;

        let client = Client::from_settings(ClientSettings::at(format!("http://{api}")));
        Ok(Self {
            number,
            client: client.map_err(io::Error::other)?.without_retries(),
            addresses: Addresses { api, cluster, proxy: proxy.as_ref().map(Proxy::address) },
            proxy,
            directory,
            config_file: folder.join(format!("{number}.json")),
            log_file: folder.join(format!("{number}.log")),
            process: None,
        })
    }

    /// Starts the process, without waiting until it answers.
    pub(super) fn start(&mut self) -> Result<()> {
        let spawn = || -> io::Result<Child> {
            let log = File::options().create(true).append(true).open(&self.log_file)?;
            let mut command = Command::new(env::current_exe()?);
            command.arg("server").arg("-config").arg(&self.config_file);
            // These variables take precedence over all others that the user may have set.
            command.env("STRONGROOM_API_ADDR", format!("http://{}", self.addresses.api));
            command.env("STRONGROOM_CLUSTER_ADDR", format!("https://{}", self.addresses.cluster));
            // The safety snapshot of a restore must disappear with the node.
            command.env("STATE_DIRECTORY", self.directory.with_extension("state"));
            for (name, _) in variables::all() {
                if FOREIGN_VARIABLES.iter().any(|part| name.contains(part)) {
                    command.env_remove(name);
                }
            }
            command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
        };
        self.process = Some(spawn().map_err(setup_error)?);
        Ok(())
    }

    /// Kills the process, and waits for its end.
    pub(super) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            // The only error is that the process has ended already.
            let _ = process.kill().and_then(|()| process.wait());
        }
    }

    /// Kills the process, and empties its data directory.
    pub(super) fn wipe(&mut self) -> Result<()> {
        self.kill();
        let wiped =
            fs::remove_dir_all(&self.directory).and_then(|()| fs::create_dir(&self.directory));
        wiped.map_err(|error| self.error(&format!("cannot get an empty directory: {error}")))
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        let Some(process) = &self.process else { return Ok(()) };
        let sent = kill_process(Pid::from_child(process), signal);
        sent.map_err(|error| {
            Error::new(format!("cannot send a signal to node {}: {error}", self.number))
        })
    }

    /// Fails if the process has ended by itself.
    fn ensure_running(&mut self) -> Result<()> {
        match self.process.as_mut().map(Child::try_wait) {
            Some(Ok(Some(status))) => Err(self.error(&format!("has ended ({status})"))),
            _ => Ok(()),
        }
    }

    fn error(&self, problem: &str) -> Error {
        Error::new(format!("node {} {problem}", self.number))
    }

    fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log_file).unwrap_or_default()).into_owned()
    }

    /// Returns the last lines of the log, after the last errors and warnings that precede them.
    fn log_tail(&self) -> String {
        let log = self.log();
        let mut earlier: Vec<&str> = log.lines().collect();
        let last = earlier.split_off(earlier.len().saturating_sub(LOG_LINES));

        earlier.retain(|line| line.contains("ERROR") || line.contains("WARN"));
        let problems = earlier.split_off(earlier.len().saturating_sub(EARLIER_PROBLEMS));
        let lines = problems.into_iter().chain(last);
        lines.map(|line| format!("\n  node {}: {line}", self.number)).collect()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
