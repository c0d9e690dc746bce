//! A machine of the drill: its server, its configuration file, its disk and its commands.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::{LazyLock, OnceLock},
    thread,
    time::Duration,
};

use client::{ApiRequest, Client, ClientSettings, Token};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use super::{neighbor, require, until};
use crate::{
    faults::mount::Disk,
    setup::machine::{Machine, text},
    support::free_address,
};

/// Size of a node's disk. `operator setup` requires 256 MiB of free space.
const DISK_SIZE: &str = "400M";
/// Time after which a client gives up a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap());

/// Sends a request. Returns the status and the body, or 0 and the error of the connection.
pub(super) fn send(client: &Client, request: &ApiRequest) -> (u16, Value) {
    match RUNTIME.block_on(client.send(request)) {
        Ok(reply) => (reply.status.as_u16(), reply.json.unwrap_or_default()),
        Err(error) => (0, error.to_string().into()),
    }
}

/// Sends a request. Returns the body of a successful response.
pub(super) fn call(client: &Client, request: &ApiRequest) -> Result<Value, String> {
    match send(client, request) {
        (200 | 204, body) => Ok(body),
        (status, body) => Err(format!("{}: {status} {body}", client.url(request))),
    }
}

/// Returns the standard output of a command that has succeeded, or else all that it has printed.
pub(super) fn outcome(mut command: Command) -> Result<String, String> {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let arguments: Vec<_> = command.get_args().collect();
    require(status.success(), || {
        format!("{arguments:?}: {status}\n{}{}", text(&stdout), text(&stderr))
    })?;
    Ok(text(&stdout))
}

/// Returns the text of a JSON string.
#[track_caller]
pub(super) fn string(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text")).to_owned()
}

pub(super) struct Node {
    pub(super) machine: Machine,
    /// The file system of the storage, if the user may mount one. The logs lie elsewhere.
    pub(super) disk: Option<Disk>,
    pub(super) id: String,
    logs: PathBuf,
    /// Keeps its connections, because handshakes take most of the time of a check.
    client: OnceLock<Client>,
}

impl Node {
    /// Returns a machine without a server.
    pub(super) fn new(id: String, program: &Path, logs: &Path) -> Self {
        let (machine, disk) = (Machine::new(), Disk::ext4(DISK_SIZE));
        let (logs, client) = (logs.to_owned(), OnceLock::new());
        let mut node = Self { machine, disk, id, logs, client };
        node.install(program);
        if let Some(disk) = &node.disk {
            fs::create_dir(disk.path().join("data")).unwrap();
            fs::create_dir(&node.machine.dir).unwrap();
            symlink(disk.path().join("data"), node.data()).unwrap();
        }
        node
    }

    /// Replaces the program, for commands and for the next start of the server.
    pub(super) fn install(&mut self, program: &Path) {
        self.machine.program = program.canonicalize().unwrap();
    }

    /// Returns the folder of the storage.
    pub(super) fn data(&self) -> PathBuf {
        self.machine.dir.join("data")
    }

    /// Deletes the content of the storage's folder, except for a neighbor.
    pub(super) fn erase(&self) {
        let Ok(entries) = fs::read_dir(self.data()) else { return };
        let paths = entries.map(|entry| entry.unwrap().path());
        for path in paths.filter(|path| !path.ends_with(neighbor::FOLDER)) {
            let removed =
                if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            removed.unwrap();
        }
    }

