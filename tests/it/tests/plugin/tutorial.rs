//! Follows `docs/plugins/tutorial.md`, and tests its plugin with a real Valkey.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpListener,
    os::unix::fs::symlink,
    path::Path,
    process::Command,
    thread,
};

use client::{Client, ClientSettings, InitRequest};
use serde_json::json;
use testkit::{authority::Authority, poll};

use crate::{
    page::{Page, Step},
    plugin::projects::{CommandOutput, Lang, Projects, ask_server, plugin_stanza},
    support::{KillOnDrop, TestServer, binary, free_address, mount_kv, repository, serve},
    valkey::{DURABLE, PASSWORD, Valkey},
};

/// The cases of the default run: one or more of each rule that the page explains.
const SELECTION: &str = "-only=S01,L03,L04,V03,B01,B04,F03,F06,F10,D05,H01";
const FILE: &str = "valkey/build/valkey.wasm";

/// A reader of the page, with free ports in place of those of the page.
struct Reader {
    projects: Projects,
    page: Page,
    valkey_port: u16,
    api_address: String,
}

impl Reader {
    fn new() -> Self {
        let (valkey_port, api_address) = (conformance::free_port().unwrap(), free_address());
        let page = Page::read("docs/plugins/tutorial.md")
            .replace("6379", &valkey_port.to_string())
            .replace("127.0.0.1:8200", &api_address)
            .replace("127.0.0.1:8201", &free_address());
        let projects = Projects::new();
        fs::create_dir(projects.path("bin")).unwrap();
        symlink(binary(), projects.path("bin/strongroom")).unwrap();
        // The step `tools` of tests/run has installed the requirements of the project.
        symlink(Lang::Python.tool().unwrap(), projects.path("bin/componentize-py")).unwrap();
        Self { projects, page, valkey_port, api_address }
    }

