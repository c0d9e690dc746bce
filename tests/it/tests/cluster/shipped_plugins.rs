//! Tests of the archive of plugin files, on a server that is built without its four providers.
//!
//! `tests/run plugin_files` builds the archive and the server.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::json;
use tempfile::TempDir;

use self::{
    Backend::{Etcd, Raft},
    Cloud::{Aws, Azure},
    Form::{Native, Wasm},
};
use super::{
    nodes::{Cluster, NODES, start_server_with},
    raft::node_id,
    store::{Store, StoreKind},
};
use crate::{auto_unseal::kms::Kms, setup::machine::Machine, support::binary};

/// Variable with the folder of the archive and the server.
const BUILT: &str = "STRONGROOM_PLUGIN_FILES";
/// Name of the archive without its extension, and of the folder in it.
const ARCHIVE: &str = "strongroom-plugins";
/// Folder in which the stanzas of the archive expect it to be unpacked.
const PREFIX: &str = "/usr/local/lib";

#[derive(Clone, Copy, Eq, PartialEq)]
enum Backend {
    Raft,
    Etcd,
}

#[derive(Clone, Copy)]
enum Cloud {
    Aws,
    Azure,
}

/// The form of the seal. A storage backend is always a native library.
#[derive(Clone, Copy)]
enum Form {
    Native,
    Wasm,
}

/// The unpacked archive, and the server that lacks its providers.
struct Shipped {
    program: PathBuf,
    prefix: TempDir,
}

impl Shipped {
    /// Unpacks the archive. Notes that the test is left out if there is none.
    fn unpack() -> Option<Self> {
        let Some(built) = env::var_os(BUILT).map(PathBuf::from) else {
            testkit::skip("needs the target wasm32-wasip2 and the archive: tests/run slow");
            return None;
        };

        let prefix = TempDir::new().unwrap();
        let archive = built.join(format!("{ARCHIVE}.tar.gz"));
        run(Command::new("tar").arg("-xf").arg(archive), prefix.path());
        Some(Self { program: built.join("strongroom"), prefix })
    }

    fn folder(&self) -> PathBuf {
        self.prefix.path().join(ARCHIVE)
    }

    /// Returns the stanzas that the archive has for a plugin file.
    fn stanzas(&self, file: &str) -> String {
        let text = fs::read_to_string(self.folder().join(format!("{file}.hcl"))).unwrap();
        text.replace(PREFIX, self.prefix.path().to_str().unwrap())
    }

    /// Returns the stanzas that replace the stanza of a bundled seal.
    fn seal(&self, kms: &Kms, form: Form) -> String {
        match form {
            Native => self.stanzas(&format!("{}.so", kms.label)) + &kms.stanza(""),
            Wasm => {
                const GRANT: &str = "\"key\" {\n";
                let stanzas = self.stanzas(&format!("{}.wasm", kms.label));
                let (head, grant) = stanzas.split_once(GRANT).unwrap();
                let (_examples, tail) = grant.split_once('}').unwrap();
                format!("{head}{GRANT}{}}}{tail}", kms.settings)
            }
        }
    }
}

/// Runs a command that must succeed in a folder, and returns its standard output.
fn run(command: &mut Command, folder: &Path) -> String {
    let output = command.current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// A storage backend and a seal, with the running KMS.
struct Combination {
    backend: Backend,
    kms: Kms,
    form: Form,
    shipped: Shipped,
}

impl Combination {
    async fn start(backend: Backend, cloud: Cloud, form: Form, shipped: Shipped) -> Self {
        let kms = match cloud {
            Aws => Kms::aws().await,
            Azure => Kms::azure().await,
        };
        Self { backend, kms, form, shipped }
    }

    fn storage_label(&self) -> &'static str {
        if self.backend == Raft { "raft" } else { "etcd" }
    }

    /// Returns the stanzas that load both providers, including that of the seal.
    fn plugin_stanzas(&self) -> String {
        let storage = self.shipped.stanzas(&format!("{}.so", self.storage_label()));
        storage + &self.shipped.seal(&self.kms, self.form)
    }

    /// Forms a new cluster of this program. `stanzas` has the seal and the plugins.
    async fn form_cluster(&self, program: &Path, stanzas: &str) -> Cluster {
        let store = match self.backend {
            Raft => None,
            Etcd => Some(Store::start(StoreKind::Etcd).await),
        };

        let mut servers = Vec::new();
        let mut join = String::new();
        for number in 0..NODES {
            let storage = match &store {
                Some(etcd) => etcd.stanza("storage") + "ha_lock_ttl = 4\n",
                None => format!(
                    "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = {:?}\n{join}}}\n",
                    node_id(number)
                ),
            };
            let variables = self.kms.variables.clone();
            let (server, link) =
                start_server_with(&(storage + stanzas), program.to_owned(), None, variables).await;
            join += &format!(" retry_join {{ leader_api_addr = {:?} }}\n", server.url());
            servers.push((server, link));
        }

        let cluster = Cluster::form(servers, store.into_iter().collect()).await;
        assert!(cluster.keys.keys.is_empty(), "only the seal can unseal a node");
        if self.backend == Raft {
            let autopilot = json!({"server_stabilization_time": "1s"});
            let path = "sys/storage/raft/autopilot/configuration";
            cluster[0].root.write(path, &autopilot).await.unwrap();
            cluster.all_vote().await;
        }
        cluster
    }

    /// Checks that the active node uses the files of the archive.
    async fn assert_loaded(&self, cluster: &Cluster) {
        let seal_loader = match self.form {
            Native => "native",
            Wasm => "wasm",
        };

        let root = &cluster[cluster.active().await].root;
        for (name, loader) in [(self.storage_label(), "native"), (self.kms.label, seal_loader)] {
            let reply = root.read(&format!("sys/plugins/runtime/{name}")).await.unwrap().unwrap();
            assert_eq!(reply.data().unwrap()["loader"], loader, "{name}");
        }
    }

    /// Forms a cluster from the plugin files, kills its active node, and then all nodes.
    async fn survives_a_failover_and_a_cold_restart(&self) {
        let mut cluster = self.form_cluster(&self.shipped.program, &self.plugin_stanzas()).await;
        self.assert_loaded(&cluster).await;

        let killed = cluster.active().await;
        cluster.put(killed, "before").await;
        cluster.kill(killed);
        let active = cluster.active_except(killed).await;
        cluster.assert_value(active, "before").await;

        cluster.put(active, "after").await;
        cluster.restart(killed).await;
        assert_value_everywhere(&cluster, "after").await;

        cold_restart(&mut cluster).await;
        assert_value_everywhere(&cluster, "after").await;
    }

    /// Lets the bundled providers write a secret, and changes one node after the other.
    async fn opens_bundled_data(&self) {
        let bundled_seal = self.kms.stanza("");
        let mut cluster = self.form_cluster(&binary(), &bundled_seal).await;
        cluster.put(cluster.active().await, "bundled").await;

        for number in 0..NODES {
            cluster.end("TERM", &[number]);
            let server = &mut cluster[number].server;
            let config = fs::read_to_string(server.config()).unwrap();
            let config = config.replace(&bundled_seal, &self.plugin_stanzas());
            fs::write(server.config(), config).unwrap();
            server.program.clone_from(&self.shipped.program);

            cluster.restart(number).await;
            assert_value_everywhere(&cluster, "bundled").await;
        }
        self.assert_loaded(&cluster).await;
    }
}

