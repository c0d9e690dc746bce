//! Starts servers, measures them under load, and prints the results next to those of a bare server.
//!
//! `drive --binary target/packaged/strongroom [--peer PATH] [--component FILE.wasm] [--seconds 5]
//! [--connections 32]`

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use bench::{
    Args, Error, HttpTarget, LoadOutcome, Result,
    process::{STATIC_SEAL, ServerProcess, free_address, pinned},
    report::{LoadReport, Row},
    target::secret,
    tls,
};
use serde_json::{Value, json};

/// Processor core of the server, separate from that of the load generator.
const SERVER_CORE: usize = 0;
const LOAD_CORE: usize = 1;
const INMEM: &str = "storage \"inmem\" {}\n";
/// Number of secrets that a load test reads or writes in turn.
const KEYS: usize = 100;
/// Size of a secret's value, in bytes.
const VALUE: usize = 500;
/// Number of measurement rounds per second of a load test. The speed of a virtual machine changes
/// within seconds, so the compared servers take short turns.
const ROUNDS_PER_SECOND: u32 = 3;

fn main() -> Result<()> {
    let args = Args::parse(&["binary", "peer", "component", "seconds", "connections"])?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(Error::io("starting"))?.block_on(run(&args))
}

async fn run(args: &Args) -> Result<()> {
    let folder = tempfile::tempdir().map_err(Error::io("making a folder"))?;
    let program = std::env::current_exe().map_err(Error::io("finding the programs"))?;
    let mut bench = Bench {
        folder: folder.path().to_owned(),
        programs: program.parent().map(Path::to_owned).unwrap_or_default(),
        seconds: args.number("seconds", 5)?,
        connections: args.text("connections").unwrap_or("32").to_owned(),
        report: LoadReport::default(),
    };
    tls::write_certificate(&bench.folder)?;
    let binary = Path::new(args.required("binary")?);
    let mut binaries = vec![("strongroom", binary)];
    binaries.extend(args.text("peer").map(|peer| ("peer", Path::new(peer))));
    for secure in [false, true] {
        bench.measure(&binaries, secure).await?;
    }
    if let Some(component) = args.text("component") {
        bench.component(binary, Path::new(component)).await?;
    }
    for (label, binary) in binaries {
        bench.start_time(label, binary).await?;
    }
    bench.report.show().map_err(Error::io("writing"))
}

struct Bench {
    folder: PathBuf,
    programs: PathBuf,
    seconds: u32,
    connections: String,
    report: LoadReport,
}

/// A server under test, with a token and with secrets to read.
struct TestServer {
    label: &'static str,
    process: ServerProcess,
    token: String,
}