    /// Runs commands in one shell. The last one must print the text of its comment.
    fn run(&self, folder: &str, steps: &[Step]) -> CommandOutput {
        let lines: Vec<_> = steps.iter().map(|step| step.command.as_str()).collect();
        let path =
            format!("{}:{}", self.projects.path("bin").display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("bash");
        shell.args(["-e", "-c", &lines.join("\n")]).current_dir(self.projects.path(folder));
        shell.env("PATH", path).env("SOURCE", repository());
        shell.env("CACHE_DIRECTORY", self.projects.path("cache"));
        let expected = steps.last().unwrap().comment.strip_prefix("prints: ");
        CommandOutput::of(&mut shell).exits(0).prints(expected.as_slice())
    }

    /// Runs a section without its last command, which must start this server.
    fn prepare(&self, heading: &str, server: &str) {
        let mut steps = self.page.steps(heading);
        assert_eq!(steps.pop().unwrap().command, server);
        self.run("valkey", &steps);
    }

    fn build(&self) {
        let mut steps = self.page.steps("Build the plugin");
        steps.retain(|step| !step.command.contains("pip install"));
        self.run(".", &steps);
    }

    /// Runs all commands of the page. `flags` are added to `plugin test`.
    async fn follow(&self, flags: &str) {
        self.build();
        self.prepare("Start Valkey", "valkey-server valkey.conf >valkey.log &");
        let project = self.projects.path("valkey");
        let _valkey = Valkey::in_folder(&project, format!("127.0.0.1:{}", self.valkey_port));
        self.run("valkey", &self.page.steps("Grant the connection"));
        let mut steps = self.page.steps("Test the plugin");
        let test = &mut steps.last_mut().unwrap().command;
        *test = test.replace("plugin test", &format!("plugin test {flags}"));
        if flags.is_empty() {
            let lines = ["N01 the service is killed", "Fit for a cluster: yes"];
            self.run("valkey", &steps).prints(&lines);
        } else {
            // Three nodes with Python need more processor time than the default run has.
            *test = test.replace(" -cluster", "");
            self.run("valkey", &steps).prints(&["D05 pass"]);
        }

        self.prepare("Start a server", "strongroom server -config=server.hcl");
        let mut server = serve(&project.join("server.hcl"));
        server.env("CACHE_DIRECTORY", self.projects.path("cache"));
        let _server = KillOnDrop(server.spawn().unwrap());
        let settings = || ClientSettings::at(format!("http://{}", self.api_address));
        let client = Client::from_settings(settings()).unwrap();
        poll::until("the server answers", async || client.seal_status().await.is_ok()).await;
        let keys = client.init(&InitRequest::shamir(1, 1)).await.unwrap();
        client.unseal(&keys.keys[0]).await.unwrap();
        poll::until("the server has the lock", async || {
            let leader = client.read("sys/leader").await.ok().flatten();
            leader.is_some_and(|leader| leader.member("is_self") == Some(&json!(true)))
        })
        .await;
        let cluster = "strongroom plugin test -config=test.hcl -cluster build/valkey.wasm";
        self.projects.shell("valkey", cluster).exits(1).prints(&["already contains \"core/\""]);
    }

    /// Returns the stanzas for the built plugin and a Valkey.
    fn stanzas(&self, valkey: &Valkey) -> String {
        let plugin = plugin_stanza("storage", "valkey", &self.projects.path(FILE), &valkey.grant());
        format!(
            "plugin_cache_directory = {:?}\n{plugin}\
             storage \"valkey\" {{\naddress = \"{}\"\npassword = \"{PASSWORD}\"\n}}\n",
            self.projects.code_cache(),
            valkey.address
        )
    }

    fn test(&self, stanzas: &str, flags: &str) -> CommandOutput {
        fs::write(self.projects.path("other.hcl"), stanzas).unwrap();
        self.projects.plugin(&format!("test -config=other.hcl {flags} {FILE}"))
    }

    /// The proxy of the suite has another address than the certificate.
    fn check_tls_in_the_suite(&self, valkey: &Valkey) {
        let stanzas = self.stanzas(valkey);
        self.test(&stanzas, "-address-setting=address -only=F04").exits(0).prints(&["1 passed"]);
        let other_name = stanzas.replace("tls = true", "tls = true\ntls_server_name = \"other\"");
        self.test(&other_name, "-only=S01").exits(1).prints(&[
            "cannot be opened: cannot reach valkey",
            "failed: the certificate is not valid for other, but only for 127.0.0.2",
        ]);
    }

    /// A service with an invalid reply causes an exception in Python.
    fn check_backtrace(&self, valkey: &Valkey) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let stanzas = self.stanzas(valkey).replace(&valkey.address, &address);
        thread::spawn(move || {
            let (mut stream, _peer) = listener.accept()?;
            stream.write_all(b":no number\r\n")?;
            stream.read_to_end(&mut Vec::new())
        });
        self.test(&stanzas, "-only=S01").exits(1).prints(&[
            "ValueError",
            "backtrace, innermost first: abort at 0x",
            " <- strongroom:plugin/provider@0.2.0#open at 0x",
        ]);
    }

