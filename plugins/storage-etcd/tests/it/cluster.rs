//! Starts etcd clusters, and opens the etcd provider on them.

use std::{
    collections::BTreeMap,
    fs::File,
    net::TcpStream,
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use etcd_client::{Client, ConnectOptions};
use parking_lot::Mutex;
use plugin_api::{Op, Opened, Provider, Result, Settings};
use storage_etcd::EtcdProvider;
use tempfile::TempDir;
use testkit::log;
use tokio::time::sleep;
use tracing_subscriber::filter::LevelFilter;

/// Maximum time until an etcd cluster works after its start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// An etcd cluster on this machine. Dropping it ends its processes and deletes its data.
pub(crate) struct Cluster {
    program: PathBuf,
    folder: TempDir,
    members: Vec<Member>,
    /// Additional command-line options of each etcd member.
    options: Vec<String>,
}

struct Member {
    client_port: u16,
    peer_port: u16,
    process: Mutex<Option<Child>>,
}

impl Member {
    fn new() -> Self {
        Self {
            client_port: conformance::free_port().unwrap(),
            peer_port: conformance::free_port().unwrap(),
            process: Mutex::new(None),
        }
    }
}

/// etcd's gRPC proxy. Dropping it ends its process.
pub(crate) struct GrpcProxy {
    /// Address of the proxy, as `host:port`.
    pub(crate) host: String,
    _process: tokio::process::Child,
}

/// Returns the context, with a deadline, for one call to the storage or the HA lock.
pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(30))
}

/// Opens the etcd storage with these settings.
pub(crate) async fn open(settings: &[(&str, &str)]) -> Result<Opened> {
    let pairs = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    EtcdProvider.open(Settings::new(pairs.collect::<BTreeMap<_, _>>())).await
}

impl Cluster {
    /// Starts an etcd cluster and waits until it has a leader.
    pub(crate) async fn start(members: usize, options: &[&str]) -> Self {
        let cluster = Self::spawn(tempfile::tempdir().unwrap(), members, options);
        cluster.ready(ConnectOptions::new()).await;
        cluster
    }

    /// Starts the processes of an etcd cluster, with files in this folder.
    pub(crate) fn spawn(folder: TempDir, members: usize, options: &[&str]) -> Self {
        Self::spawn_program("etcd".into(), folder, members, options)
    }

    /// Starts the processes of an etcd cluster with another version of etcd.
    pub(crate) fn spawn_program(
        program: PathBuf,
        folder: TempDir,
        members: usize,
        options: &[&str],
    ) -> Self {
        log::record(LevelFilter::INFO);
        let members = (0..members).map(|_| Member::new()).collect();
        let options = options.iter().map(|option| (*option).to_owned()).collect();
        let cluster = Self { program, folder, members, options };
        (0..cluster.members.len()).for_each(|n| cluster.run(n));
        cluster
    }

    /// Starts the process of an etcd member. It continues with the data of an earlier process.
    pub(crate) fn run(&self, n: usize) {
        let member = &self.members[n];
        let peers: Vec<u16> = self.members.iter().map(|member| member.peer_port).collect();
        let data = self.folder.path().join(format!("m{n}"));
        let log = File::create(self.folder.path().join(format!("m{n}.log"))).unwrap();
        let process = Command::new(&self.program)
            .args(testkit::etcd::arguments(&data, &self.address(n), member.peer_port, &peers))
            .args(&self.options)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .expect("etcd is missing; run `tests/run tools`, and put target/tools/bin into PATH");
        *member.process.lock() = Some(process);
    }

