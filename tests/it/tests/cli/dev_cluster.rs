//! Tests of `server -dev-nodes`. They run the commands that it prints.

use std::{
    fs::{self, File},
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::{Command, Stdio},
};

use serde_json::Value;
use testkit::poll::block_until;

use super::{Terminal, fails, ok};
use crate::support::{KillOnDrop, binary, own_host};

/// Ports of three nodes, relative to the first one.
const OFFSETS: [u16; 6] = [0, 1, 10, 11, 20, 21];
/// Folder for temporary files. Its name needs quotes in a shell.
const TEMPORARY: &str = "temporary files";

/// A running `server -dev-nodes=3`, and a terminal with the address that it has printed.
struct Cluster {
    supervisor: KillOnDrop,
    terminal: Terminal,
    host: String,
}

impl Cluster {
    fn start(host: &str, flags: &[&str]) -> Self {
        let terminal = Terminal::new("", "");
        let home = terminal.home.path();
        fs::create_dir(home.join(TEMPORARY)).unwrap();
        let output = File::create(home.join("output")).unwrap();
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", home).env("TMPDIR", home.join(TEMPORARY));
        // The variables of a real server must not reach the nodes.
        command.env("VAULT_RAFT_PATH", home.join("real")).env("VAULT_RAFT_NODE_ID", "real");
        // Nothing listens at this proxy.
        command.env("ALL_PROXY", format!("http://{host}:8199"));
        command.args(["server", "-dev", "-dev-nodes=3"]).args(flags);
        command.arg(format!("-dev-listen-address={host}:8200"));
        command.stdout(output.try_clone().unwrap()).stderr(output);
        let supervisor = KillOnDrop(command.spawn().unwrap());
        let mut cluster = Self { supervisor, terminal, host: host.to_owned() };
        block_until("the cluster is ready", || {
            assert_eq!(cluster.supervisor.0.try_wait().unwrap(), None);
            cluster.output().contains("Never use")
        });
        cluster.terminal.url = cluster.exported("VAULT_ADDR");
        cluster.terminal.token = cluster.after("Root Token: ");
        cluster
    }

    fn output(&self) -> String {
        fs::read_to_string(self.terminal.home.path().join("output")).unwrap()
    }

    /// Returns the rest of the printed line that contains this text.
    fn after(&self, text: &str) -> String {
        self.output().split_once(text).unwrap().1.lines().next().unwrap().to_owned()
    }

    fn exported(&self, variable: &str) -> String {
        self.after(&format!("export {variable}=")).trim_matches('\'').to_owned()
    }

    /// Returns a shell that runs the printed command with this text.
    fn printed(&self, text: &str) -> Command {
        let output = self.output();
        let mut commands = output.lines().filter_map(|line| line.strip_prefix("    $ "));
        let line = commands.find(|line| line.contains(text)).unwrap();
        let prefix = if line.starts_with("kill") { "" } else { "exec " };
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{prefix}{line}")]).stderr(Stdio::null());
        shell
    }

    fn temporary_files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.terminal.home.path().join(TEMPORARY)).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    fn open_ports(&self) -> usize {
        let is_open = |offset: &&u16| TcpStream::connect((&*self.host, 8200 + **offset)).is_ok();
        OFFSETS.iter().filter(is_open).count()
    }

    /// Waits until a command succeeds, and returns its output.
    fn eventually(&self, line: &str) -> String {
        let mut text = Vec::new();
        block_until(line, || {
            let output = self.terminal.run(line, "");
            text = output.stdout;
            output.status.success()
        });
        String::from_utf8(text).unwrap()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the output of the cluster:\n{}", self.output());
        }
    }
}

#[test]
fn another_node_takes_over_and_the_stopped_one_returns() {
    let mut cluster = Cluster::start(&own_host(0), &["-dev-root-token-id=root"]);
    assert_eq!(cluster.terminal.token, "root");
    let peers = cluster.terminal.output("operator raft list-peers -format=json");
    let peers: Value = serde_json::from_str(&peers).unwrap();
    let servers = peers["data"]["config"]["servers"].as_array().unwrap();
    assert_eq!(servers.iter().filter(|server| server["voter"] == true).count(), 3, "{peers}");
    assert_eq!(cluster.open_ports(), OFFSETS.len());
    let [folder] = &cluster.temporary_files()[..] else { panic!("expected one folder") };
    assert_eq!(fs::metadata(folder).unwrap().permissions().mode() & 0o777, 0o700);
    // This command uses the stored token.
    cluster.terminal.output("STRONGROOM_TOKEN= kv put secret/a k=before");
    check_web_ui(&cluster);

    let leader = servers.iter().find(|server| server["leader"] == true).unwrap();
    let name = leader["node_id"].as_str().unwrap();
    let url = cluster.after(&format!("{name}  ")).split(' ').next().unwrap().to_owned();
    assert!(cluster.printed("kill").status().unwrap().success());
    block_until("the takeover is printed", || {
        let output = cluster.output();
        output.contains(&format!("{name} is down\n")) && output.contains(" is active\n")
    });
    assert_eq!(cluster.eventually("kv get -field=k secret/a"), "before");
    cluster.eventually("kv put secret/a k=after");

    block_until("the node has ended", || !folder.join(name).join("pid").exists());
    block_until("its ports are closed", || cluster.open_ports() == OFFSETS.len() - 2);
    let mut restarted = KillOnDrop(cluster.printed("-dev-node-dir").spawn().unwrap());
    assert_eq!(cluster.eventually(&format!("kv get -address={url} -field=k secret/a")), "after");

    let id = cluster.supervisor.0.id().to_string();
    assert!(Command::new("kill").args(["-INT", &id]).status().unwrap().success());
    for process in [&mut cluster.supervisor.0, &mut restarted.0] {
        block_until("the process has ended", || process.try_wait().unwrap().is_some());
        assert!(process.wait().unwrap().success());
    }
    assert_eq!(cluster.open_ports(), 0);
    assert_eq!(cluster.temporary_files(), [] as [PathBuf; 0]);
    assert!(!cluster.terminal.home.path().join("real").exists());
}

