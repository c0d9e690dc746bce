//! A PostgreSQL server in a temporary folder, on a free local port, with TLS and a password.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use plugin_api::{Op, Opened, Result, Settings, Storage};
use storage_postgresql::PostgresqlProvider;
use tempfile::TempDir;
use testkit::postgresql;

/// Password of the PostgreSQL superuser `strongroom`.
pub(crate) const PASSWORD: &str = "canary-password-5d20";

/// A running PostgreSQL server. Dropping it stops the server.
pub(crate) struct Postgres {
    folder: TempDir,
    port: u16,
    process: Mutex<Child>,
}

/// Shutdown mode of a PostgreSQL server.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ShutdownMode {
    /// PostgreSQL shutdown that ends all connections and writes a checkpoint.
    Fast,
    /// PostgreSQL shutdown that ends all processes at once, like a crash.
    Immediate,
}

pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(20))
}

// === impl Postgres ===

impl Postgres {
    /// Creates and starts a PostgreSQL server.
    pub(crate) fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("password"), PASSWORD).unwrap();
        let certificate = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        fs::write(path("server.crt"), certificate.cert.pem()).unwrap();
        fs::write(path("server.key"), certificate.signing_key.serialize_pem()).unwrap();
        postgresql::run(Command::new("chmod").arg("go-rwx").arg(path("server.key"))).unwrap();
        let options = [
            "--username=strongroom",
            "--auth=scram-sha-256",
            "--pwfile=password",
            "--no-sync",
            // With the order of a language, listings are right only if all columns have the
            // collation C.
            "--locale-provider=icu",
            "--icu-locale=en-US",
        ];
        postgresql::create(folder.path(), &options).unwrap();
        let port = conformance::free_port().unwrap();
        let process = Mutex::new(launch(folder.path(), port));
        let server = Self { folder, port, process };
        server.wait();
        server
    }

    /// Returns the address of the PostgreSQL server, as `host:port`.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the path of a file in the folder of the PostgreSQL server.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Stops the PostgreSQL server and starts it again.
    pub(crate) fn restart(&self, stop: ShutdownMode) {
        let mut process = self.process.lock();
        end(&mut process, stop);
        *process = launch(self.folder.path(), self.port);
        self.wait();
    }

    /// Waits until the PostgreSQL server accepts connections.
    fn wait(&self) {
        let log = || fs::read_to_string(self.path("log")).unwrap_or_default();
        testkit::poll::retry(|| {
            postgresql::is_ready(self.port).unwrap().then_some(()).ok_or_else(log)
        });
    }

    /// Returns a command that runs SQL statements as the superuser.
    pub(crate) fn psql(&self, statements: &str) -> Command {
        let mut command = Command::new(postgresql::program("psql").unwrap());
        command.env("PGPASSWORD", PASSWORD).args(["--host=127.0.0.1", "--username=strongroom"]);
        command.arg(format!("--port={}", self.port)).arg("--dbname=postgres");
        command.args(["--no-psqlrc", "-qAt", "-v", "ON_ERROR_STOP=1", "-c", statements]);
        command
    }

    /// Runs SQL statements as the superuser and returns the values, one row per line.
    pub(crate) fn sql(&self, statements: &str) -> String {
        postgresql::run(&mut self.psql(statements)).unwrap().trim_end().to_owned()
    }

    /// Returns the settings for a PostgreSQL server at another address, with parameters of the URL.
    pub(crate) fn settings_at(address: &str, parameters: &str) -> BTreeMap<String, String> {
        let url = format!("postgres://strongroom:{PASSWORD}@{address}/postgres?{parameters}");
        BTreeMap::from([
            ("connection_url".to_owned(), url),
            ("ha_enabled".to_owned(), "true".to_owned()),
        ])
    }

    /// Opens the PostgreSQL storage with additional settings.
    pub(crate) async fn open(&self, more: &[(&str, &str)]) -> Result<Opened> {
        let mut settings = Self::settings_at(&self.address(), "sslmode=disable");
        settings.extend(more.iter().map(|(name, value)| (name.to_string(), value.to_string())));
        Self::open_in(settings, &[]).await
    }

    /// Opens the PostgreSQL storage with exactly these settings and environment variables.
    pub(crate) async fn open_in(
        settings: BTreeMap<String, String>,
        variables: &[(&str, &str)],
    ) -> Result<Opened> {
        let variables: BTreeMap<String, String> =
            variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let environment = Arc::new(move |name: &str| variables.get(name).cloned());
        PostgresqlProvider::open_with_environment(Settings::new(settings), environment).await
    }

    pub(crate) async fn storage(&self) -> Arc<dyn Storage> {
        self.open(&[]).await.unwrap().storage.unwrap()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        end(&mut self.process.lock(), ShutdownMode::Immediate);
    }
}

fn launch(folder: &Path, port: u16) -> Child {
    let path = |name: &str| folder.join(name).display().to_string();
    let log = fs::File::options().create(true).append(true).open(folder.join("log")).unwrap();
    let settings = [
        format!("ssl={}", folder.join("server.crt").exists()),
        format!("ssl_cert_file={}", path("server.crt")),
        format!("ssl_key_file={}", path("server.key")),
    ];
    let mut command = postgresql::server(folder, port).unwrap();
    command.stdout(Stdio::null()).stderr(log);
    for setting in settings {
        command.args(["-c", &setting]);
    }
    command.spawn().unwrap()
}

fn end(process: &mut Child, stop: ShutdownMode) {
    let signal = match stop {
        ShutdownMode::Fast => "-INT",
        ShutdownMode::Immediate => "-QUIT",
    };
    let process_id = process.id().to_string();
    // The process may have ended already.
    let _ = Command::new("kill").args([signal, &process_id]).stderr(Stdio::null()).status();
    process.wait().unwrap();
}
