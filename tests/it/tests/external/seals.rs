//! Tests of KMS plugins as seals. The program in `external/kms` consists of OpenBao's wrappers.

use std::{fs, process::Command};

use client::Client;
use serde_json::json;
use tempfile::TempDir;
use testkit::{poll::until, vault::Vault};

use super::{PROBE, data, ended, stanza};
use crate::{
    cluster::{nodes::Cluster, raft::RaftSettings},
    import::harness::{Destination, OldVault},
    support::{FILE, INMEM, TestServer, binary, isolated, one_recovery_key},
};

const KMS: &str = "kms-plugin-probe";
const STATIC: &str = "seal \"static\" {\n current_key_id = \"a\"\n current_key = \
                      \"1111111111111111111111111111111111111111111111111111111111111111\"\n}\n";

/// Returns the stanza of the plugin `local`, which needs no service.
pub(crate) fn local_plugin(argument: &str) -> String {
    stanza("kms", "local", KMS, &format!("args = [{argument:?}]"))
}

/// Returns a seal of the plugin `local`, whose key consists of this letter.
fn local_seal(letter: &str) -> String {
    format!("seal \"local\" {{ key = \"{}\" }}\n", letter.repeat(32))
}

fn transit_plugin(arguments: &str, address: &str) -> String {
    let grant = format!("grant \"tcp\" \"kms\" {{ address = {address:?} }}");
    stanza("kms", "transit", KMS, &format!("args = [\"transit\", {arguments}]\n{grant}"))
}

fn transit_seal(kms: &Vault) -> String {
    format!(
        "seal \"transit\" {{\n address = \"http://{}\"\n token = {:?}\n key_name = \"unseal\"\n \
         mount_path = \"transit/\"\n disable_renewal = true\n}}\n",
        kms.address(),
        kms.root_token()
    )
}

