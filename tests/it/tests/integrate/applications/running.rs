//! Keeps the manual's programs running, as services that read their secret on request.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{ChildStdout, Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
};

use tempfile::TempDir;
use testkit::{emulation::python, poll};

use super::build;
use crate::{
    integrate::{block, step},
    page::{self, Page},
    support::{KillOnDrop, TestServer, isolated},
};

/// The password that the manual stores for the programs.
pub(super) const SECRET: &str = "s3cret";
/// The statement with which the Python program prints the secret.
const PYTHON_READ: &str = "print(read_password())";
/// The statement with which the Go program prints the secret.
const GO_READ: &str = "fmt.Println(must(readPassword(client, credentials)))";

/// A directory with the role's credentials and the programs. Each program repeats its last
/// statement for each line of its input.
pub(super) struct Deployment(TempDir);

/// The three running programs. Dropping them ends their processes.
pub(super) struct Applications(Vec<Application>);

/// A running program that prints the secret for each line of its input.
pub(super) struct Application {
    name: &'static str,
    process: KillOnDrop,
    /// The lines that the program prints.
    output: Receiver<String>,
}

impl Deployment {
    /// Creates the secret and the role as the manual says, and builds the programs. The server
    /// must have a KV engine at `secret/`.
    pub(super) fn create(server: &TestServer, root_token: &str) -> Self {
        let python_loop = format!("for _ in open(0): {PYTHON_READ}");
        let go_loop = format!("for line := \"\"; must(fmt.Scanln(&line)) == 1; {{ {GO_READ} }}");
        let page = Page::read("docs/integrate/applications.md")
            .replace(PYTHON_READ, &python_loop)
            .replace(GO_READ, &go_loop);

        let mut steps = vec![step(&format!("printf %s {root_token} > .vault-token"), "")];
        let certificate = server.folder().join("cert.pem");
        if certificate.exists() {
            steps.push(step(&format!("export VAULT_CACERT={}", certificate.display()), ""));
        }
        steps.extend(page.steps("Give the application access"));
        let folder = page::run(&steps, server);

        let path = |name: &str| folder.path().join(name);
        fs::write(path("app.sh"), block(&page, "Read a secret with curl", "bash")).unwrap();
        fs::write(path("app.py"), block(&page, "Python client (hvac)", "python")).unwrap();
        build(&block(&page, "Go client (Vault SDK)", "go"), &path("app"));
        Self(folder)
    }

    /// Returns the path of a file in the directory.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the command that runs a program in the directory, for the server at `url`.
    pub(super) fn command(&self, program: &Path, url: &str, ca_file: Option<&Path>) -> Command {
        let mut command = isolated(program);
        command.current_dir(&self.0).env("VAULT_ADDR", url);
        if let Some(ca_file) = ca_file {
            command.env("VAULT_CACERT", ca_file);
        }
        command
    }

    /// Starts the programs for the server at `url`, and waits until each has read the secret.
    pub(super) fn start(&self, url: &str, ca_file: Option<&Path>) -> Applications {
        let start = |name: &'static str, program: &Path, arguments: &[&str]| {
            let mut command = self.command(program, url, ca_file);
            command.args(arguments);
            Application::start(name, command)
        };

        let mut applications = Applications(vec![
            start("curl", Path::new("bash"), &["-ec", "while read -r; do bash app.sh; done"]),
            start("Python", &python(), &["-u", "app.py"]),
            start("Go", &self.path("app"), &[]),
        ]);
        applications.read_secret();
        applications
    }
}

impl Applications {
    /// Makes all programs read the secret at the same time, and checks what they print.
    #[track_caller]
    pub(super) fn read_secret(&mut self) {
        for application in &mut self.0 {
            application.request_secret();
        }

        for application in &self.0 {
            let line = application.next_line();
            assert_eq!(line.as_deref(), Ok(SECRET), "the {} program has failed", application.name);
        }
    }
}

impl Application {
    pub(super) fn start(name: &'static str, mut command: Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let output = read_lines(child.stdout.take().unwrap());
        Self { name, process: KillOnDrop(child), output }
    }

    /// Returns the secret that the program prints. Fails if the program has ended or hangs.
    pub(super) fn read_secret(&mut self) -> Result<String, RecvTimeoutError> {
        self.request_secret();
        self.next_line()
    }

    fn request_secret(&mut self) {
        let input = self.process.0.stdin.as_mut().unwrap();
        input.write_all(b"read\n").unwrap();
    }

    fn next_line(&self) -> Result<String, RecvTimeoutError> {
        self.output.recv_timeout(poll::TIME_MAX)
    }
}

/// Reads a program's output on another thread, so that the wait for a line can have a deadline.
fn read_lines(output: ChildStdout) -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut lines = BufReader::new(output).lines().map_while(Result::ok);
        lines.try_for_each(|line| sender.send(line))
    });
    receiver
}
