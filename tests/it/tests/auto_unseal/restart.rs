//! Tests that the health of a running node says whether it could start again.

use std::{fs, path::Path, process::Command};

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::authority::Authority;

use super::{hsm, kms::Kms};
use crate::{
    cluster::{
        nodes::Cluster,
        store::{Store, StoreKind},
    },
    diagnose::diagnose,
    external::seals::local_plugin,
    plugin::projects::plugin_stanza,
    support::{
        FILE, KillOnDrop, RAFT, TestServer, Variables, binary, cluster_listener, free_address,
        one_recovery_key, serve,
    },
};

const OFTEN: &str =
    " health_check_interval = \"300ms\"\n health_check_interval_unhealthy = \"300ms\"\n";
/// The conditions that the check causes.
const CODES: [&str; 4] = ["restart", "restart-untested", "seal", "seal-migration"];

async fn start(text: &str, variables: Variables) -> (TestServer, Client) {
    let server = TestServer::launch_at(free_address(), text, &cluster_listener(), variables);
    server.ready().await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    (server, root)
}

fn static_seal(key: &str) -> String {
    format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = \"{key}\"\n}}\n")
}

/// Returns the value of the first metric that begins with `name`.
async fn metric(root: &Client, name: &str) -> u64 {
    let request = ApiRequest::get("sys/metrics").query("format", "prometheus");
    let text = root.send(&request).await.unwrap().text;
    let line = text.lines().find(|line| line.starts_with(name));
    line.map_or(0, |line| line.rsplit_once(' ').unwrap().1.parse().unwrap())
}

/// Waits until the active node reports only this code, or none. It must stay in the load balancer.
async fn reports(server: &TestServer, root: &Client, wanted: Option<&str>) {
    let is_reported = async |client: &Client| {
        assert_eq!(client.health().await.unwrap().status, 200);
        for code in CODES {
            let count = metric(root, &format!("vault_health_conditions{{code=\"{code}\"")).await;
            if (count > 0) != (wanted == Some(code)) {
                return false;
            }
        }
        true
    };
    server.until(&format!("report {wanted:?}"), is_reported).await;
}

fn replace(path: &Path, content: impl AsRef<[u8]>) {
    fs::write(path.with_extension("new"), content).unwrap();
    fs::rename(path.with_extension("new"), path).unwrap();
}