/// Kills all nodes, starts them again, and waits until they have unsealed themselves.
async fn cold_restart(cluster: &mut Cluster) {
    cluster.end("KILL", &Vec::from_iter(0..NODES));
    for number in 0..NODES {
        cluster[number].server.launch();
    }
    for number in 0..NODES {
        cluster.unseal(number).await;
    }
}

async fn assert_value_everywhere(cluster: &Cluster, value: &str) {
    cluster.wait_until_serving().await;
    for number in 0..NODES {
        cluster.assert_value(number, value).await;
    }
}

/// Defines a test for each combination.
macro_rules! combinations {
    ($($name:ident: $backend:expr, $cloud:expr, $form:expr;)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "slow: tests/run full runs it"]
        async fn $name() {
            let Some(shipped) = Shipped::unpack() else { return };
            let combination = Combination::start($backend, $cloud, $form, shipped).await;

            combination.survives_a_failover_and_a_cold_restart().await;
            combination.opens_bundled_data().await;
        }
    )*};
}

combinations! {
    raft_with_native_aws: Raft, Aws, Native;
    raft_with_native_azure: Raft, Azure, Native;
    raft_with_wasm_aws: Raft, Aws, Wasm;
    raft_with_wasm_azure: Raft, Azure, Wasm;
    etcd_with_native_aws: Etcd, Aws, Native;
    etcd_with_native_azure: Etcd, Azure, Native;
    etcd_with_wasm_aws: Etcd, Aws, Wasm;
    etcd_with_wasm_azure: Etcd, Azure, Wasm;
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_server_lacks_the_providers_of_the_archive() {
    let Some(shipped) = Shipped::unpack() else { return };

    let bundled = run(Command::new(&shipped.program).args(["plugin", "list"]), &shipped.folder());
    assert!(bundled.contains("inmem"), "{bundled}");
    for name in ["raft", "etcd", "awskms", "azurekeyvault"] {
        assert!(!bundled.contains(name), "{bundled}");
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn setup_prefers_raft_also_as_a_plugin_file() {
    let Some(shipped) = Shipped::unpack() else { return };
    // A wrong choice of etcd would connect to its usual port on this machine.
    fs::remove_file(shipped.folder().join("etcd.so")).unwrap();
    let mut machine = Machine::new();
    machine.program.clone_from(&shipped.program);

    let directory = format!("-plugin-directory={}", shipped.folder().display());
    machine.json(&["-first", "-nodes=1", &directory]);

    let config = fs::read_to_string(machine.dir.join("strongroom.hcl")).unwrap();
    assert!(config.contains("plugin \"storage\" \"raft\""), "{config}");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_archive_has_checksums_and_licenses() {
    let Some(shipped) = Shipped::unpack() else { return };
    let folder = shipped.folder();

    let checked = run(Command::new("sha256sum").args(["--check", "SHA256SUMS"]), &folder);
    assert_eq!(checked.matches(": OK").count(), 6);

    assert!(folder.join("LICENSE").exists());
    let licenses = run(Command::new("zcat").arg("third-party-licenses.txt.gz"), &folder);
    for name in ["openraft", "etcd-client", "aws-sdk-kms", "azure_core", "wit-bindgen"] {
        assert!(licenses.contains(&format!("{name} ")), "{name}");
    }
    assert!(!licenses.contains("cranelift-codegen "), "only the server has this crate");
}