    fn check_configurations_of_valkey(&self, other: &Valkey) {
        let valkey = Valkey::plain("maxmemory-policy allkeys-lru");
        let stanzas = self.stanzas(&valkey);
        self.check_backtrace(&valkey);
        let changes = "appendonly yes, appendfsync always, maxmemory-policy noeviction";
        self.test(&stanzas, "-only=S01").exits(1).prints(&["valkey can lose data", changes]);
        valkey.stop();
        valkey.configure("rename-command CONFIG \"\"");
        valkey.configure(&format!("replicaof {}", other.address.replace(':', " ")));
        valkey.start();
        self.test(&stanzas, "-only=S01").exits(1).prints(&["valkey is a replica"]);
        valkey.stop();
        valkey.configure("replicaof no one");
        valkey.start();
        let warning = "WARN cannot read the configuration of valkey";
        self.test(&stanzas, "-only=S01").exits(0).prints(&[warning, "1 passed"]);

        fs::write(self.projects.path("other.hcl"), with_lock(&stanzas)).unwrap();
        let crash = |cases: &str, kill: &str| {
            let start = valkey.start_command();
            let flags = [format!("-kill-command={kill}"), format!("-start-command={start}")];
            let line = format!("test -config=other.hcl -only={cases}");
            self.projects.run(&line, |it| _ = it.args(flags).arg(FILE))
        };
        crash("D01,D05,H17", &valkey.signal_command("KILL")).exits(2).prints(&[
            "D01 pass",
            "before the crash, and is lost",
            "Fit for one node: no, because D05 failed",
            "Fit for a cluster: no, because D05, H17 failed",
        ]);
        crash("D05", "true")
            .exits(2)
            .prints(&["-kill-command has succeeded, but the provider still works"]);
    }

    /// Kills Valkey under a server, and starts it with a certificate of another authority.
    async fn check_new_authority(&self, valkey: &Valkey) {
        let (server, root, keys) = TestServer::unsealed(&with_lock(&self.stanzas(valkey))).await;
        mount_kv(&root).await;
        root.write("kv/before", &json!({"n": 1})).await.unwrap();
        let info = ask_server(&server, &keys.root_token, "info -running valkey");
        info.exits(0).prints(&["grants.0.tls_server_name", "grants.0.ca_file"]);

        let authority = Authority::default();
        authority.issue("new", "new", "/CN=new", &[testkit::authority::AUTHORITY]);
        authority.issue("valkey", "new", "/CN=valkey", &["subjectAltName=IP:127.0.0.2"]);
        let [certificate, key] = ["valkey.pem", "valkey.key"].map(|name| authority.path(name));
        valkey.kill();
        valkey.configure(&format!("tls-cert-file {certificate:?}\ntls-key-file {key:?}"));
        valkey.start();
        root.write("kv/refused", &json!({"n": 2})).await.unwrap_err();
        server.logged("failed: the certificate is signed by an unknown authority").await;

        let ca_file: &Path = valkey.ca_file.as_ref().unwrap();
        fs::copy(authority.path("new.pem"), ca_file).unwrap();
        server.reload().await;
        let writes = async |_: &Client| root.write("kv/after", &json!({"n": 3})).await.is_ok();
        server.until("write with the new authority", writes).await;
        let before = root.read("kv/before").await.unwrap().unwrap();
        assert_eq!(before.data(), Some(&json!({"n": 1})));
    }
}

/// Builds the plugin, and returns its folder and the stanzas of a node on this Valkey. Returns `None`
/// if the tools are missing.
pub(crate) fn valkey_node(valkey: &Valkey) -> Option<(Projects, String)> {
    let reader = Lang::Python.is_installed().then(Reader::new)?;
    reader.build();
    let stanzas = reader.stanzas(valkey);
    // This fills the cache, so that the nodes do not all compile the component.
    reader.test(&stanzas, "-only=S01").exits(0);
    Some((reader.projects, with_lock(&stanzas)))
}

/// Turns on the HA lock that the server builds on the plugin.
fn with_lock(stanzas: &str) -> String {
    stanzas.replace("\npassword =", "\nha_enabled = true\npassword =")
}

/// One test has all checks, because each build of the component must be compiled again.
#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_tutorial_works() {
    if !Lang::Python.is_installed() {
        return;
    }
    let reader = Reader::new();
    reader.follow(SELECTION).await;
    let valkey = Valkey::with_tls(DURABLE);
    reader.check_tls_in_the_suite(&valkey);
    reader.check_configurations_of_valkey(&valkey);
    reader.check_new_authority(&valkey).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_tutorial_works_with_all_cases() {
    if Lang::Python.is_installed() {
        Reader::new().follow("").await;
    }
}
