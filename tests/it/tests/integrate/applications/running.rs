//! Keeps the manual's programs running, as services that read their secret on request.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{ChildStdout, Stdio},
};

use tempfile::TempDir;
use testkit::emulation::python;

use super::build;
use crate::{
    integrate::{block, step},
    page::{self, Page},
    support::{KillOnDrop, TestServer, isolated},
};

/// The statement with which the Python program prints the secret.
const PYTHON_READ: &str = "print(read_password())";
/// The statement with which the Go program prints the secret.
const GO_READ: &str = "fmt.Println(must(readPassword(client, credentials)))";

/// A directory with the role's credentials and the programs. Each program repeats its last
/// statement for each line of its input.
pub(super) struct Deployment(TempDir);

/// The three running programs. Dropping them ends their processes.
pub(super) struct Applications(Vec<Application>);

struct Application {
    name: &'static str,
    process: KillOnDrop,
    output: BufReader<ChildStdout>,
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

    /// Starts the programs for the server at `url`, and waits until each has read the secret.
    pub(super) fn start(&self, url: &str, ca_file: Option<&Path>) -> Applications {
        let start = |name: &'static str, program: &Path, arguments: &[&str]| {
            let mut command = isolated(program);
            command.args(arguments).current_dir(&self.0).env("VAULT_ADDR", url);
            if let Some(ca_file) = ca_file {
                command.env("VAULT_CACERT", ca_file);
            }

            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            let output = BufReader::new(child.stdout.take().unwrap());
            Application { name, process: KillOnDrop(child), output }
        };

        let mut applications = Applications(vec![
            start("curl", Path::new("bash"), &["-ec", "while read -r; do bash app.sh; done"]),
            start("Python", &python(), &["-u", "app.py"]),
            start("Go", &self.0.path().join("app"), &[]),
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
            let input = application.process.0.stdin.as_mut().unwrap();
            input.write_all(b"read\n").unwrap();
        }

        for application in &mut self.0 {
            let mut line = String::new();
            application.output.read_line(&mut line).unwrap();
            assert_eq!(line, "s3cret\n", "the {} program has failed", application.name);
        }
    }
}
