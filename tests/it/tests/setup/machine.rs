//! A folder and a port on which the tests run the wizard, and a cluster that it has founded.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::SystemTime,
};

use serde_json::Value;
use tempfile::TempDir;
pub(super) use testkit::poll::eventually;

use crate::support::{Variables, binary, free_address};

/// The place of a node. Its server is killed on drop.
pub(crate) struct Machine {
    home: TempDir,
    /// The folder for `-dir`, which does not exist at first.
    pub(crate) dir: PathBuf,
    pub(crate) address: String,
    pub(crate) variables: Variables,
    /// The program that runs the wizard.
    pub(crate) program: PathBuf,
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Machine {
    pub(crate) fn new() -> Self {
        let home = TempDir::new().unwrap();
        let (dir, address) = (home.path().join("node"), free_address());
        Self { home, dir, address, variables: Vec::new(), program: binary() }
    }

    /// Returns the working directory of all commands.
    pub(crate) fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns a command without the variables of the user.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("HOME", self.home()).env("PATH", std::env::var_os("PATH").unwrap());
        command.envs(self.variables.iter().cloned()).current_dir(self.home()).stdin(Stdio::null());
        command
    }

    /// Returns the wizard with the folder and the address, without questions.
    pub(crate) fn wizard(&self, flags: &[&str]) -> Command {
        let mut command = self.command(&self.program);
        command.args(["operator", "setup", "-yes", "-format=json"]);
        command.arg(format!("-address={}", self.address));
        command.arg(format!("-dir={}", self.dir.display())).args(flags);
        command
    }

    /// Runs the wizard, which must succeed and print nothing but JSON. It returns only when the
    /// server has closed the wizard's output, too.
    pub(crate) fn json(&self, flags: &[&str]) -> Value {
        let output = self.wizard(flags).output().unwrap();
        assert!(output.status.success(), "{}\n{}", text(&output.stderr), self.log());
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Runs the wizard, which must fail with this text in its last line.
    pub(super) fn refuses(&self, flags: &[&str], expected: &str) {
        expect_error(&self.wizard(flags).output().unwrap(), expected);
    }

    /// Runs the wizard, which must fail without creating its folder.
    pub(super) fn leaves_nothing(&self, flags: &[&str], expected: &str) {
        self.refuses(flags, expected);
        assert!(!self.dir.exists(), "{flags:?}: {:?}", self.files().keys());
    }

    pub(super) fn pid(&self) -> String {
        fs::read_to_string(self.dir.join("strongroom.pid")).unwrap()
    }

    pub(crate) fn log(&self) -> String {
        text(&fs::read(self.dir.join("strongroom.log")).unwrap_or_default())
    }

    /// Returns the content and the time of each file, except the data and the logs.
    pub(super) fn files(&self) -> BTreeMap<PathBuf, (String, SystemTime)> {
        let folders = [self.dir.clone(), self.dir.join("setup"), self.dir.join("peer")];
        let entries = folders.into_iter().flat_map(fs::read_dir).flatten().flatten();
        let paths = entries.map(|entry| entry.path());
        let paths =
            paths.filter(|path| path.is_file() && path.extension().is_none_or(|it| it != "log"));
        let describe = |path: PathBuf| {
            let time = fs::metadata(&path).unwrap().modified().unwrap();
            (path.clone(), (text(&fs::read(&path).unwrap()), time))
        };
        paths.map(describe).collect()
    }

    /// Kills the server, if it runs, and waits for its end.
    pub(crate) fn kill_server(&self) {
        kill_wizard_server(&self.dir);
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill_server();
    }
}

/// Kills the server that the wizard has started in `dir`, even if it has no PID file yet.
pub(crate) fn kill_wizard_server(dir: &Path) {
    let Ok(lock) = File::open(dir.join("setup/server.lock")) else { return };
    eventually("the end of the server", || {
        if lock.try_lock().is_ok() {
            return Some(());
        }
        let read = |name| fs::read_to_string(dir.join(name)).ok().filter(|it| !it.is_empty());
        let pid = read("setup/server.lock").or_else(|| read("strongroom.pid"))?;
        Command::new("kill").args(["-KILL", &pid]).stderr(Stdio::null()).status().unwrap();
        None
    });
}

/// Checks that a command has failed with this text in its last line, and has printed no result.
pub(super) fn expect_error(output: &Output, expected: &str) {
    let errors = text(&output.stderr);
    assert!(matches!(output.status.code(), Some(1 | 2)), "{}: {errors}", output.status);
    assert!(errors.lines().last().unwrap_or_default().contains(expected), "{expected}: {errors}");
    assert_eq!(text(&output.stdout), "");
}

/// A first node, and what the wizard has printed for it.
pub(super) struct Cluster {
    pub(super) first: Machine,
    pub(super) keys: Value,
}

impl Cluster {
    pub(super) fn found(flags: &[&str]) -> Self {
        Self::found_on(Machine::new(), flags)
    }

    pub(super) fn found_on(first: Machine, flags: &[&str]) -> Self {
        Self { keys: first.json(&[&["-first"], flags].concat()), first }
    }

    /// Runs a command with the root token against a node.
    pub(super) fn attempt(&self, node: &Machine, arguments: &[&str]) -> Output {
        let mut command = node.command(&binary());
        command.env("STRONGROOM_ADDR", format!("https://{}", node.address));
        command.env("STRONGROOM_CACERT", node.dir.join("ca.pem"));
        command.env("STRONGROOM_TOKEN", self.keys["root_token"].as_str().unwrap());
        command.args(arguments).output().unwrap()
    }

    /// Runs a command that must succeed, and returns its output.
    pub(super) fn run(&self, node: &Machine, arguments: &[&str]) -> String {
        let output = self.attempt(node, arguments);
        assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    }

    /// Shortens the time after which a new node gets its vote. A shared storage refuses this.
    pub(super) fn hurry(&self) {
        let flag = "-server-stabilization-time=1s";
        self.attempt(&self.first, &["operator", "raft", "autopilot", "set-config", flag]);
    }

    /// Returns the flag `-join` with a new credential.
    pub(super) fn join_flag(&self) -> String {
        self.hurry();
        let create = ["operator", "peer", "create", "-field=peer_credential"];
        format!("-join={}", self.run(&self.first, &create))
    }

    /// Returns the flag `-unseal-keys-file` with the output of the first node.
    pub(super) fn unseal_flag(&self) -> String {
        let file = self.first.home().join("output.json");
        fs::write(&file, self.keys.to_string()).unwrap();
        format!("-unseal-keys-file={}", file.display())
    }

    pub(super) fn voters(&self) -> usize {
        let peers = self.run(&self.first, &["operator", "raft", "list-peers"]);
        peers.lines().filter(|line| line.trim_end().ends_with("true")).count()
    }

    pub(super) fn write_secret(&self) {
        self.run(&self.first, &["write", "cubbyhole/app", "password=s3cret"]);
    }

    /// Waits until a node returns the secret.
    pub(super) fn expect_secret(&self, node: &Machine) {
        let read = || self.attempt(node, &["read", "-field=password", "cubbyhole/app"]);
        let output = eventually("the secret", || Some(read()).filter(|it| it.status.success()));
        assert_eq!(text(&output.stdout), "s3cret");
    }
}
