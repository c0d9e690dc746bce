//! Tests of the SDK for Go, and of the Go runtime inside a server. `go/probe.go` is the plugin.

use std::{fs, path::PathBuf};

use client::Client;
use serde_json::json;

use crate::{
    plugin::projects::{Lang, Projects, plugin_stanza},
    support::{TestServer, mount_kv, one_recovery_key, repository},
};

/// The number of libraries in Go that one server loads.
const RUNTIMES_MAX: usize = 32;

/// WASM code that traps, and the description of the trap. On x86-64, the traps are the signals
/// SIGSEGV, SIGFPE and SIGILL.
const TRAPS: [(&[u8], &str); 3] = [
    // Reads the address 65536, which is behind the memory.
    (b"\x41\x80\x80\x04\x28\x02\x00\x1a", "out of bounds memory access"),
    // Divides 1 by the number at the address 0.
    (b"\x41\x01\x41\x00\x28\x02\x00\x6e\x1a", "integer divide by zero"),
    (b"\x00", "`unreachable` instruction executed"),
];

/// Builds the plugin `go/probe.go`, and returns the path of its file.
fn build_probe(projects: &Projects) -> String {
    projects.plugin("new -lang=go -kind=storage probe").exits(0);
    let project = projects.path("probe");
    let lock = repository().join("core/program/plugin-tools/templates/go/lock.go");
    fs::copy(lock, project.join("lock.go")).unwrap();
    fs::write(project.join("probe.go"), include_str!("go/probe.go")).unwrap();
    let manifest = fs::read_to_string(project.join("manifest.go")).unwrap();
    let manifest = manifest.replace("\"storage\"]", "\"storage\", \"ha-lock\", \"seal\"]");
    fs::write(project.join("manifest.go"), manifest).unwrap();
    projects.rebuild("probe")
}

