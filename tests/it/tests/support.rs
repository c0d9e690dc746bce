//! Test servers: the real binary on a free port, with a temporary folder.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
};

use client::{Client, ClientSettings, InitRequest, InitResult};
use serde_json::{Value, json};
use tempfile::TempDir;
pub(crate) use testkit::process::{KillOnDrop, isolated};

/// Number of log lines that a failed test prints.
const LOG_LINES: usize = 40;

/// Configuration of a server without persistent data.
pub(crate) const INMEM: &str = "storage \"inmem\" {}\n";
/// Configuration of a test server with the storage `file`.
pub(crate) const FILE: &str = "storage \"file\" { path = \"{folder}/data\" }\n";

/// Configuration of a single Raft node. Its listener needs a `cluster_address`.
pub(crate) const RAFT: &str = "storage \"raft\" { path = \"{folder}/data\" }\n";

/// Names and values of environment variables.
pub(crate) type Variables = Vec<(&'static str, String)>;

/// A running server. On drop, its process and its folder are removed, and the test fails if the
/// server has panicked.
pub(crate) struct TestServer {
    child: Child,
    folder: TempDir,
    address: String,
    config: PathBuf,
    scheme: Scheme,
    /// Program that runs at the next start.
    pub(crate) program: PathBuf,
    /// Environment variables that the server process gets at its next start.
    pub(crate) variables: Variables,
}

/// URL scheme of the test server's listener: HTTP or HTTPS.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Scheme {
    Http,
    /// The test server uses HTTPS, with the certificate in its folder.
    Https,
}

/// Returns the root folder of the repository.
pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Returns the server's binary: `STRONGROOM_BIN`, or else one that is built from the current
/// sources. Cargo does not do that for the tests of another package.
pub(crate) fn binary() -> PathBuf {
    static BUILT: std::sync::LazyLock<PathBuf> = std::sync::LazyLock::new(testkit::build::server);
    let path = std::env::var_os("STRONGROOM_BIN").map_or_else(|| BUILT.clone(), PathBuf::from);
    assert!(path.exists(), "STRONGROOM_BIN names {}, which does not exist", path.display());
    path
}

/// Returns the program of the last release, which `STRONGROOM_OLD_BIN` names.
pub(crate) fn last_release() -> PathBuf {
    let path = std::env::var_os("STRONGROOM_OLD_BIN");
    path.expect("set STRONGROOM_OLD_BIN to the program of the last release").into()
}

// The commits of the older releases that `tests/run release_programs` builds.
pub(crate) const RELEASE_0_2_0: &str = "493be298";
pub(crate) const RELEASE_0_3_0: &str = "809f4b12";
pub(crate) const RELEASE_0_4_0: &str = "47d6f30b";
pub(crate) const RELEASE_0_5_0: &str = "1b0b551c";

/// Returns the program `strongroom-COMMIT` in the directory of `STRONGROOM_OLD_BIN`.
pub(crate) fn release(commit: &str) -> PathBuf {
    last_release().with_file_name(format!("strongroom-{commit}"))
}

impl TestServer {
    /// Starts an unsealed dev server with the root token `root`.
    pub(crate) async fn dev() -> (Self, Client) {
        Self::dev_with(Variables::new()).await
    }

    /// Starts a dev server with these environment variables.
    pub(crate) async fn dev_with(variables: Variables) -> (Self, Client) {
        let address = free_address();
        let folder = TempDir::new().unwrap();
        let config = folder.path().join("none");
        let mut command = Command::new(binary());
        command.args(["server", "-dev", "-dev-root-token-id=root", "-dev-no-store-token"]);
        command.arg(format!("-dev-listen-address={address}"));
        let child = spawn(command, folder.path(), &variables);
        let (scheme, program) = (Scheme::Http, binary());
        let server = Self { child, folder, address, config, scheme, program, variables };
        server.ready().await;
        server.active().await;
        let client = server.client(Some("root"));
        (server, client)
    }

    /// Starts a server with this configuration and an HTTP listener. `{folder}` stands for the
    /// server's folder.
    pub(crate) async fn with_config(text: &str) -> Self {
        Self::with_listener(text, "").await
    }

    /// Starts a server with this configuration and further settings for its HTTP listener.
    pub(crate) async fn with_listener(text: &str, listener: &str) -> Self {
        Self::start(TempDir::new().unwrap(), text, listener, Scheme::Http).await
    }