    /// Writes a file into the working directory of the commands, and returns its path.
    pub(super) fn file(&self, name: &str, content: &str) -> String {
        let path = self.machine.home().join(name);
        fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    pub(super) fn config(&self) -> PathBuf {
        self.machine.dir.join("strongroom.hcl")
    }

    pub(super) fn edit_config(&self, edit: impl FnOnce(String) -> String) {
        fs::write(self.config(), edit(fs::read_to_string(self.config()).unwrap())).unwrap();
    }

    /// Replaces all stanzas of a kind, such as `seal`. Returns the previous ones.
    pub(super) fn replace_stanzas(&self, kind: &str, stanzas: &str) -> String {
        let mut previous = String::new();
        self.edit_config(|mut text| {
            while let Some(start) = text.find(&format!("\n{kind} \"")) {
                let length = text[start..].find("\n}").unwrap() + "\n}".len();
                previous.extend(text.drain(start..start + length));
            }
            format!("{text}\n{stanzas}\n")
        });
        previous
    }

    /// Returns the setting `cluster_addr`.
    pub(super) fn cluster_addr(&self) -> String {
        let text = fs::read_to_string(self.config()).unwrap();
        let line = text.lines().find(|line| line.starts_with("cluster_addr")).unwrap();
        line.split('"').nth(1).unwrap().to_owned()
    }

    pub(super) fn settings(&self) -> ClientSettings {
        ClientSettings {
            ca_cert: Some(self.machine.dir.join("ca.pem")),
            max_retries: 0,
            timeout: REQUEST_TIMEOUT,
            ..ClientSettings::at(format!("https://{}", self.machine.address))
        }
    }

    pub(super) fn client(&self, token: &str) -> Client {
        let client = self.client.get_or_init(|| Client::from_settings(self.settings()).unwrap());
        client.with_token(Token::parse(token))
    }

    /// Gives the stopped server other ports for clients and for the cluster.
    pub(super) fn change_ports(&mut self) {
        let (address, cluster) = (free_address(), self.cluster_addr().replace("https://", ""));
        self.edit_config(|text| {
            text.replace(&self.machine.address, &address).replace(&cluster, &free_address())
        });
        (self.machine.address, self.client) = (address, OnceLock::new());
    }

    /// Reads a path that needs no token.
    pub(super) fn get(&self, path: &str) -> (u16, Value) {
        send(&self.client(""), &ApiRequest::get(path))
    }

    /// Returns the report that a load balancer gets.
    pub(super) fn health(&self) -> (u16, Value) {
        send(&self.client(""), &ApiRequest::get("sys/health").query("standbyok", "true"))
    }

    /// Returns a command of the program that addresses this node.
    pub(super) fn command(&self, token: &str, arguments: &[&str]) -> Command {
        let mut command = self.machine.command(&self.machine.program);
        command.env("STRONGROOM_ADDR", format!("https://{}", self.machine.address));
        command.env("STRONGROOM_CACERT", self.machine.dir.join("ca.pem"));
        // A wrong clock is only for the server.
        command.env_remove("LD_PRELOAD").env("STRONGROOM_TOKEN", token).args(arguments);
        command
    }

    fn lock_file(&self) -> PathBuf {
        self.machine.dir.join("setup/server.lock")
    }

    pub(super) fn is_running(&self) -> bool {
        File::open(self.lock_file()).unwrap().try_lock().is_err()
    }

    /// Starts the server with further flags. Like `operator setup`, it gives the process a locked
    /// file with its ID, so that this command still recognizes the server.
    pub(super) fn launch(&self, flags: &[&str]) {
        let open = |path| File::options().read(true).append(true).open(path).unwrap();
        let (mut lock, log) =
            (open(self.lock_file()), open(self.machine.dir.join("strongroom.log")));
        lock.try_lock().unwrap();
        lock.set_len(0).unwrap();
        let mut command = self.machine.command(&self.machine.program);
        command.arg("server").arg(format!("-config={}", self.config().display())).args(flags);
        command.stdin(lock.try_clone().unwrap()).stdout(log.try_clone().unwrap()).stderr(log);
        let mut child = command.spawn().unwrap();
        write!(lock, "{}", child.id()).unwrap();
        thread::spawn(move || child.wait());
    }

    /// Enters the key, if the server needs it. Returns an error while the server is sealed.
    pub(super) fn try_unseal(&self, key: &str) -> Result<(), String> {
        assert!(self.is_running(), "{} has ended: {}", self.id, self.last_message());
        let (_, status) = self.get("sys/seal-status");
        if status["sealed"] == true && status["migration"] == true {
            outcome(self.command("", &["operator", "unseal", "-migrate", key]))?;
        } else if status["sealed"] == true && status["type"] == "shamir" {
            outcome(self.command("", &["operator", "unseal", key]))?;
        }
        require(status["sealed"] == false, || format!("{} is not unsealed: {status}", self.id))
    }

    pub(super) fn last_message(&self) -> String {
        self.machine.log().lines().last().unwrap_or_default().to_owned()
    }

    pub(super) fn signal(&self, name: &str) {
        assert!(self.is_running(), "{} has ended: {}", self.id, self.last_message());
        let pid = fs::read_to_string(self.lock_file()).unwrap();
        assert!(Command::new("kill").args([&format!("-{name}"), &pid]).status().unwrap().success());
    }

    /// Waits for the end of the server.
    pub(super) fn ended(&self) {
        until(|| require(!self.is_running(), || format!("{} does not end", self.id)));
    }

    /// Sends a signal, and waits for the end of the server.
    pub(super) fn end(&self, signal: &str) {
        self.signal(signal);
        self.ended();
    }

    /// Sends SIGHUP, and waits until the server has handled it.
    pub(super) fn reload(&self) {
        let count = || self.machine.log().matches("configuration reload finished").count();
        let before = count();
        self.signal("HUP");
        until(|| require(count() > before, || format!("{} does not reload", self.id)));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let log = self.machine.log();
        let _ = fs::write(self.logs.join(format!("{}.log", self.id)), &log);
        let _ = fs::copy(self.config(), self.logs.join(format!("{}.hcl", self.id)));
        // The node turns a panic of its database into the error for a damaged file.
        let is_damage =
            |line: &str| line.contains("/redb-") && log.contains("state.redb is damaged");
        let has_panicked = log.lines().any(|line| line.contains("panicked at") && !is_damage(line));
        assert!(thread::panicking() || !has_panicked, "{} has panicked", self.id);
    }
}