#[test]
fn nodes_with_tls_end_when_their_supervisor_is_killed() {
    let flags = ["-dev-tls", "-dev-kv-v1", "-dev-no-store-token"];
    let mut cluster = Cluster::start(&own_host(1), &flags);
    assert!(cluster.terminal.url.starts_with("https://"));
    cluster.terminal.write("ca.pem", fs::read(cluster.exported("VAULT_CACERT")).unwrap());
    cluster.terminal.check(&[
        ok("write -ca-cert=ca.pem secret/a k=v", &["Success"]),
        ok("read -ca-cert=ca.pem -field=k secret/a", &["v"]),
    ]);
    let anonymous = cluster.terminal.run("STRONGROOM_TOKEN= read -ca-cert=ca.pem secret/a", "");
    assert!(!anonymous.status.success());

    cluster.supervisor.0.kill().unwrap();
    block_until("the nodes have ended", || cluster.open_ports() == 0);
    block_until("the folder is removed", || cluster.temporary_files().is_empty());
}

/// Checks that the printed address of the web UI works, and that CORS does not refuse the UI's
/// requests. The address is that of a standby, which forwards them.
fn check_web_ui(cluster: &Cluster) {
    let curl = |arguments: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*"]).args(arguments);
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };
    assert!(curl(&[&cluster.after("Web UI: ")]).contains("app.js"));
    cluster.eventually("write sys/config/cors allowed_origins=https://app.example");
    let url = &cluster.terminal.url;
    for (origin, text) in
        [(&**url, "token is empty"), ("http://other.example", "origin not allowed")]
    {
        let (origin, path) = (format!("Origin: {origin}"), format!("{url}/v1/sys/wrapping/lookup"));
        block_until(text, || curl(&["--header", &origin, "--data", "{}", &path]).contains(text));
    }
}

#[test]
fn a_closed_terminal_ends_the_cluster() {
    let mut cluster = Cluster::start(&own_host(3), &[]);
    let id = cluster.supervisor.0.id().to_string();
    assert!(Command::new("kill").args(["-HUP", &id]).status().unwrap().success());
    block_until("the supervisor has ended", || cluster.supervisor.0.try_wait().unwrap().is_some());
    assert_eq!(cluster.open_ports(), 0);
    assert_eq!(cluster.temporary_files(), [] as [PathBuf; 0]);
}

#[test]
fn a_cluster_that_cannot_start_says_why() {
    let terminal = Terminal::new("", "");
    terminal.check(&[
        fails(1, "server -dev -dev-nodes=2", &["-dev-nodes: must be from 3 to 9"]),
        fails(1, "server -dev-nodes=10", &["-dev-nodes: must be from 3 to 9"]),
        fails(1, "server -dev-nodes=-3", &["-dev-nodes: must be from 3 to 9"]),
        fails(1, "server -dev-nodes=three", &["-dev-nodes: must be a whole number"]),
        fails(1, "server -dev-nodes=3 -config=c.hcl", &["cannot be used with -config"]),
        fails(1, "server -dev-nodes=3 -log-level=zz", &["-log-level: must be trace"]),
        fails(1, "server -dev-nodes=3 -dev-listen-address=0.0.0.0:8200", &["a loopback address"]),
        fails(1, "server -dev-nodes=3 -dev-listen-address=127.0.0.1:0", &["a fixed port"]),
        fails(1, "server -dev-nodes=3 -dev-listen-address=localhost:65515", &["at most 65514"]),
        fails(1, "server -dev-node-dir={home}/node-1", &["not a node of a running development"]),
        fails(1, "server -dev-node-dir=a -dev-nodes=3", &["cannot be used with -dev-nodes"]),
        fails(1, "server -dev-node-dir=a -config=c.hcl", &["cannot be used with -config"]),
        ok("server -h", &["strongroom server -dev -dev-nodes=3", "-dev-node-dir"]),
    ]);
    let host = own_host(2);
    let _occupied = TcpListener::bind((&*host, 8221)).unwrap();
    let output = terminal.run(&format!("server -dev-nodes=3 -dev-listen-address={host}:8200"), "");
    assert_eq!(output.status.code(), Some(1));
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains(&format!("another process uses {host}:8221")), "{error}");
}