/// Runs a command with `-config`. Returns whether it has succeeded, and its output.
fn run(config: &str, words: &[&str], last: &[&str]) -> (bool, String) {
    let folder = TempDir::new().unwrap();
    let (path, mut command) = (folder.path().join("server.hcl"), Command::new(binary()));
    fs::write(&path, format!("{INMEM}{config}")).unwrap();
    command.env_clear().args(words).arg("-config").arg(path).args(last);
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.success(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Starts a server that unseals itself, and has a policy `kept`.
async fn start(stanzas: &str) -> (TestServer, Client) {
    let server = TestServer::with_config(&format!("{FILE}{stanzas}")).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    root.write("sys/policy/kept", &json!({"policy": "# kept"})).await.unwrap();
    (server, root)
}

fn replace(server: &TestServer, old: &str, new: &str) {
    let config = fs::read_to_string(server.config()).unwrap();
    assert!(config.contains(old), "{config}");
    fs::write(server.config(), config.replace(old, new)).unwrap();
}

async fn restart(server: &mut TestServer, root: &Client) {
    server.restart().await;
    server.active().await;
    data(root, "sys/policy/kept").await;
}

/// Returns the processes of a server's plugins, whose parents are its launchers.
fn plugins_of(server: &TestServer) -> Vec<u64> {
    let children = |parent: &u64| -> Vec<u64> {
        let is_child = |id: &u64| {
            let status = fs::read_to_string(format!("/proc/{id}/status"));
            status.is_ok_and(|it| it.contains(&format!("\nPPid:\t{parent}\n")))
        };
        let all = fs::read_dir("/proc").unwrap().flatten();
        all.filter_map(|it| it.file_name().to_str()?.parse().ok()).filter(is_child).collect()
    };
    let own = server.process().file_name().unwrap().to_str().unwrap().parse().unwrap();
    children(&own).iter().flat_map(children).collect()
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_wrappers_of_openbao_pass_the_conformance_suite() {
    for argument in ["plain", "envelope"] {
        let config = local_plugin(argument) + &local_seal("A");
        let (is_ok, text) = run(&config, &["plugin", "test", "-class=quick"], &["local"]);
        assert!(is_ok && text.contains(" 0 failed") && text.contains("K03 pass"), "{text}");
    }
    let kms = Vault::with_transit("");
    let config = transit_plugin("\"envelope\"", "*:*") + &transit_seal(&kms);
    let command = ["plugin", "test", "-class=quick", "-address-setting=address"];
    let (is_ok, text) = run(&config, &command, &["transit"]);
    assert!(is_ok && text.contains(" 0 failed") && text.contains("K07 pass"), "{text}");

    // A real server gets the plugin's arguments and grants.
    let config = transit_plugin("\"envelope\"", kms.address()) + &transit_seal(&kms);
    let (is_ok, text) = run(&config, &["plugin", "test", "-only=R"], &["transit"]);
    assert!(is_ok && text.contains("R01 pass"), "{text}");
}

#[test]
fn the_commands_name_what_is_wrong_with_a_plugin() {
    let (diagnose, good) = (["operator", "diagnose"], local_plugin("plain"));
    let (_, sha256) = super::program(KMS);
    for (config, words, wanted) in [
        (good.clone() + &local_seal("A"), &diagnose, "wraps and unwraps a key"),
        (good.clone() + &local_seal("!"), &diagnose, "cannot start with its settings"),
        (
            stanza("kms", "local", PROBE, "") + &local_seal("A"),
            &diagnose,
            "not of the kind \"kms\"",
        ),
        (good.replace(&sha256, &"0".repeat(64)), &diagnose, "has the digest"),
        (good.replace(&sha256, &"0".repeat(64)), &["plugin", "list"], "has the digest"),
        (good.repeat(2), &diagnose, "an earlier stanza has this name"),
    ] {
        let (_, text) = run(&config, words, &[]);
        assert!(text.contains(wanted), "{wanted}: {text}");
    }
}

#[tokio::test]
async fn a_plugin_opens_the_records_of_the_bundled_seal_and_the_reverse() {
    let kms = Vault::with_transit("");
    let plugin = transit_plugin("\"envelope\"", kms.address());
    let (mut server, root) = start(&format!("{plugin}{}", transit_seal(&kms))).await;
    assert_eq!(data(&root, "sys/plugins/runtime/transit").await["loader"], "program");
    replace(&server, &plugin, "# no plugin\n");
    restart(&mut server, &root).await;

    // A sealed KMS does not keep the server from starting.
    replace(&server, "# no plugin\n", &transit_plugin("", kms.address()));
    kms.write("sys/seal", &json!({}));
    server.restart().await;
    server.logged("Vault is sealed").await;
    kms.unseal();
    server.active().await;
    data(&root, "sys/policy/kept").await;
}

#[tokio::test]
async fn the_envelopes_of_several_seals_open_with_and_without_a_plugin() {
    let kms = Vault::with_transit("");
    let [plain, envelope] = ["", "\"envelope\""].map(|it| transit_plugin(it, kms.address()));
    for (before, after) in [("# none\n", plain.as_str()), (envelope.as_str(), "# none\n")] {
        let (mut server, root) = start(&format!("{before}{}", transit_seal(&kms))).await;
        root.write("sys/seals/spare", &json!({"secret_shares": 1, "secret_threshold": 1}))
            .await
            .unwrap();
        // The server renews its records after each start.
        restart(&mut server, &root).await;
        root.write("sys/rotate/root", &json!({})).await.unwrap();
        replace(&server, before, after);
        restart(&mut server, &root).await;
    }
}

#[tokio::test]
async fn a_reload_replaces_a_plugin_only_if_its_stanza_has_changed() {
    let (mut server, root) = start(&(local_plugin("envelope") + &local_seal("A"))).await;
    for (arguments, generation) in [("\nargs =", 1), ("env = [\"A=b\"]\nargs =", 2)] {
        replace(&server, "args =", arguments);
        server.reload().await;
        assert_eq!(data(&root, "sys/plugins/runtime/local").await["generation"], generation);
    }
    until("only one process is left", async || plugins_of(&server).len() == 1).await;
    restart(&mut server, &root).await;
}

#[tokio::test]
async fn a_plugin_is_one_of_several_seals_and_survives_its_end() {
    let (mut server, root) = start(&(local_plugin("envelope") + STATIC)).await;
    assert!(plugins_of(&server).is_empty());
    let has_seals = async |names: &[&str]| data(&root, "sys/seals").await["keys"] == json!(names);
    replace(&server, STATIC, &format!("{STATIC}{}", local_seal("A")));
    server.reload().await;
    until("the seal is added", async || has_seals(&["static", "local"]).await).await;
    until("only one process is left", async || plugins_of(&server).len() == 1).await;
    let process = plugins_of(&server)[0];
    assert!(Command::new("kill").args(["-KILL", &process.to_string()]).status().unwrap().success());
    root.write("sys/rotate/root", &json!({})).await.unwrap();

    replace(&server, STATIC, "");
    restart(&mut server, &root).await;
    until("the first seal is removed", async || has_seals(&["local"]).await).await;
    root.write("sys/rotate/root", &json!({})).await.unwrap();
    let process = plugins_of(&server)[0];
    server.kill_and_restart().await;
    ended(process).await;
    server.active().await;

    replace(&server, &local_seal("A"), &local_seal("B"));
    server.restart().await;
    server.logged("message authentication failed").await;
    assert!(server.client(None).seal_status().await.unwrap().sealed);
}

#[tokio::test]
async fn a_plugin_restarts_when_its_granted_file_appears() {
    let grant = "grant \"dir\" \"a\" { path = \"{folder}/token\" }";
    let (server, root) = start(&(stanza("kms", "local", KMS, grant) + &local_seal("A"))).await;
    server.logged("a granted path does not exist").await;
    let process = plugins_of(&server)[0];
    fs::write(server.folder().join("token"), "a").unwrap();
    root.write("sys/rotate/root", &json!({})).await.unwrap();
    ended(process).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_join_and_restore_a_snapshot_with_a_plugin() {
    let stanzas = local_plugin("envelope") + &local_seal("A");
    let settings = RaftSettings { stanzas: &stanzas, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let (node, folder) = (&cluster[cluster.active().await], TempDir::new().unwrap());
    for verb in ["save", "restore"] {
        let mut command = isolated(binary());
        command.args(["operator", "raft", "snapshot", verb]).arg(folder.path().join("a.snap"));
        command.env("VAULT_ADDR", node.server.url()).env("VAULT_TOKEN", &cluster.keys.root_token);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    cluster.wait_until_serving().await;
}

#[tokio::test]
async fn a_vault_with_an_auto_unseal_moves_to_a_plugin() {
    let kms = Vault::with_transit("");
    let seal = transit_seal(&kms);
    let mut vault = OldVault::start("2.0.1", &format!("{}{seal}", OldVault::FILE)).await;
    vault.api.write("sys/policy/kept", json!({"policy": "# kept"})).await;
    vault.stop().await;
    let destination =
        Destination::new(&vault, &format!("{FILE}{seal}{}", transit_plugin("", kms.address())));
    let imported = destination.import(&vault, &vault.config(), &[]).await;
    assert!(imported.succeeded, "{}", imported.text);
    let _server = destination.start(&vault).await;
    assert_eq!(vault.api.read("sys/policy/kept").await["rules"], "# kept");
}
