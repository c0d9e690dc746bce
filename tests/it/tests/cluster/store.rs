//! Starts, crashes and restarts the store of a cluster, such as an etcd or a PostgreSQL server.

use std::{
    fs::{self, File},
    path::Path,
    process::{Child, Command, Stdio},
};

use conformance::free_port;
use tempfile::TempDir;
use testkit::{
    consul, etcd,
    mysql::{self, Flavor},
    poll, postgresql,
};

/// The external storage backends on which clusters are tested.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum StoreKind {
    Etcd,
    Postgresql,
    /// MariaDB, for the storage `mysql`.
    Mysql,
    Consul,
}

/// A running store, or a member of an etcd cluster, with its data in a temporary folder. Dropping
/// it ends its process.
pub(crate) struct Store {
    kind: StoreKind,
    folder: TempDir,
    port: u16,
    /// Ports of all members of the store. A PostgreSQL server is the only one.
    members: Vec<Ports>,
    process: Child,
}

/// TCP ports of an etcd member or a PostgreSQL server.
#[derive(Clone, Copy)]
struct Ports {
    client: u16,
    /// Port for etcd's peer traffic. etcd needs this port even without peers.
    peer: u16,
    /// Port for Consul's gossip.
    gossip: u16,
}

impl Store {
    /// Creates an empty storage server and starts it. Returns when it accepts connections.
    pub(crate) async fn start(kind: StoreKind) -> Self {
        Self::start_members(kind, 1).await.remove(0)
    }

    /// Creates an empty etcd or PostgreSQL service and starts its members. Returns when all of them
    /// accept connections. Only etcd can have more than one member.
    pub(crate) async fn start_members(kind: StoreKind, count: usize) -> Vec<Self> {
        let port = || free_port().unwrap();
        let ports = |_| Ports { client: port(), peer: port(), gossip: port() };
        let members: Vec<Ports> = (0..count).map(ports).collect();
        let start = |own: &Ports| {
            let folder = TempDir::new().unwrap();
            if kind == StoreKind::Postgresql {
                let options = ["--username=postgres", "--auth=trust", "--no-sync"];
                postgresql::create(folder.path(), &options).unwrap();
            }
            if kind == StoreKind::Mysql {
                mysql::create(Flavor::Mariadb, folder.path()).unwrap();
            }
            let process = launch(kind, folder.path(), own.client, &members);
            Self { kind, folder, port: own.client, members: members.clone(), process }
        };
        let stores: Vec<Self> = members.iter().map(start).collect();
        for store in &stores {
            store.ready().await;
        }
        stores
    }

    /// Returns the address at which clients reach this server, as `127.0.0.1:PORT`.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the folder with the data of this server.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns a stanza for the configuration of a server: `storage` or `ha_storage`.
    pub(crate) fn stanza(&self, name: &str) -> String {
        let port = self.port;
        let (label, address) = match self.kind {
            StoreKind::Etcd => {
                let url = |member: &Ports| format!("http://127.0.0.1:{}", member.client);
                let urls: Vec<String> = self.members.iter().map(url).collect();
                ("etcd", format!("address = \"{}\"", urls.join(",")))
            }
            StoreKind::Consul => ("consul", format!("address = \"127.0.0.1:{port}\"")),
            StoreKind::Mysql => {
                let login =
                    format!("username = {:?}\n password = {:?}", mysql::USER, mysql::PASSWORD);
                let plain = "plaintext_connection_allowed = true";
                ("mysql", format!("address = \"127.0.0.1:{port}\"\n {login}\n {plain}"))
            }
            StoreKind::Postgresql => {
                let url = format!("postgres://postgres@127.0.0.1:{port}/postgres");
                ("postgresql", format!("connection_url = \"{url}\""))
            }
        };
        format!("{name} \"{label}\" {{\n {address}\n ha_enabled = true\n}}\n")
    }

    /// Ends the storage server at once, like a crash.
    pub(crate) fn crash(&mut self) {
        // SIGKILL would leave some processes of PostgreSQL running. SIGQUIT ends all of them
        // without a checkpoint.
        let signal = if self.kind == StoreKind::Postgresql { "-QUIT" } else { "-KILL" };
        let id = self.process.id().to_string();
        // The process may have ended already.
        let _ = Command::new("kill").args([signal, &id]).stderr(Stdio::null()).status();
        self.process.wait().unwrap();
    }

    /// Starts the storage server again after a crash, with the same data.
    pub(crate) async fn start_again(&mut self) {
        self.process = launch(self.kind, self.folder.path(), self.port, &self.members);
        self.ready().await;
    }

    /// Replaces a single etcd with an empty one. Its new peer port gives it another cluster ID.
    pub(crate) async fn replace_etcd(&mut self) {
        self.crash();
        self.folder = TempDir::new().unwrap();
        self.members[0].peer = free_port().unwrap();
        self.start_again().await;
    }

    /// Waits until the storage server accepts connections.
    async fn ready(&self) {
        let log = || fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
        poll::until_or(
            || format!("{:?} does not start\n{}", self.kind, log()),
            async || self.is_ready(),
        )
        .await;
    }

    fn is_ready(&self) -> bool {
        match self.kind {
            StoreKind::Etcd => etcd::is_healthy(self.port).unwrap_or(false),
            StoreKind::Postgresql => postgresql::is_ready(self.port).unwrap(),
            StoreKind::Mysql => mysql::is_ready(self.port),
            StoreKind::Consul => consul::is_ready(self.port),
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.crash();
    }
}

fn launch(kind: StoreKind, folder: &Path, port: u16, members: &[Ports]) -> Child {
    let log = File::options().create(true).append(true).open(folder.join("log")).unwrap();
    let mut command = match kind {
        StoreKind::Etcd => etcd(folder, port, members),
        StoreKind::Consul => consul::server(folder, [port, members[0].peer, members[0].gossip]),
        StoreKind::Postgresql => postgresql::server(folder, port).unwrap(),
        StoreKind::Mysql => mysql::server(Flavor::Mariadb, folder, port).unwrap(),
    };
    command.stdout(log.try_clone().unwrap()).stderr(log);
    command.spawn().unwrap_or_else(|error| panic!("cannot start {kind:?}: {error}"))
}

fn etcd(folder: &Path, port: u16, members: &[Ports]) -> Command {
    let peers: Vec<u16> = members.iter().map(|member| member.peer).collect();
    let own = members.iter().find(|member| member.client == port).unwrap();
    // The process ends with the thread that has started it, so that a killed test leaves none.
    let mut command = Command::new("setpriv");
    let url = format!("http://127.0.0.1:{port}");
    command.args(["--pdeathsig=KILL", "etcd"]);
    command.args(etcd::arguments(&folder.join("data"), &url, own.peer, &peers));
    command
}
