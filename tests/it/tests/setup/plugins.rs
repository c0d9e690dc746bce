//! Tests of nodes that join a cluster whose providers come from plugin files.

use std::{fs, path::Path};

use super::{
    locks::database,
    machine::{Cluster, Machine, eventually, text},
    providers::{setting_flags, static_seal, words},
};
use crate::{
    auto_unseal::{granted_keys, kms::Kms},
    cluster::raft_plugin,
    external,
    plugin::projects::plugin_stanza,
};

const TRUST: &str = "trust = \"full\"";
/// The flag for the working directory of a machine.
const DIRECTORY: &str = "-plugin-directory=.";

fn configuration(node: &Machine) -> String {
    fs::read_to_string(node.dir.join("strongroom.hcl")).unwrap()
}

/// Restarts the first node with another configuration.
fn reconfigure(cluster: &Cluster, config: &str, flags: &[&str]) {
    cluster.first.kill_server();
    fs::write(cluster.first.dir.join("strongroom.hcl"), config).unwrap();
    cluster.first.json(flags);
    cluster.expect_secret(&cluster.first);
}

/// Returns the configuration that a node would get.
fn dry_run(node: &Machine, flags: &[&str]) -> String {
    let shown = node.json(&[flags, &["-dry-run"]].concat());
    shown["configuration"].as_str().unwrap().to_owned()
}

/// Returns the messages of a run that changes nothing.
fn messages(node: &Machine, flags: &[&str]) -> String {
    text(&node.wizard(&[flags, &["-dry-run"]].concat()).output().unwrap().stderr)
}

/// Checks that a configuration loads the file of this name from the machine's directory.
fn assert_loads(config: &str, node: &Machine, stanza: &str, file: &str) {
    let path = node.home().canonicalize().unwrap().join(file);
    assert!(config.contains(&format!("plugin {stanza} {{\n  path   = {path:?}\n")), "{config}");
}

/// Joins a node whose file of grants has the secret `CANARY`, which only its configuration may get.
fn join_with_canary(node: &Machine, flags: &[&str]) {
    let shown = dry_run(node, flags);
    assert!(shown.contains("(secret)") && !shown.contains("CANARY"), "{shown}");

    assert_eq!(node.json(flags)["state"], "standby");
    for (path, (content, _)) in node.files() {
        assert_eq!(content.contains("CANARY"), path.ends_with("strongroom.hcl"), "{path:?}");
    }
}

