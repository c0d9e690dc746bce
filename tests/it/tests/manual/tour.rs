//! Follows `docs/start/tour.md`, once for each storage backend that it shows.

use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    process::{Command, Stdio},
};

use tempfile::TempDir;
use testkit::{
    objects::{BUCKET, Cloud, Service},
    poll::block_until,
};

use crate::{
    auto_unseal::kms::Kms,
    cluster::store::{Store, StoreKind},
    dynamodb::Dynamodb,
    page::{Page, Step},
    support::{KillOnDrop, Variables, binary, own_host, repository},
};

const PAGE: &str = "docs/start/tour.md";
const CONFIG: &str = "config/tour.hcl";
const START: &str = "Start a cluster";
const PLUGIN: &str = "Start a server on a plugin";
const MOVE: &str = "Move the running cluster";
/// Settings that lead to an emulator. The page must have all other settings that are needed.
const EMULATOR_KEYS: [&str; 5] =
    ["endpoint", "access_key", "secret_key", "accountKey", "tls_ca_file"];

/// A reader's clone of the repository, with the servers that run in it.
struct Reader {
    servers: Vec<KillOnDrop>,
    clone: TempDir,
    /// The `export` and `unset` commands so far.
    exports: Vec<String>,
    variables: Variables,
}

impl Reader {
    fn new(config: &str) -> Self {
        let clone = TempDir::new().unwrap();
        for folder in ["config", "target/debug"] {
            fs::create_dir_all(clone.path().join(folder)).unwrap();
        }
        symlink(binary(), clone.path().join("target/debug/strongroom")).unwrap();
        symlink(repository().join("tests"), clone.path().join("tests")).unwrap();
        fs::write(clone.path().join(CONFIG), config).unwrap();

        Self { servers: Vec::new(), clone, exports: Vec::new(), variables: Variables::new() }
    }

    /// Runs the commands of a section, and returns the output of the last one.
    fn follow(&mut self, page: &Page, heading: &str) -> String {
        let mut printed = String::new();
        for step in page.steps(heading) {
            if is_shell_setup(&step) {
                self.exports.push(step.command);
                continue;
            }

            printed = self.run(&step);
            let expected = step.comment.trim_start_matches("prints: ");
            assert!(printed.contains(expected), "{}\n{printed}", step.command);
        }
        printed
    }

    /// Runs a command until it succeeds, or until its server is ready.
    fn run(&mut self, step: &Step) -> String {
        let home = self.clone.path();
        let screen = File::create(home.join(&step.place)).unwrap();
        let command = step.command.replace("cargo run --", "exec target/debug/strongroom");

        let mut shell = Command::new("bash");
        shell.args(["-ec", &format!("{}\n{command}", self.exports.join("\n"))]).current_dir(home);
        shell.env_clear().env("PATH", std::env::var("PATH").unwrap());
        shell.env("HOME", home).env("TMPDIR", home).envs(self.variables.clone());
        shell.stdin(Stdio::null()).stdout(screen.try_clone().unwrap()).stderr(screen);
        let mut process = KillOnDrop(shell.spawn().unwrap());

        block_until(&command, || {
            process.0.try_wait().unwrap().is_some()
                || self.screen(&step.place).contains("Never use")
        });
        match process.0.try_wait().unwrap() {
            Some(status) => assert!(status.success(), "{command}\n{}", self.screen(&step.place)),
            None => self.servers.push(process),
        }
        self.screen(&step.place)
    }

    fn screen(&self, terminal: &str) -> String {
        fs::read_to_string(self.clone.path().join(terminal)).unwrap()
    }

    /// Presses Ctrl-C in the terminal of the oldest server.
    fn interrupt(&mut self) {
        let mut server = self.servers.remove(0);
        Command::new("kill").args(["-INT", &server.0.id().to_string()]).status().unwrap();
        assert!(server.0.wait().unwrap().success());
    }
}

fn is_shell_setup(step: &Step) -> bool {
    step.command.starts_with("export ") || step.command.starts_with("unset ")
}

fn between<'t>(text: &'t str, start: &str, end: &str) -> &'t str {
    text.split_once(start).unwrap().1.split_once(end).unwrap().0
}

fn config() -> String {
    fs::read_to_string(repository().join(CONFIG)).unwrap()
}

/// Returns the stanzas of the configuration that the page shows, with their real digest.
fn plugin_stanzas() -> String {
    Page::read(PAGE).code(PLUGIN, "hcl").replace('…', between(&config(), "sha256 = \"", "\""))
}

