//! Creates and runs PostgreSQL servers.

use std::{
    fs::{self, File},
    io,
    net::TcpListener,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Child, Command},
    thread::sleep,
    time::{Duration, Instant},
};

use tempfile::TempDir;

use crate::prepared;

/// Superuser of a [`Server`].
pub const USER: &str = "postgres";
/// Password of [`USER`].
pub const PASSWORD: &str = "canary-password-5d92";
/// Maximum time until a server accepts connections.
const START_TIME: Duration = Duration::from_secs(120);

/// Folder in which Debian installs one folder for each PostgreSQL version.
const VERSIONS: &str = "/usr/lib/postgresql";

/// A server with its data in a temporary folder. Logins over TCP need a password. The server ends
/// on drop, or with the thread that has started it.
pub struct Server {
    process: Child,
    folder: TempDir,
    port: u16,
}

impl Server {
    /// Creates a server and starts it on a free port.
    pub fn start() -> io::Result<Self> {
        Self::start_with(&[], &[])
    }

    /// Starts a server with further files in its data folder, and with settings such as `ssl=on`.
    pub fn start_with(files: &[(&str, &str)], settings: &[&str]) -> io::Result<Self> {
        let folder = TempDir::new()?;
        let options = ["--no-sync", "--auth-local=trust", "--auth-host=scram-sha-256", "-U", USER];
        create(folder.path(), &options)?;
        for (name, content) in files {
            // PostgreSQL wants to own its key, and to be the only one who can read it.
            let script = r#"umask 077; printf %s "$1" >"$0""#;
            let mut write = command(Path::new("sh"));
            run(write
                .args(["-c", script])
                .arg(folder.path().join("data").join(name))
                .arg(content))?;
        }
        let (start, log) = (Instant::now(), folder.path().join("log"));
        let set_password = format!("ALTER ROLE {USER} PASSWORD '{PASSWORD}'");
        loop {
            let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
            let mut command = server(folder.path(), port)?;
            command.arg("-F").args(settings.iter().flat_map(|setting| ["-c", setting]));
            let mut process = command.stderr(File::create(&log)?).spawn()?;
            while process.try_wait()?.is_none() && start.elapsed() < START_TIME {
                if run(client(folder.path(), port)?.arg(&set_password)).is_ok() {
                    return Ok(Self { process, folder, port });
                }
                sleep(Duration::from_millis(20));
            }
            // Another process may have taken the port.
            let text = fs::read_to_string(&log)?;
            if !text.contains("could not bind") || start.elapsed() >= START_TIME {
                return Err(io::Error::other(format!("the database does not start:\n{text}")));
            }
        }
    }

    /// Returns the address of the server, as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the URL with which [`USER`] logs in.
    pub fn url(&self) -> String {
        format!("postgresql://{USER}:{PASSWORD}@{}/postgres", self.address())
    }

    /// Runs SQL statements as [`USER`] and returns the values, one row per line.
    pub fn sql(&self, statements: &str) -> io::Result<String> {
        Ok(run(client(self.folder.path(), self.port)?.arg(statements))?.trim_end().to_owned())
    }

    /// Reports whether a user can log in with a password.
    pub fn accepts(&self, user: &str, password: &str) -> bool {
        let mut psql = Command::new(program("psql").unwrap());
        psql.env_clear().env("PGUSER", user).env("PGPASSWORD", password);
        psql.args(["-Xw", "-h", "127.0.0.1", "-d", "postgres", "-p", &self.port.to_string()]);
        run(psql.args(["-c", "SELECT"])).is_ok()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Unlike SIGKILL, this signal also ends the children and frees the shared memory.
        let _ = run(Command::new("sh").args(["-c", &format!("kill -QUIT {}", self.process.id())]));
        let _ = self.process.wait();
    }
}

/// Returns a client on the Unix socket in `folder`. Its next argument is the SQL text.
fn client(folder: &Path, port: u16) -> io::Result<Command> {
    let mut psql = Command::new(program("psql")?);
    psql.env_clear().env("PGCLIENTENCODING", "UTF8").arg("-h").arg(folder);
    psql.args(["-XAtqw", "-U", USER, "-p", &port.to_string(), "-c"]);
    Ok(psql)
}

/// Returns the path of a program of the newest installed PostgreSQL version.
pub fn program(name: &str) -> io::Result<PathBuf> {
    // `tests/run` unpacks the programs, and writes scripts that give them their libraries.
    let unpacked = PathBuf::from(crate::system::file(&format!("/wrappers/{name}")));
    if unpacked.exists() {
        return Ok(unpacked);
    }
    let versions = fs::read_dir(VERSIONS).into_iter().flatten().flatten();
    let folders = versions.map(|version| version.path().join("bin"));
    let has_server = |folder: &PathBuf| folder.join("postgres").exists();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let newest = folders.filter(has_server).max();
    let newest = newest.or_else(|| std::env::split_paths(&path).find(has_server));
    let missing =
        "PostgreSQL is not installed; run `tests/run tools` or `apt-get install postgresql`";
    newest.map(|folder| folder.join(name)).ok_or_else(|| io::Error::other(missing))
}

/// Creates the data of a PostgreSQL server in `folder`, with further options of `initdb`. The user
/// of the server becomes the owner of the folder and all its files.
///
/// Options name files relative to `folder`. Equal options must give equal data, because tests share it.
pub fn create(folder: &Path, options: &[&str]) -> io::Result<()> {
    if is_root() {
        run(Command::new("chown").args(["-R", "nobody"]).arg(folder))?;
    }

    let data = std::path::absolute(folder.join("data"))?;
    let mut initdb = command(&program("initdb")?);
    initdb.current_dir(folder).arg("-D").arg(&data).args(["--encoding=UTF8", "--locale=C"]);
    prepared::copy_or_create(&data, ("postgresql", options), || run(initdb.args(options)).map(drop))
}

/// Returns the command that runs the PostgreSQL server of `folder` on a local port.
pub fn server(folder: &Path, port: u16) -> io::Result<Command> {
    let mut server = command(&program("postgres")?);
    server.arg("-D").arg(folder.join("data")).arg("-k").arg(folder);
    server.args(["-c", "listen_addresses=127.0.0.1", "-p", &port.to_string()]);
    Ok(server)
}

/// Reports whether the PostgreSQL server on a local port accepts connections.
pub fn is_ready(port: u16) -> io::Result<bool> {
    let mut command = Command::new(program("pg_isready")?);
    command.args(["--quiet", "--host=127.0.0.1", "--port", &port.to_string()]);
    Ok(command.status()?.success())
}

/// Runs a program and returns its output. Returns an error if the program fails.
pub fn run(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!("{command:?}: {errors}")));
    }
    String::from_utf8(output.stdout).map_err(io::Error::other)
}

/// Returns a command that runs as the user `nobody`, because a server refuses to run as root. The
/// process ends with the thread that starts it.
pub fn command(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    if is_root() {
        command.args(["--reuid=nobody", "--regid=nogroup", "--clear-groups"]);
    }
    command.arg("--pdeathsig=QUIT").arg(program);
    command
}

fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