    /// Starts a server with a limit of open files.
    pub(crate) async fn with_open_files(limit: u32, text: &str) -> Self {
        Self::with_ulimit(&format!("-n {limit}"), text).await
    }

    /// Starts a server with these arguments of the shell's command `ulimit`.
    pub(crate) async fn with_ulimit(limit: &str, text: &str) -> Self {
        let mut server = Self::with_config(text).await;
        assert!(server.stop().success());
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit {limit} && exec \"$0\" \"$@\"")]);
        let serve = serve(&server.config);
        command.arg(serve.get_program()).args(serve.get_args());
        server.replace_process(command);
        server.ready().await;
        server
    }

    /// Starts a server with a TLS listener. The folder contains `cert.pem` and `key.pem`.
    pub(crate) async fn secured(folder: TempDir, text: &str) -> Self {
        Self::start(folder, text, "", Scheme::Https).await
    }

    /// Starts a server with a TLS listener that has further settings in its stanza.
    pub(crate) async fn secured_with_listener(folder: TempDir, text: &str, listener: &str) -> Self {
        Self::start(folder, text, listener, Scheme::Https).await
    }

    /// Starts a server with an HTTP listener at this address. Returns before the server responds.
    pub(crate) fn launch_at(
        address: String,
        text: &str,
        listener: &str,
        variables: Variables,
    ) -> Self {
        Self::launch_program(binary(), address, text, listener, variables)
    }

    /// Works like [`Self::launch_at`] with another program, such as that of an earlier release.
    pub(crate) fn launch_program(
        program: PathBuf,
        address: String,
        text: &str,
        listener: &str,
        variables: Variables,
    ) -> Self {
        let folder = TempDir::new().unwrap();
        Self::create(program, folder, address, text, listener, Scheme::Http, variables)
    }

    /// Starts a server with a TLS listener at this address, without waiting for it. The folder
    /// contains `cert.pem` and `key.pem`.
    pub(crate) fn launch_secured(
        folder: TempDir,
        address: String,
        text: &str,
        listener: &str,
        variables: Variables,
    ) -> Self {
        Self::create(binary(), folder, address, text, listener, Scheme::Https, variables)
    }

    async fn start(folder: TempDir, text: &str, listener: &str, scheme: Scheme) -> Self {
        let address = free_address();
        let server =
            Self::create(binary(), folder, address, text, listener, scheme, Variables::new());
        server.ready().await;
        server
    }

    fn create(
        program: PathBuf,
        folder: TempDir,
        address: String,
        text: &str,
        listener: &str,
        scheme: Scheme,
        variables: Variables,
    ) -> Self {
        let config = folder.path().join("server.hcl");
        let (prefix, tls) = match scheme {
            Scheme::Http => ("http", " tls_disable = true\n"),
            Scheme::Https => (
                "https",
                " tls_cert_file = \"{folder}/cert.pem\"\n tls_key_file = \"{folder}/key.pem\"\n",
            ),
        };
        let text = format!(
            "{text}\nlistener \"tcp\" {{\n address = \"{address}\"\n{tls}{listener}}}\n\
             api_addr = \"{prefix}://{address}\"\n"
        );
        let text = text.replace("{folder}", &folder.path().display().to_string());
        fs::write(&config, text).unwrap();
        let child = spawn(serve_with(&program, &config), folder.path(), &variables);
        Self { child, folder, address, config, scheme, program, variables }
    }

    /// Starts, initializes and unseals a server. Returns a client with the root token, and the
    /// keys.
    pub(crate) async fn unsealed(text: &str) -> (Self, Client, InitResult) {
        Self::unsealed_with_listener(text, "").await
    }

    /// Starts, initializes and unseals a server with further settings for its listener.
    pub(crate) async fn unsealed_with_listener(
        text: &str,
        listener: &str,
    ) -> (Self, Client, InitResult) {
        let server = Self::with_listener(text, listener).await;
        let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
        server.unseal(&keys).await;
        let client = server.client(Some(&keys.root_token));
        (server, client, keys)
    }

    /// Enters the unseal keys and waits until the node is active.
    pub(crate) async fn unseal(&self, keys: &InitResult) {
        for key in &keys.keys {
            self.client(None).unseal(key).await.unwrap();
        }
        self.active().await;
    }

    pub(crate) fn url(&self) -> String {
        match self.scheme {
            Scheme::Http => format!("http://{}", self.address),
            Scheme::Https => format!("https://{}", self.address),
        }
    }

    /// Returns the server's folder in `/proc`.
    pub(crate) fn process(&self) -> PathBuf {
        Path::new("/proc").join(self.child.id().to_string())
    }

    /// Returns the address of the test server's listener.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Returns the test server's temporary folder.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the path of the test server's configuration file.
    pub(crate) fn config(&self) -> &Path {
        &self.config
    }

    /// Creates an API client that trusts the test server's current certificate.
    pub(crate) fn client(&self, token: Option<&str>) -> Client {
        let ca_cert = (self.scheme == Scheme::Https).then(|| self.folder.path().join("cert.pem"));
        let settings = ClientSettings { max_retries: 0, ca_cert, ..ClientSettings::at(self.url()) };
        Client::from_settings(match token {
            Some(token) => settings.with_token(token),
            None => settings,
        })
        .unwrap()
    }

    /// Kills the server process and starts it again.
    pub(crate) async fn kill_and_restart(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.start_again().await;
    }

    /// Stops the server process with SIGTERM and starts it again.
    pub(crate) async fn restart(&mut self) {
        let status = self.stop();
        assert!(status.success(), "{status}\n{}", self.log_tail());
        self.start_again().await;
    }

    /// Starts the server process again after its end.
    pub(crate) async fn start_again(&mut self) {
        self.launch();
        self.ready().await;
    }

    /// Starts the server process again after its end, in recovery mode.
    pub(crate) async fn start_in_recovery_mode(&mut self) {
        let mut command = serve_with(&self.program, &self.config);
        command.arg("-recovery");
        self.replace_process(command);
        self.ready().await;
    }

    /// Starts the server process again without waiting until it responds.
    pub(crate) fn launch(&mut self) {
        self.replace_process(serve_with(&self.program, &self.config));
    }

    fn replace_process(&mut self, command: Command) {
        // A running server would answer in place of the new one, and outlive the test.
        self.ended();
        self.child = spawn(command, self.folder.path(), &self.variables);
    }

    /// Starts the server process again. Returns whether it responds; otherwise it has ended with
    /// exit code 1.
    pub(crate) async fn starts(&mut self) -> bool {
        self.launch();
        testkit::poll::retry_async(async || {
            if self.client(None).seal_status().await.is_ok() {
                return Ok(true);
            }
            let Some(status) = self.child.try_wait().unwrap() else {
                return Err(format!("the server neither serves nor ends\n{}", self.log_tail()));
            };
            assert_eq!(status.code(), Some(1), "{}", self.log_tail());
            Ok(false)
        })
        .await
    }

    /// Sends SIGTERM and waits for the end of the server process.
    pub(crate) fn stop(&mut self) -> ExitStatus {
        self.signal("TERM");
        self.ended()
    }

    /// Waits for the end of the server process.
    pub(crate) fn ended(&mut self) -> ExitStatus {
        testkit::poll::retry(|| self.exit_status())
    }

    /// Returns the status of the server process, or the end of its log while the process runs.
    pub(crate) fn exit_status(&mut self) -> Result<ExitStatus, String> {
        let status = self.child.try_wait().unwrap();
        status.ok_or_else(|| format!("the server did not end\n{}", self.log_tail()))
    }

    /// Sends a signal to the server process.
    pub(crate) fn signal(&self, name: &str) {
        let id = self.child.id().to_string();
        let sent = Command::new("kill").args([&format!("-{name}"), &id]).status().unwrap();
        assert!(sent.success());
    }

    /// Sends SIGSTOP and waits until all threads of the server have stopped.
    pub(crate) async fn suspend(&self) {
        self.signal("STOP");
        let runs = |thread: fs::DirEntry| {
            let status = fs::read_to_string(thread.path().join("status"));
            status.is_ok_and(|status| !status.contains("(stopped)"))
        };
        let threads = || fs::read_dir(self.process().join("task")).unwrap().flatten();
        self.until("stop its threads", async |_| !threads().any(runs)).await;
    }

    /// Sends SIGHUP and waits until the server has reloaded.
    pub(crate) async fn reload(&self) {
        const DONE: &str = "configuration reload finished";
        let count = self.log().matches(DONE).count();
        self.signal("HUP");
        self.until("reload", async |_| self.log().matches(DONE).count() > count).await;
    }

    /// Returns the test server's log.
    pub(crate) fn log(&self) -> String {
        let bytes = fs::read(self.folder.path().join("log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits until the test server's log contains a text.
    pub(crate) async fn logged(&self, fragment: &str) {
        let what = format!("log {fragment:?}");
        self.until(&what, async |_| self.log().contains(fragment)).await;
    }

    /// Returns the last lines of the test server's log.
    pub(crate) fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
    }

    /// Waits until the server responds.
    pub(crate) async fn ready(&self) {
        self.until("answer", async |client| client.seal_status().await.is_ok()).await;
    }

    /// Waits until the node is active.
    pub(crate) async fn active(&self) {
        let active = async |client: &Client| {
            client.health().await.is_ok_and(|reply| reply.status.as_u16() == 200)
        };
        self.until("become active", active).await;
    }

    /// Waits until exactly these seals are stored. `sys/seal-status` and the log name a seal earlier.
    pub(crate) async fn has_seals(&self, root: &Client, names: &[&str]) {
        let has_them = async |_: &Client| root.list("sys/seals").await.is_ok_and(|it| it == names);
        self.until(&format!("have the seals {names:?}"), has_them).await;
    }

    /// Waits until a condition is true. `what` completes the message "the server did not …".
    pub(crate) async fn until(&self, what: &str, done: impl AsyncFn(&Client) -> bool) {
        let client = self.client(None);
        let failure = || format!("the server did not {what}\n{}", self.log_tail());
        testkit::poll::until_or(failure, async || done(&client).await).await;
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the server's log:\n{}", self.log_tail());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
        if !std::thread::panicking() {
            let log = self.log();
            assert!(!log.contains("panicked at"), "the server panicked\n{log}");
        }
    }
}

/// Returns the command that starts a server with this configuration.
pub(crate) fn serve(config: &Path) -> Command {
    serve_with(&binary(), config)
}

fn serve_with(program: &Path, config: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg("server").arg(format!("-config={}", config.display()));
    command
}

fn spawn(mut command: Command, folder: &Path, variables: &[(&str, String)]) -> Child {
    let log = fs::OpenOptions::new().create(true).append(true).open(folder.join("log")).unwrap();
    command.env_clear().env("HOME", folder).env("PATH", std::env::var_os("PATH").unwrap());
    // The snapshot from before a restore would otherwise stay in /var/tmp.
    command.env("STATE_DIRECTORY", folder);
    command.envs(variables.iter().cloned());
    command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    command.spawn().unwrap()
}

/// Reports whether a test can get the rights of root without a question. If not, notes that the test
/// is left out.
pub(crate) fn can_become_root() -> bool {
    let probe = Command::new("sh").args(["-c", "[ $(id -u) = 0 ] || sudo -n true"]).output();
    let can = probe.unwrap().status.success();
    if !can {
        testkit::skip("needs root, or sudo without a password");
    }
    can
}

/// Returns a free loopback address.
pub(crate) fn free_address() -> String {
    format!("127.0.0.1:{}", conformance::free_port().unwrap())
}

/// Returns the listener setting `cluster_address` with a free port.
pub(crate) fn cluster_listener() -> String {
    format!(" cluster_address = \"{}\"\n", free_address())
}

/// Mounts a KV engine of version 1 at `kv/`.
pub(crate) async fn mount_kv(root: &Client) {
    root.write("sys/mounts/kv", &json!({"type": "kv"})).await.unwrap();
}

/// Creates a token with these parameters, and returns its ID.
pub(crate) async fn create_token(client: &Client, parameters: Value) -> String {
    let reply = client.write("auth/token/create", &parameters).await.unwrap();
    reply.member("auth").unwrap()["client_token"].as_str().unwrap().to_owned()
}

/// Returns the parameters of an initialization with one recovery key.
pub(crate) fn one_recovery_key() -> InitRequest {
    InitRequest { recovery_shares: Some(1), recovery_threshold: Some(1), ..InitRequest::default() }
}

/// Returns a loopback address that no other test uses, so that a whole range of ports is free.
pub(crate) fn own_host(test: u8) -> String {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    format!("127.{}.{high}.{low}", 100 + test)
}