    /// Ends the process of an etcd member at once.
    pub(crate) fn kill(&self, n: usize) {
        if let Some(mut process) = self.members[n].process.lock().take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Replaces a single member with an empty cluster that has the same address and another ID.
    pub(crate) async fn replace(&mut self) {
        self.kill(0);
        self.folder = tempfile::tempdir().unwrap();
        self.options.push("--initial-cluster-token=restored".to_owned());
        self.run(0);
        self.ready(ConnectOptions::new()).await;
    }

    /// Adds a voting member to a cluster of one member.
    pub(crate) async fn grow(&mut self) {
        let member = Member::new();
        let peer = format!("http://127.0.0.1:{}", member.peer_port);
        self.client(0).await.member_add([peer], None).await.unwrap();

        self.members.push(member);
        self.options.push("--initial-cluster-state=existing".to_owned());
        self.run(1);
        self.ready(ConnectOptions::new()).await;
    }

    /// Starts etcd's gRPC proxy in front of the member at `host:port`.
    pub(crate) fn start_proxy(&self, member: &str) -> GrpcProxy {
        let host = format!("127.0.0.1:{}", conformance::free_port().unwrap());
        let process = tokio::process::Command::new(&self.program)
            .args(["grpc-proxy", "start", "--endpoints", member])
            .args(["--listen-addr", &host, "--advertise-client-url", &host])
            .current_dir(&self.folder)
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();

        testkit::poll::retry(|| TcpStream::connect(&host).map_err(|error| error.to_string()));
        GrpcProxy { host, _process: process }
    }

    /// Stops the process of an etcd member, which keeps its connections open.
    pub(crate) fn pause(&self, n: usize) {
        let id = self.signal(n, "-STOP");
        // The threads of the process stop one after the other.
        let is_stopped = || {
            std::fs::read_dir(format!("/proc/{id}/task")).unwrap().flatten().all(|thread| {
                let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
                stat.rsplit(')').next().is_none_or(|rest| rest.trim_start().starts_with('T'))
            })
        };
        while !is_stopped() {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    }

    /// Resumes the paused process of an etcd member.
    pub(crate) fn resume(&self, n: usize) {
        self.signal(n, "-CONT");
    }

    /// Sends a signal to the process of an etcd member, and returns its ID.
    fn signal(&self, n: usize, signal: &str) -> String {
        let id = self.members[n].process.lock().as_ref().unwrap().id().to_string();
        assert!(Command::new("kill").args([signal, &id]).status().unwrap().success());
        id
    }

    /// Returns the `host:port` of an etcd member.
    pub(crate) fn host(&self, n: usize) -> String {
        format!("127.0.0.1:{}", self.members[n].client_port)
    }

    /// Returns the URL of an etcd member.
    pub(crate) fn address(&self, n: usize) -> String {
        let scheme =
            if self.options.iter().any(|it| it == "--cert-file") { "https" } else { "http" };
        format!("{scheme}://{}", self.host(n))
    }

    /// Returns the addresses of all etcd members, as a value for the setting `address`.
    pub(crate) fn addresses(&self) -> String {
        let all: Vec<String> = (0..self.members.len()).map(|n| self.address(n)).collect();
        all.join(",")
    }

    /// Opens the etcd storage on all members, with its HA lock.
    pub(crate) async fn open(&self) -> Opened {
        open(&[("address", &self.addresses()), ("ha_enabled", "true")]).await.unwrap()
    }

    /// Connects to an etcd member without the provider.
    pub(crate) async fn client(&self, n: usize) -> Client {
        Client::connect([self.address(n)], None).await.unwrap()
    }

    /// Waits until each etcd member has a leader. Returns the number of the leader.
    pub(crate) async fn ready(&self, options: ConnectOptions) -> usize {
        let start = Instant::now();
        let mut leader = 0;
        for n in 0..self.members.len() {
            if self.members[n].process.lock().is_none() {
                continue;
            }
            let options = options.clone().with_require_leader(true);
            loop {
                let client = Client::connect([self.address(n)], Some(options.clone())).await;
                if let Ok(client) = client
                    && let Ok(status) = client.maintenance_client().status().await
                    && client.kv_client().get("ready", None).await.is_ok()
                {
                    let own = status.header().map(|header| header.member_id());
                    leader = if own == Some(status.leader()) { n } else { leader };
                    break;
                }
                let log = self.folder.path().join(format!("m{n}.log"));
                assert!(
                    start.elapsed() < START_TIMEOUT,
                    "{}",
                    std::fs::read_to_string(log).unwrap()
                );
                sleep(Duration::from_millis(50)).await;
            }
        }
        leader
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        (0..self.members.len()).for_each(|n| self.kill(n));
    }
}