#[test]
fn the_sdk_passes_calls_errors_and_log_lines() {
    let projects = Projects::new();
    let file = build_probe(&projects);
    let test = |probe: &str, cases: &str| {
        let config = format!("storage \"probe\" {{ probe = \"{probe}\" }}");
        fs::write(projects.path("p.hcl"), config).unwrap();
        projects.plugin(&format!("test -volatile -config=p.hcl -only={cases} {file}"))
    };
    test("log", "S01,H01,H05,H21,A03").exits(0).prints(&[
        "H21 pass",
        "S01 pass",
        "WARN a line a=\"1\" g.b=\"two words\"",
        "INFO closed log",
        "all delayed calls were cancelled",
    ]);
    projects.shell("probe", "go doc -all strongroom").exits(0).prints(&["type Storage interface"]);
    for (probe, words) in [
        ("plain", "no luck (Internal)"),
        ("wrapped", "login: no luck (Unauthenticated)"),
        ("network", "connection refused (Unavailable)"),
        ("cut", "unexpected EOF (Unavailable)"),
        ("deadline", "deadline exceeded (Timeout)"),
        ("zero", "no luck (Internal)"),
        ("nil", "nil pointer dereference, in main.openProbe (probe.go:"),
    ] {
        test(probe, "S01").exits(1).prints(&[words]);
    }
    let panicked = test("panic", "S01").exits(1).prints(&["the plugin panicked (Panicked)"]);
    assert!(!panicked.err.contains("hunter2"), "{}", panicked.err);
    test("signals", "A06").exits(2).prints(&["A06 FAIL", "for the numbers [13, 15]; in Go"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_unit_tests_of_the_sdk_pass() {
    let sdk = repository().join("core/program/plugin-tools/templates/go/sdk");
    Projects::new().shell(&sdk.display().to_string(), "CGO_ENABLED=1 go test ./...").exits(0);
}

#[test]
fn only_a_library_in_go_may_handle_the_signals_of_go() {
    let projects = Projects::new();
    let file = projects.modified_storage(&[
        ("#include <pthread.h>", "#include <pthread.h>\n#include <signal.h>"),
        ("  host = the_host;", "  signal(SIGURG, exit);\n  host = the_host;"),
    ]);
    let tested = projects.plugin(&format!("test -volatile -only=A06 {file}")).exits(2);
    tested.prints(&["A06 FAIL", "for the numbers [23]"]);
}

#[test]
fn the_built_file_does_not_depend_on_the_folder() {
    let projects = Projects::new();
    let file = fs::read(projects.build("ha-lock", Lang::Go).path).unwrap();
    fs::create_dir(projects.path("a, b")).unwrap();
    fs::rename(projects.path("go-ha-lock"), projects.path("a, b/lock")).unwrap();
    projects.shell("a, b/lock", "strongroom plugin build").exits(0);
    assert!(file == fs::read(projects.path("a, b/lock/build/lock.so")).unwrap());

    let component = projects.shell("a, b/lock", "strongroom plugin build -target=wasm");
    component.exits(1).prints(&["a plugin in Go is always native"]);
    fs::rename(projects.path("a, b"), projects.path("a'b")).unwrap();
    projects.plugin("build a'b/lock").exits(1).prints(&["a path with quotes"]);
    fs::remove_dir_all(projects.path("a'b/lock/sdk")).unwrap();
    projects.plugin("build a'b/lock").exits(1).prints(&["strongroom plugin update"]);
    // A library in Go that does not use the SDK has its own rules.
    fs::write(projects.path("a'b/lock/go.mod"), "module lock\n").unwrap();
    fs::write(projects.path("a'b/lock/Makefile"), "all:\n").unwrap();
    projects.plugin("build a'b/lock").exits(0).prints(&["make PLUGIN="]);
}

/// A server with the probe as its seal, and a WASM component as its storage.
struct MixedServer<'p> {
    server: TestServer,
    root: Client,
    projects: &'p Projects,
}

impl<'p> MixedServer<'p> {
    /// Starts the server. It loads the plugins in the order of their stanzas.
    async fn start(projects: &'p Projects, stanzas: [&str; 2]) -> Self {
        let config = format!(
            "{}storage \"data\" {{}}\nseal \"key\" {{ probe = \"version 1\" }}\n\
             plugin_cache_directory = {:?}\ndisable_clustering = true\n",
            stanzas.concat(),
            projects.code_cache()
        );
        let server = TestServer::with_config(&config).await;
        let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
        server.active().await;
        let root = server.client(Some(&keys.root_token));
        mount_kv(&root).await;
        Self { server, root, projects }
    }

    /// Changes the configuration, sends SIGHUP, and returns what the server has logged.
    async fn reload(&self, changes: &[(&str, &str)]) -> String {
        let mut config = fs::read_to_string(self.server.config()).unwrap();
        for (old, new) in changes {
            assert!(config.contains(old), "{old}\n{config}");
            config = config.replace(old, new);
        }
        fs::write(self.server.config(), config).unwrap();
        let start = self.server.log().len();
        self.server.reload().await;
        self.server.log().split_off(start)
    }

    /// Loads a copy of the probe, which has its own Go runtime, in the place of the last version.
    async fn load_version(&self, number: usize) -> String {
        let (old, new) = (format!("version {}", number - 1), format!("version {number}"));
        let path = |name: &str| self.projects.path(&format!("{name}.so"));
        fs::copy(path(&old), path(&new)).unwrap();
        self.reload(&[(&old, &new)]).await
    }

    /// Checks that a WASM trap and a panic in Go each fail only the reload in which they happen.
    async fn assert_faults_are_survived(&self, storage: &str) {
        let (component, path) = (fs::read(component()).unwrap(), self.projects.path("trap.wasm"));
        for (code, description) in TRAPS {
            fs::write(&path, with_start_function(&component, code)).unwrap();
            let trapping = plugin_stanza("storage", "data", &path, "");
            let log = self.reload(&[(storage, &trapping)]).await;
            assert!(log.contains(description), "{log}");
            self.reload(&[(&trapping, storage)]).await;
        }
        let log = self.reload(&[("probe = \"version 2\"", "probe = \"nil\"")]).await;
        assert!(log.contains("seal \"key\": the plugin panicked"), "{log}");
        self.reload(&[("probe = \"nil\"", "probe = \"version 2\"")]).await;
    }

    /// Checks that the server still serves, and that SIGTERM ends it in order.
    async fn assert_serves_and_stops(mut self) {
        self.root.write("kv/a", &json!({"n": 1})).await.unwrap();
        assert_eq!(self.root.read("kv/a").await.unwrap().unwrap().data(), Some(&json!({"n": 1})));
        assert!(self.server.stop().success(), "{}", self.server.log_tail());
    }
}

fn component() -> PathBuf {
    repository().join("tests/components/storage-rust-mem.wasm")
}

/// Returns the `plugin` stanzas of the first version of the probe, and of the storage.
fn first_stanzas(projects: &Projects) -> (String, String) {
    let first = projects.path("version 1.so");
    fs::rename(build_probe(projects), &first).unwrap();
    let seal = plugin_stanza("seal", "key", &first, "trust = \"full\"");
    (seal, plugin_stanza("storage", "data", &component(), ""))
}

/// Appends a core module to a component. The module runs `code` when an instance starts.
fn with_start_function(component: &[u8], code: &[u8]) -> Vec<u8> {
    // All lengths are below 128, so each takes one byte.
    let sized = |bytes: &[u8]| [&[u8::try_from(bytes.len()).unwrap()], bytes].concat();
    let section = |id: u8, content: &[u8]| [vec![id], sized(content)].concat();
    let body = sized(&[&[0], code, &[0x0b]].concat());
    let module = [
        b"\0asm\x01\0\0\0".to_vec(),
        // One function without parameters, one page of memory, the start function, and its code.
        section(1, &[1, 0x60, 0, 0]),
        section(3, &[1, 0]),
        section(5, &[1, 0, 1]),
        section(8, &[0]),
        section(10, &[vec![1], body].concat()),
    ];
    let instance = section(2, &[1, 0, count_modules(component), 0]);
    [component, &section(1, &module.concat()), &instance].concat()
}

/// Returns the number of core modules in a component.
fn count_modules(component: &[u8]) -> u8 {
    let (mut rest, mut count) = (&component[8..], 0);
    while let [id, tail @ ..] = rest {
        // The length of a section is a number in LEB128.
        let (digits, content) = tail.split_at(tail.iter().position(|it| *it < 0x80).unwrap() + 1);
        let length = digits.iter().rev().fold(0, |sum, it| (sum << 7) | usize::from(it & 0x7f));
        count += u8::from(*id == 1);
        rest = &content[length..];
    }
    count
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn signals_reach_the_server_the_wasm_engine_and_each_go_runtime() {
    let projects = Projects::new();
    let (seal, storage) = first_stanzas(&projects);
    // The handlers that are installed last get each signal first.
    for order in [[seal.as_str(), &storage], [&storage, &seal]] {
        let mixed = MixedServer::start(&projects, order).await;
        mixed.server.logged("signals work in version 1").await;
        // The old version unwraps the stored key after the new one is loaded.
        let log = mixed.load_version(2).await;
        assert!(log.contains("signals work in version 1"), "{log}");
        mixed.server.logged("closed version 1").await;
        for signal in ["PIPE", "URG", "USR1"] {
            mixed.server.signal(signal);
        }
        mixed.server.logged("plugin_key_wraps").await;
        mixed.assert_faults_are_survived(&storage).await;
        mixed.assert_serves_and_stops().await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_server_loads_a_limited_number_of_go_runtimes() {
    let projects = Projects::new();
    let (seal, _) = first_stanzas(&projects);
    // Each fault in the oldest runtime passes the handlers of all later ones.
    let storage =
        seal.replace("\"seal\" \"key\"", "\"storage\" \"data\"").replace("version 1", "data");
    fs::copy(projects.path("version 1.so"), projects.path("data.so")).unwrap();
    let mixed = MixedServer::start(&projects, [&storage, &seal]).await;
    for number in 2..RUNTIMES_MAX {
        mixed.load_version(number).await;
        mixed.server.logged(&format!("closed version {}", number - 1)).await;
    }
    let log =
        mixed.reload(&[("\nstorage \"data\" {}", "\nstorage \"data\" { probe = \"nil\" }")]).await;
    assert!(log.contains("cannot be opened: the plugin panicked"), "{log}");
    let log = mixed.load_version(RUNTIMES_MAX).await;
    assert!(log.contains("has loaded 32 libraries in Go"), "{log}");
    mixed.assert_serves_and_stops().await;
}