/// Changes the configuration file, and returns its previous text.
fn edit(server: &TestServer, from: &str, to: &str) -> String {
    let text = fs::read_to_string(server.config()).unwrap();
    assert!(text.contains(from), "{from} is not in {text}");
    replace(server.config(), text.replacen(from, to, 1));
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_stanza_is_reported_without_a_reload() {
    let seal = static_seal(&"07".repeat(32));
    let audit = "audit \"file\" \"a\" { options { file_path = \"/dev/null/a\" } }\nstorage ";
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = format!("cluster_address = \"{}\" #", taken.local_addr().unwrap());
    let mut cases = Vec::new();
    for (from, to, cause) in [
        (seal.as_str(), "", "would stay sealed"),
        ("\"0707", "\"0808", "no configured static key"),
        ("storage ", "storage { ", "server.hcl:"),
        ("/data\"", "/other\"", "does not lead to the data"),
        ("path = ", "node_id = \"other\" path = ", "node_id"),
        ("cluster_address", &taken, "cannot listen on"),
        ("storage ", audit, "cannot write the audit file"),
    ] {
        let text = format!("{RAFT}{seal}");
        let from = from.to_owned();
        let case = async move {
            let (server, root) = start(&text, Vec::new()).await;
            let original = edit(&server, &from, to);
            reports(&server, &root, Some("restart")).await;

            replace(server.config(), original);
            reports(&server, &root, None).await;
            let log = server.log();
            let is_begin = |it: &&str| it.contains("a restart of") && !it.contains("has ended");
            let lines: Vec<_> = log.lines().filter(is_begin).collect();
            assert!(lines.len() == 1 && lines[0].contains(cause), "{cause}: {lines:?}");
            assert!(!server.folder().join("other").exists());
        };
        cases.push(case);
    }
    futures_util::future::join_all(cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_without_the_seal_is_a_problem_and_a_staged_migration_a_warning() {
    let seal = static_seal(&"07".repeat(32));
    let (mut server, root) = start(&format!("{FILE}{seal}"), Vec::new()).await;
    let original = edit(&server, &seal, "");
    server.reload().await;
    reports(&server, &root, Some("restart")).await;

    replace(
        server.config(),
        original.replace("current_key_id", "disabled = true\n current_key_id"),
    );
    reports(&server, &root, Some("seal-migration")).await;
    server.stop();
    assert!(server.starts().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_data_directory_is_reported_with_its_full_path() {
    let storage = RAFT.replace("path = ", "node_id = \"data\" path = ");
    let (mut server, _) = start(&(storage + &static_seal(&"07".repeat(32))), Vec::new()).await;
    server.kill_and_restart().await;
    server.active().await;

    let data = server.folder().join("data");
    fs::rename(&data, server.folder().join("moved")).unwrap();
    server.reload().await;
    server.logged(&format!("{} no longer exists", data.display())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_read_again_and_new_code_does_not_run() {
    let files = Authority::default();
    files.issue("node", "root", "/CN=node", &["subjectAltName=DNS:node"]);
    let [key, certificate, tls_key, library] =
        ["seal", "node.pem", "node.key", "a.so"].map(|it| files.path(it));
    fs::write(&key, [7; 32]).unwrap();
    fs::copy(testkit::native::storage_file(), &library).unwrap();

    let plugin = || plugin_stanza("storage", "file", &library, "trust = \"full\"");
    let text = format!(
        "{FILE}{}{}listener \"tcp\" {{\n address = {:?}\n tls_cert_file = {certificate:?}\n tls_key_file = {tls_key:?}\n}}\n",
        plugin(),
        static_seal(&format!("file://{}", key.display()))
            .replace('}', "health_check_enabled = false\n}"),
        free_address()
    );
    let (server, root) = start(&text, Vec::new()).await;
    for (file, code) in [(&key, "seal"), (&tls_key, "restart"), (&library, "restart")] {
        let content = fs::read(file).unwrap();
        replace(file, [8; 32]);
        reports(&server, &root, Some(code)).await;
        replace(file, content);
        reports(&server, &root, None).await;
    }

    let maps = || {
        fs::read_to_string(server.process().join("maps"))
            .unwrap_or_default()
            .matches("r-xp")
            .count()
    };
    let libraries = maps();
    let loaded = plugin();
    replace(&library, [fs::read(&library).unwrap(), vec![0]].concat());
    edit(&server, &loaded, &plugin());
    reports(&server, &root, Some("restart-untested")).await;
    assert_eq!(maps(), libraries);
    server.reload().await;
    reports(&server, &root, None).await;

    fs::remove_file(server.config()).unwrap();
    reports(&server, &root, Some("restart-untested")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_reports_a_shared_storage_with_other_data() {
    let cluster = Cluster::start(StoreKind::Etcd).await;
    cluster.wait_until_serving().await;
    let number = cluster.active().await;
    let active = &cluster[number];
    let standby = &cluster[usize::from(number == 0)].server;
    let is_reported = async || {
        let report =
            active.root.send(&ApiRequest::get("sys/ha-status/connectivity")).await.unwrap();
        report.check().unwrap().text.contains("a restart of this node")
    };

    edit(standby, "ha_enabled", "path = \"other/\"\n ha_enabled");
    standby.until("report its storage", async |_| is_reported().await).await;
    let health = ApiRequest::get("sys/health").query("standbyok", "true");
    assert_eq!(standby.client(None).send(&health).await.unwrap().status, 200);

    edit(standby, "path = \"other/\"", "request_timeout = \"9s\"");
    standby.until("accept its storage", async |_| !is_reported().await).await;
}

#[test]
fn pipes_are_read_only_once() {
    let folder = TempDir::new().unwrap();
    let [config, key, log, run] = ["config", "key", "log", "run"].map(|it| folder.path().join(it));
    assert!(Command::new("mkfifo").args([&config, &key]).status().unwrap().success());
    fs::create_dir(&run).unwrap();

    let output = fs::File::create(&log).unwrap();
    let _server = KillOnDrop(serve(&config).env_clear().stderr(output).spawn().unwrap());
    let seal = static_seal(&format!("file://{}", key.display()));
    fs::write(config, format!("storage \"inmem\" {{}}\n{seal}pid_file = {:?}", run.join("pid")))
        .unwrap();
    fs::write(key, [7; 32]).unwrap();

    // The check still watches the other files.
    testkit::poll::retry(|| {
        let text = fs::read_to_string(&log).unwrap();
        if text.contains("server started") && fs::remove_dir_all(&run).is_err() {
            fs::create_dir_all(run.join("pid")).unwrap();
        }
        if text.contains("would fail: cannot write the pid_file") { Ok(()) } else { Err(text) }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_leaves_no_failed_login_and_repeats_no_warning() {
    let folder = TempDir::new().unwrap();
    let variables = hsm::create_token(folder.path());
    let file = folder.path().join("pin");
    fs::write(&file, hsm::PIN).unwrap();
    let seal = hsm::stanza().replace(hsm::PIN, &format!("file://{}", file.display()));
    let seal = seal.replace('}', "generate_key = true\n}");
    let (server, root) = start(&format!("{FILE}{seal}"), variables).await;

    replace(&file, "a-wrong-pin");
    reports(&server, &root, Some("seal")).await;
    // Otherwise the nodes that share a token and a PIN file would lock the token together.
    assert!(!hsm::has_wrong_login(folder.path()));

    replace(&file, hsm::PIN);
    reports(&server, &root, None).await;
    assert_eq!(server.log().matches("generate_key").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kms_plugin_does_not_try_a_new_pin() {
    let seal = format!("seal \"local\" {{\n key = {:?}\n pin = \"right\"\n}}\n", "A".repeat(32));
    let (server, root) = start(&format!("{FILE}{}{seal}", local_plugin("plain")), Vec::new()).await;
    edit(&server, "\"right\"", "\"wrong\"");
    reports(&server, &root, Some("restart-untested")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_lock_is_compared_and_diagnose_unwraps_the_stored_key() {
    let store = Store::start(StoreKind::Etcd).await;
    let seal = static_seal(&"07".repeat(32));
    let lock = store.stanza("ha_storage");
    let text = format!("{}{lock}{seal}", store.stanza("storage"));
    let (server, root) = start(&text, Vec::new()).await;

    edit(&server, &lock, &lock.replace('}', "path = \"other/\"\n}"));
    reports(&server, &root, Some("restart")).await;
    edit(&server, "path = \"other/\"", "request_timeout = \"9s\"");
    reports(&server, &root, None).await;
    server.reload().await;
    reports(&server, &root, None).await;

    let report = || diagnose(server.config(), &["-skip=listener,tls,system"], &[]);
    report().exits_with(0);
    for wrong in [static_seal(&"08".repeat(32)), String::new()] {
        let original = edit(&server, &seal, &wrong);
        report().expect("Check Autounseal Encryption", "fail", "would stay sealed");
        replace(server.config(), original);
    }
}

/// Key Vault has the most expensive login: a rejected request, and one for a token.
#[tokio::test(flavor = "multi_thread")]
async fn a_check_sends_at_most_four_requests() {
    const CHECKS: u64 = 16;
    let kms = Kms::azure().await;
    let (server, _) = start(&format!("{FILE}{}", kms.stanza(OFTEN)), kms.variables.clone()).await;

    let counts = || {
        let counts = kms.change("PUT", &json!({}));
        let all: u64 = counts.as_object().unwrap().values().filter_map(Value::as_u64).sum();
        (counts["wrapkey"].as_u64().unwrap(), all)
    };
    let (wraps_before, before) = counts();
    server.until("check its seal", async |_| counts().0 >= wraps_before + CHECKS).await;
    let (wraps, all) = counts();

    let checks = wraps - wraps_before;
    eprintln!("{} requests in {checks} checks", all - before);
    // The margin is for the proofs after the activation.
    assert!(all - before <= 4 * checks + 12);
}

#[test]
fn diagnose_has_the_same_requirements() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let audit = "audit \"file\" \"a\" { options { file_path = \"stdout\" format = \"xml\" } }";
    fs::write(&file, format!("storage \"inmem\" {{}}\n{audit}")).unwrap();

    let mut command = Command::new(binary());
    let output = command
        .env_clear()
        .args(["operator", "diagnose", "-config"])
        .arg(file.path())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && text.contains("\"xml\""), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_does_not_repeat_a_rejected_pin() {
    let flags = ["-Wno-unused-parameter", "-DSHARED"];
    let library = testkit::native::c("tests/it/tests/life/exclusive_seal.c", &flags).unwrap();
    let plugin = plugin_stanza("seal", "own", &library, "trust = \"full\"");
    let folder = TempDir::new().unwrap();
    let hsm = folder.path().join("hsm");
    replace(&hsm, "1");
    let seal = format!("seal \"own\" {{\n device = {hsm:?}\n pin = \"old\"\n{OFTEN}}}\n");
    let (server, root) = start(&format!("{FILE}{plugin}{seal}"), Vec::new()).await;

    replace(&hsm, "!");
    let has_checked = async |_: &Client| metric(&root, "vault_seal_encrypt_error").await >= 6;
    server.until("check its seal", has_checked).await;
    edit(&server, " pin =", " slot = \"1\"\n pin =");
    server.logged("a restart of this node is untested").await;
    // The running instance and a new one may both notice the change.
    let sent = server.log().matches("the HSM counts a wrong PIN").count();
    assert!((1..=2).contains(&sent), "{sent}");

    // The check tries the next PIN before the HSM knows it.
    edit(&server, "\"old\"", "\"new\"");
    server.logged("a restart of this node would fail").await;
    replace(&hsm, "1");
    server.reload().await;
    reports(&server, &root, None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_seal_whose_file_is_lost_takes_a_new_key() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, [7; 32]).unwrap();
    let key = format!("file://{}", file.path().display());
    let (mut server, root) = start(&format!("{FILE}{}", static_seal(&key)), Vec::new()).await;
    drop(file);
    reports(&server, &root, Some("seal")).await;

    edit(&server, &key, &"08".repeat(32));
    server.reload().await;
    root.write("sys/seals/root-key/rewrap", &json!({})).await.unwrap();
    server.kill_and_restart().await;
    server.active().await;
}