#[test]
fn a_node_loads_the_library_of_its_cluster_only_from_its_own_directory() {
    let seal = static_seal("ab");
    let cluster = Cluster::found(&words(&seal));
    cluster.write_secret();

    let library = raft_plugin::library();
    let plugin = plugin_stanza("storage", "raft", &library, TRUST);
    let spare = format!(
        "seal \"static\" {{\n name = \"spare\"\n priority = 2\n current_key_id = \"two\"\n \
         current_key = {:?}\n}}\n",
        "cd".repeat(32)
    );
    reconfigure(&cluster, &(configuration(&cluster.first) + &plugin + &spare), &[]);

    // The file exists at the cluster's path, and the binary has the backend too.
    let node = Machine::new();
    let join = cluster.join_flag();
    node.leaves_nothing(&[&join, &seal[2]], "give its directory with -plugin-directory");
    assert!(messages(&node, &[&join]).contains("has the seals [\"static\", \"spare\"]"));

    let flags = [&join, &seal[2], DIRECTORY];
    fs::copy(granted_keys::component("awskms"), node.home().join("raft.so")).unwrap();
    node.leaves_nothing(&flags, "has no file with this digest");

    let content = fs::read(&library).unwrap();
    fs::write(node.home().join("build.so"), [&content[..], &[0]].concat()).unwrap();
    let output = node.wizard(&[&flags[..], &["-dry-run"]].concat()).output().unwrap();
    let printed = text(&output.stderr);
    assert!(output.status.success() && printed.contains("build.so, which is another"), "{printed}");

    fs::write(node.home().join("copy.so"), content).unwrap();
    assert_eq!(node.json(&flags)["state"], "standby");
    assert_loads(&configuration(&node), &node, "\"storage\" \"raft\"", "copy.so");
    cluster.expect_secret(&node);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_node_gets_the_file_of_the_lock() {
    let (_database, url) = database();
    let cluster = Cluster::found(&["-storage=postgresql", &url, "-ha-storage=raft"]);
    cluster.write_secret();

    let plugin = plugin_stanza("storage", "raft", &raft_plugin::library(), TRUST);
    let unseal = cluster.unseal_flag();
    reconfigure(&cluster, &(configuration(&cluster.first) + &plugin), &[&unseal]);

    let node = Machine::new();
    let join = cluster.join_flag();
    node.leaves_nothing(&[&join, &url], "loads the ha-lock \"raft\" from the plugin file");

    fs::copy(raft_plugin::library(), node.home().join("raft.so")).unwrap();
    assert_eq!(node.json(&[&join, &url, &unseal, DIRECTORY])["state"], "standby");
    assert_loads(&configuration(&node), &node, "\"storage\" \"raft\"", "raft.so");
}

/// Founds a cluster with the bundled seal, and returns it with its configuration without that seal.
fn found_with(kms: &Kms) -> (Cluster, String) {
    let mut first = Machine::new();
    first.variables = granted_keys::variables(kms);
    let mut flags = setting_flags("seal-setting", &kms.settings);
    flags.push("-seal=awskms".to_owned());

    let cluster = Cluster::found_on(first, &words(&flags));
    cluster.write_secret();

    let config = configuration(&cluster.first);
    let (before, rest) = config.split_once("seal \"awskms\" {").unwrap();
    let (_, after) = rest.split_once("}\n").unwrap();
    (cluster, format!("{before}{after}"))
}

fn machine_with(kms: &Kms, component: &Path) -> Machine {
    let mut node = Machine::new();
    node.variables = granted_keys::variables(kms);
    fs::copy(component, node.home().join("awskms.wasm")).unwrap();
    node
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_gets_the_sandboxed_seal_with_its_grant_but_without_secrets() {
    let kms = Kms::aws_with(&["--ideal"]).await;
    let (cluster, config) = found_with(&kms);

    let component = granted_keys::component("awskms");
    let secrets = " access_key = \"AKIAFIRST\"\n secret_key = \"CANARY\"\n";
    let grant = granted_keys::grant("awskms", &format!("{}{secrets}", kms.settings));
    let rights = format!("{grant}\n limits {{ instances = 2 }}");
    let plugin = plugin_stanza("seal", "awskms", &component, &rights);
    reconfigure(&cluster, &format!("{config}{plugin}seal \"awskms\" {{}}\n"), &[]);

    let node = machine_with(&kms, &component);
    let join = cluster.join_flag();
    node.leaves_nothing(&[&join], "loads the seal \"awskms\" from the plugin file");
    node.leaves_nothing(&[&join, DIRECTORY], "give it with -seal-setting=access_key=VALUE");

    let own =
        [DIRECTORY, "-seal-setting=access_key=AKIAOWN", "-seal-setting=secret_key=OWN-SECRET"];
    assert_eq!(node.json(&[&own[..], &[&join]].concat())["state"], "standby");

    let written = configuration(&node);
    assert_loads(&written, &node, "\"seal\" \"awskms\"", "awskms.wasm");
    for part in ["grant \"aws-kms\" \"key\"", "instances = \"2\"", "seal \"awskms\" {\n}"] {
        assert!(written.contains(part), "{part} is not in {written}");
    }
    for (path, (content, _)) in node.files() {
        assert!(!content.contains("CANARY"), "{path:?}");
        assert_eq!(content.contains("OWN-SECRET"), path.ends_with("strongroom.hcl"), "{path:?}");
    }

    // The bundled seal proves the key, but the node gets the form of the cluster.
    let third = machine_with(&kms, &component);
    let address = format!("-join-address={}", cluster.first.address);
    let settings = setting_flags("seal-setting", &kms.settings);
    let shown =
        dry_run(&third, &[&words(&settings)[..], &own, &[&address, "-seal=awskms"]].concat());
    assert_loads(&shown, &third, "\"seal\" \"awskms\"", "awskms.wasm");
    assert!(!shown.contains("OWN-SECRET"), "{shown}");

    // A node that proves the key with its own identity needs none of the cluster's secrets.
    let flags = [&words(&settings)[..], &[DIRECTORY, &address, "-seal=awskms"]].concat();
    let shown = dry_run(&third, &flags);
    assert!(shown.contains("kms_key_id") && !shown.contains("access_key"), "{shown}");

    // The settings of the proof stay out of the plugin's seal, and the command can be repeated.
    let own_grant = granted_keys::grant("awskms", &kms.settings);
    fs::write(third.home().join("awskms.wasm.grants"), own_grant).unwrap();
    for _ in 0..2 {
        assert_eq!(third.json(&flags)["state"], "standby");
    }
    assert!(configuration(&third).contains("seal \"awskms\" {\n}"), "{}", configuration(&third));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn only_the_operator_of_a_node_grants_a_directory_or_a_variable() {
    let kms = Kms::aws_with(&["--ideal"]).await;
    let (cluster, config) = found_with(&kms);

    let component = granted_keys::component("awskms");
    let key = granted_keys::grant("awskms", &kms.settings);
    let add_grant = |grant: &str| {
        let plugin = plugin_stanza("seal", "awskms", &component, &format!("{key}\n {grant}"));
        reconfigure(&cluster, &format!("{config}{plugin}seal \"awskms\" {{}}\n"), &[]);
    };

    let node = machine_with(&kms, &component);
    add_grant("grant \"env\" \"AWS_ACCESS_KEY_ID\" {}");
    let printed = messages(&node, &[&cluster.join_flag(), DIRECTORY]);
    assert!(printed.contains("only you can give") && printed.contains("\"env\""), "{printed}");

    add_grant(&format!("grant \"dir\" \"/data\" {{ path = {:?} }}", cluster.first.home()));
    let flags = [&cluster.join_flag(), DIRECTORY];
    let printed = messages(&node, &flags);
    let (_, blocks) =
        printed.split_once("awskms.wasm.grants, with the values for this machine:").unwrap();

    let [theirs, ours] = [&cluster.first, &node].map(|it| it.home().to_str().unwrap());
    let with_secrets = "access_key = \"AKIAOWN\"  secret_key = \"CANARY\"  kms_key_id";
    let blocks = blocks.replace(theirs, ours).replace("kms_key_id", with_secrets);
    fs::write(node.home().join("awskms.wasm.grants"), blocks).unwrap();

    let shown = dry_run(&node, &flags);
    assert!(shown.contains("grant \"dir\" \"/data\"") && !shown.contains(theirs), "{shown}");
    join_with_canary(&node, &flags);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_node_runs_the_kms_program_of_its_cluster_only_with_its_own_stanza_lines() {
    let cluster = Cluster::found(&[]);
    cluster.write_secret();

    let key = "A".repeat(32);
    let seal = format!("seal \"local\" {{ key = {key:?} }}\n");
    let config = configuration(&cluster.first) + &external::seals::local_plugin("plain") + &seal;
    cluster.first.kill_server();
    fs::write(cluster.first.dir.join("strongroom.hcl"), config).unwrap();

    // The wizard starts the server, and waits for the end of the migration.
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.first.json(&[]));
        for share in cluster.keys["keys"].as_array().unwrap().iter().take(3) {
            let unseal = ["operator", "unseal", "-migrate", share.as_str().unwrap()];
            let enter = || cluster.attempt(&cluster.first, &unseal).status.success().then_some(());
            eventually("an accepted key", enter);
        }
    });
    cluster.expect_secret(&cluster.first);

    let node = Machine::new();
    let flags = [&cluster.join_flag(), DIRECTORY, &format!("-seal-setting=key={key}")];
    node.leaves_nothing(&flags, "has no file with this digest");

    fs::copy(external::program("kms-plugin-probe").0, node.home().join("kms")).unwrap();
    node.leaves_nothing(&flags, "kms.grants");

    fs::write(node.home().join("kms.grants"), "args = [\"plain\"]\nenv = [\"PIN=CANARY\"]")
        .unwrap();
    join_with_canary(&node, &flags);
    assert_loads(&configuration(&node), &node, "\"kms\" \"local\"", "kms");
}