/// Takes the tour to a server with these stanzas. Checks that the move prints the `expected` texts.
fn take_tour(host: &str, stanzas: &str, variables: &Variables, expected: &[&str]) {
    assert!(config().contains(&plugin_stanzas()), "{PAGE} and {CONFIG} differ");
    let config = config().replace("127.0.0.1", host).replace(&plugin_stanzas(), stanzas);
    let mut reader = Reader::new(&config);

    let flags = format!("-dev-nodes=3 -dev-listen-address={host}:8200");
    let page = Page::read(PAGE).replace("127.0.0.1", host).replace("-dev-nodes=3", &flags);
    let welcome = reader.follow(&page, START);

    // On a loaded machine, another node may be active by now.
    assert!(welcome.contains(&format!("node-2  http://{host}:8210")), "{welcome}");
    let page = page
        .replace(&format!("http://{host}:8210"), between(&welcome, "VAULT_ADDR='", "'"))
        .replace("/tmp/strongroom-dev-RANDOM/node-1/pid", between(&welcome, "$(cat ", ")"));
    reader.follow(&page, "Write a secret");
    reader.follow(&page, "Kill the active node");
    block_until("the failover is shown", || reader.screen("terminal 1").contains(" is active\n"));

    reader.variables.clone_from(variables);
    let welcome = reader.follow(&page, PLUGIN);
    let label = if stanzas.contains("seal ") { "Recovery Key: " } else { "Unseal Key: " };
    assert!(!between(&welcome, label, "\n").is_empty(), "{welcome}");
    reader.variables.clear();

    let moved = reader.follow(&page, MOVE);
    for text in page.code(MOVE, "text").lines().chain(expected.iter().copied()) {
        assert!(moved.contains(text), "{text}\nis missing in:\n{moved}");
    }
    assert!(!moved.contains("the same setting"), "{CONFIG} differs from a dev cluster:\n{moved}");

    let read_at_old_address = page.steps("Kill the active node").pop().unwrap();
    assert!(reader.run(&read_at_old_address).contains("s3cret"));

    reader.interrupt();
    reader.follow(&page, "Stop the old cluster");
    reader.interrupt();

    let mut second_start = page.steps(PLUGIN).pop().unwrap();
    second_start.command = format!("! ({})", second_start.command);
    reader.variables.clone_from(variables);
    let refusal = reader.run(&second_start);
    assert!(refusal.contains("give it an empty storage"), "{refusal}");
}

/// Returns the stanzas of a section, each with the values and the address of its emulator.
fn emulated(heading: &str, emulators: &[String]) -> String {
    let key = |line: &str| line.split_once('=').map(|(key, _)| key.trim().to_owned());
    let leads_to_emulator = |line: &&str| key(line).is_some_and(|it| EMULATOR_KEYS.contains(&&*it));

    let block = Page::read(PAGE).code(heading, "hcl");
    let mut lines = Vec::new();
    for (index, stanza) in block.split("\n\n").enumerate() {
        let settings = || emulators[index].lines().filter(|line| line.contains('='));
        for line in stanza.lines() {
            if line == "}" {
                lines.extend(settings().filter(leads_to_emulator));
            }
            lines.push(settings().find(|own| key(own) == key(line)).unwrap_or(line));
        }
    }
    lines.join("\n")
}

#[test]
fn the_tour_has_eight_commands_and_starts_like_the_readme() {
    let mut steps = Page::read(PAGE).blocks().concat();
    steps.retain(|step| !is_shell_setup(step));

    assert_eq!(steps.len(), 8);
    assert_eq!(steps[0].command, Page::read("README.md").blocks()[0][0].command);
}

#[test]
fn the_cluster_moves_to_a_plugin() {
    let expected = [
        "(storage raft, seal static)",
        "(storage wasm-file, seal shamir)",
        "has 3 nodes, and the new one 1; use a storage backend with an HA lock",
        "This deletes all policies and tokens of the new cluster",
        "has 0 seals for auto-unseal",
        "Done, with 1 warning",
    ];
    take_tour(&own_host(10), &plugin_stanzas(), &Variables::new(), &expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_moves_to_etcd() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanzas = emulated("etcd", &[etcd.stanza("storage")]);

    let expected = ["(storage etcd, seal shamir)", "add nodes until it has 2"];
    take_tour(&own_host(11), &stanzas, &Variables::new(), &expected);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_cluster_moves_to_azure() {
    let blobs = Service::start(Cloud::Azure);
    let kms = Kms::azure().await;
    let stanzas = emulated("Azure", &[blobs.stanza(BUCKET), kms.stanza("")]);

    take_tour(&own_host(12), &stanzas, &kms.variables, &["(storage azure, seal azurekeyvault)"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_cluster_moves_to_aws() {
    let dynamodb = Dynamodb::start();
    let kms = Kms::aws().await;
    let storage = dynamodb.stanza_for("server", "table = \"vault-dynamodb-backend\"");
    let stanzas = emulated("AWS", &[storage, kms.stanza("")]);

    take_tour(&own_host(13), &stanzas, &kms.variables, &["(storage dynamodb, seal awskms)"]);
}