impl Bench {
    /// Runs all load tests on each of the labelled server binaries.
    async fn measure(&mut self, binaries: &[(&'static str, &Path)], secure: bool) -> Result<()> {
        let how = if secure { "TLS" } else { "clear" };
        let mut servers = Vec::new();
        for (label, binary) in binaries {
            let server = self.prepare(label, binary, INMEM, secure).await?;
            if !secure {
                let name = format!("{label}: resident memory, idle");
                self.report.figures.push((name, server.process.resident()?, "MiB"));
            }
            servers.push(server);
        }
        self.compare_with_bare(&servers, &format!("{how}, read"), "GET").await?;
        if !secure {
            self.compare_with_bare(&servers, &format!("{how}, write in memory"), "PUT").await?;
        }
        for server in &servers {
            self.audit(server).await?;
        }
        self.compare_with_bare(&servers, &format!("{how}, read, audit"), "GET").await
    }

    /// Compares a server whose in-memory storage is a component with one that has it built in.
    /// Measures with the default cache, and without cache, so that every read calls the storage.
    async fn component(&mut self, binary: &Path, component: &Path) -> Result<()> {
        let bytes = fs::read(component).map_err(Error::io("reading the component"))?;
        let digest: String =
            plugin_api::digest::sha256(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
        let path = fs::canonicalize(component).map_err(Error::io("finding the component"))?;
        let plugin = format!(
            "plugin \"storage\" \"component\" {{\n path = {path:?}\n sha256 = \"{digest}\"\n}}\n\
             storage \"component\" {{}}\n"
        );
        for (load, cache) in [("read", ""), ("no cache, read", "disable_cache = true\n")] {
            let (bundled, plugin) = (format!("{cache}{INMEM}"), format!("{cache}{plugin}"));
            let bundled = self.prepare("bundled storage", binary, &bundled, false).await?;
            let plugin = self.prepare("component", binary, &plugin, false).await?;
            self.compare(&[&bundled, &plugin], load, "GET").await?;
        }
        Ok(())
    }

    async fn prepare(
        &self,
        label: &'static str,
        binary: &Path,
        storage: &str,
        secure: bool,
    ) -> Result<TestServer> {
        let (process, _) = self.start(binary, storage, secure).await?;
        let shares = json!({"secret_shares": 1, "secret_threshold": 1}).to_string();
        let made = process.json("PUT", "/v1/sys/init", "", &shares).await?;
        let key = made.pointer("/keys/0").and_then(Value::as_str).unwrap_or_default();
        let key = json!({ "key": key }).to_string();
        process.json("PUT", "/v1/sys/unseal", "", &key).await?;
        process.wait_active().await?;
        let token = made.get("root_token").and_then(Value::as_str).unwrap_or_default().to_owned();
        let mount = json!({"type": "kv", "options": {"version": "2"}}).to_string();
        process.request("POST", "/v1/sys/mounts/kv", &token, &mount).await?;
        for n in 0..KEYS {
            process.request("PUT", &format!("/v1/kv/data/k{n}"), &token, &secret(VALUE)).await?;
        }
        Ok(TestServer { label, process, token })
    }

    /// Starts a server. Also returns its configuration file, with which it can be started again.
    async fn start(
        &self,
        binary: &Path,
        storage: &str,
        secure: bool,
    ) -> Result<(ServerProcess, PathBuf)> {
        let address = free_address()?;
        let folder = self.folder.display();
        let tls = if secure {
            format!("tls_cert_file = \"{folder}/cert.pem\"\n tls_key_file = \"{folder}/key.pem\"")
        } else {
            "tls_disable = true".to_owned()
        };
        let scheme = if secure { "https" } else { "http" };
        let config = format!(
            "{storage}listener \"tcp\" {{\n address = \"{address}\"\n {tls}\n}}\n\
             api_addr = \"{scheme}://{address}\"\ndisable_mlock = true\n\
             unsafe_allow_api_audit_creation = true\naudit_directory = \"{folder}\"\n\
             log_level = \"error\"\n"
        );
        let file = self.folder.join(format!("{}.hcl", address.port()));
        fs::write(&file, config).map_err(Error::io("writing a configuration"))?;
        let target = HttpTarget { address, ca: secure.then(|| self.folder.join("cert.pem")) };
        Ok((self.launch(binary, &file, target).await?, file))
    }

    async fn launch(
        &self,
        binary: &Path,
        config: &Path,
        target: HttpTarget,
    ) -> Result<ServerProcess> {
        let mut command = pinned(SERVER_CORE, binary);
        command.arg("server").arg(format!("-config={}", config.display()));
        ServerProcess::start(command, target, &config.with_extension("log")).await
    }

    /// Benchmarks servers against a minimal HTTP server, which only repeats a response recorded
    /// from the first server.
    async fn compare_with_bare(
        &mut self,
        servers: &[TestServer],
        load: &str,
        method: &str,
    ) -> Result<()> {
        let Some(server) = servers.first() else { return Ok(()) };
        let body = if method == "PUT" { secret(VALUE) } else { String::new() };
        let answer = server.process.request(method, "/v1/kv/data/k0", &server.token, &body).await?;
        let file = self.folder.join("answer");
        fs::write(&file, answer).map_err(Error::io("writing an answer"))?;
        let address = free_address()?;
        let mut command = pinned(SERVER_CORE, &self.programs.join("bare"));
        command.args(["--address", &address.to_string()]).arg("--body").arg(&file);
        if server.process.target.ca.is_some() {
            command.arg("--cert").arg(self.folder.join("cert.pem"));
            command.arg("--key").arg(self.folder.join("key.pem"));
        }
        let target = HttpTarget { address, ca: server.process.target.ca.clone() };
        let process = ServerProcess::start(command, target, &self.folder.join("bare.log")).await?;
        let bare = TestServer { label: "bare", process, token: server.token.clone() };
        self.compare(&std::iter::once(&bare).chain(servers).collect::<Vec<_>>(), load, method).await
    }

    /// Sends the same load to the servers in turns. The first server is the baseline.
    async fn compare(&mut self, servers: &[&TestServer], load: &str, method: &str) -> Result<()> {
        let mut measured = Vec::new();
        for server in servers {
            measured.push((server, server.process.processor_time()?, Vec::new()));
        }
        for _ in 0..self.seconds * ROUNDS_PER_SECOND {
            for (server, _, rounds) in &mut measured {
                rounds.push(self.round(server, method).await?);
            }
        }
        let mut rows = Vec::new();
        for (server, before, rounds) in measured {
            let rates: f64 = rounds.iter().map(|round| round.per_second).sum();
            // The warm-up of each round also uses processor time, and adds a tenth.
            let responses = rates / f64::from(ROUNDS_PER_SECOND) * 1.1;
            let processor = (server.process.processor_time()? - before) * 1e6 / responses;
            rows.push(Row { name: format!("{}, {load}", server.label), rounds, processor });
        }
        self.report.comparisons.push(rows);
        Ok(())
    }

    async fn round(&self, server: &TestServer, method: &str) -> Result<LoadOutcome> {
        let seconds = 1.0 / f64::from(ROUNDS_PER_SECOND);
        let mut command = pinned(LOAD_CORE, &self.programs.join("load"));
        command
            .args(["--address", &server.process.target.address.to_string()])
            .args(["--method", method, "--path", "/v1/kv/data/k{n}", "--keys", &KEYS.to_string()])
            .args(["--token", &server.token, "--seconds", &seconds.to_string()])
            .args(["--connections", &self.connections]);
        if method == "PUT" {
            command.args(["--body", &secret(VALUE)]);
        }
        if let Some(ca) = &server.process.target.ca {
            command.arg("--ca").arg(ca);
        }
        run_load(command).await
    }

    async fn audit(&self, server: &TestServer) -> Result<()> {
        let path = self.folder.join(format!("{}-audit.log", server.label));
        let device = json!({"type": "file", "options": {"file_path": path}}).to_string();
        server.process.request("PUT", "/v1/sys/audit/file", &server.token, &device).await?;
        Ok(())
    }

    /// Measures the time from the start of the process until the node is active, with auto-unseal.
    async fn start_time(&mut self, label: &str, binary: &Path) -> Result<()> {
        let data = self.folder.join(format!("{label}-data"));
        let storage = format!("storage \"file\" {{ path = {data:?} }}\n{STATIC_SEAL}");
        let (process, config) = self.start(binary, &storage, false).await?;
        process.json("PUT", "/v1/sys/init", "", "{}").await?;
        process.wait_active().await?;
        let target = process.target.clone();
        drop(process);
        let start = Instant::now();
        let process = self.launch(binary, &config, target).await?;
        process.wait_active().await?;
        let millis = start.elapsed().as_secs_f64() * 1000.0;
        self.report.figures.push((format!("{label}: start to unsealed"), millis, "ms"));
        Ok(())
    }
}

async fn run_load(mut command: Command) -> Result<LoadOutcome> {
    let task = tokio::task::spawn_blocking(move || command.output());
    let output = task.await.map_err(Error::unexpected)?;
    let output = output.map_err(Error::io("starting the load"))?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        Error::Unexpected(format!(
            "the program `load` failed: {}",
            String::from_utf8_lossy(&output.stderr)
        ))
    })
}
