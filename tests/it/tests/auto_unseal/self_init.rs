//! Tests of the `initialize` stanzas, on single servers and on clusters.

mod second_cluster;

use std::{fs, io::Write, path::PathBuf, process::Command, time::Duration};

use client::{ApiRequest, Client};
use serde_json::json;
use tempfile::TempDir;
use testkit::consul::Consul;

use super::kms::Kms;
use crate::{
    cluster::load_balancer::LoadBalancer,
    support::{FILE, RAFT, TestServer, cluster_listener, free_address, one_recovery_key},
};

const STANZAS: &str = include_str!("self_init.hcl");
const PASSWORD: &str = "first-password-of-the-admin";
const DONE: &str = "the server has initialized itself";
/// Log line of the last request before the one that reads the gate.
const AT_GATE: &str = "the request failed; continuing";

/// A KMS, and the file that the last request of [`STANZAS`] reads.
struct Setup {
    kms: Kms,
    folder: TempDir,
}

impl Setup {
    async fn new() -> Self {
        let setup = Self { kms: Kms::aws().await, folder: TempDir::new().unwrap() };
        setup.set_gate("7");
        setup
    }

    fn gate(&self) -> PathBuf {
        self.folder.path().join("gate")
    }

    fn set_gate(&self, content: &str) {
        let new = self.folder.path().join("new");
        fs::write(&new, content).unwrap();
        fs::rename(new, self.gate()).unwrap();
    }

    /// Replaces the file by a pipe, at which a server waits.
    fn close_gate(&self) {
        fs::remove_file(self.gate()).unwrap();
        assert!(Command::new("mkfifo").arg(self.gate()).status().unwrap().success());
    }

    fn launch_at(&self, address: String, storage: &str, stanzas: &str) -> TestServer {
        let stanzas = stanzas.replace("GATE", self.gate().to_str().unwrap());
        let text = format!("{storage}{}{stanzas}", self.kms.stanza(""));
        let mut variables = self.kms.variables.clone();
        variables.push(("ADMIN_PASSWORD", PASSWORD.to_owned()));
        TestServer::launch_at(address, &text, &cluster_listener(), variables)
    }

    fn launch(&self, storage: &str) -> TestServer {
        self.launch_at(free_address(), storage, STANZAS)
    }
}

/// Waits until a node serves the complete configuration, and checks that the root token is revoked.
async fn check_configured(server: &TestServer) -> Client {
    let body = json!({"password": PASSWORD});
    let login = testkit::poll::retry_async(async || {
        let reply = server.client(None).write("auth/userpass/login/admin", &body).await;
        reply.map_err(|error| format!("{error}\n{}", server.log_tail()))
    });
    let admin = server.client(login.await.member("auth").unwrap()["client_token"].as_str());
    let secret = admin.send(&ApiRequest::get("team/kv/data/app")).await.unwrap();
    let secret = secret.data().unwrap();
    assert_eq!((&secret["data"]["gate"], &secret["metadata"]["version"]), (&json!(7), &json!(1)));
    let root_token = secret["data"]["root"].as_str().unwrap();
    let lookup = ApiRequest::get("auth/token/lookup-self");
    assert_eq!(server.client(Some(root_token)).send(&lookup).await.unwrap().status, 403);
    for accessor in admin.list("auth/token/accessors").await.unwrap() {
        let body = json!({"accessor": accessor});
        if let Ok(token) = admin.write("auth/token/lookup-accessor", &body).await {
            assert_eq!(token.data().unwrap()["policies"], json!(["admin", "default"]));
        }
    }
    let log = server.log();
    assert!(!log.contains(PASSWORD) && !log.contains(root_token), "{log}");
    admin
}

/// Checks that a node looks uninitialized, and that no client can initialize or use it.
async fn check_unfinished(server: &TestServer) {
    server.ready().await;
    let client = server.client(None);
    assert_eq!(client.send(&ApiRequest::get("sys/health")).await.unwrap().status, 501);
    let login = ApiRequest::put("auth/userpass/login/admin", json!({"password": PASSWORD}));
    assert_eq!(client.send(&login).await.unwrap().status, 503);
    let refusal = client.init(&one_recovery_key()).await.err().unwrap().to_string();
    assert!(refusal.contains("this server initializes itself"), "{refusal}");
}

/// Waits until the log and the status of a node give the reason why it is uninitialized.
async fn check_status(server: &TestServer, reason: &str) {
    server.logged(reason).await;
    let has_reason = async |client: &Client| {
        let status = client.send(&ApiRequest::get("sys/seal-status")).await;
        status
            .is_ok_and(|it| it.member("warnings").is_some_and(|it| it.to_string().contains(reason)))
    };
    server.until("show why it waits", has_reason).await;
}

fn initializations<'a>(nodes: impl IntoIterator<Item = &'a TestServer>) -> usize {
    nodes.into_iter().map(|node| node.log().matches(DONE).count()).sum()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_failure_or_a_kill_leaves_nothing_and_the_next_start_completes() {
    let setup = Setup::new().await;
    for storage in [FILE, RAFT] {
        setup.set_gate("not-a-number");
        let mut server = setup.launch(storage);
        assert_eq!(server.ended().code(), Some(1));
        let log = server.log();
        assert!(log.contains("must be a whole number") && !log.contains("not-a-number"), "{log}");
        fs::remove_file(server.folder().join("log")).unwrap();

        setup.close_gate();
        server.launch();
        server.logged(AT_GATE).await;
        assert!(!server.log().contains("unfinished initialization"), "{}", server.log());
        check_unfinished(&server).await;
        setup.set_gate("7");
        server.kill_and_restart().await;
        check_configured(&server).await;
        server.logged(DONE).await;

        server.restart().await;
        let admin = check_configured(&server).await;
        assert_eq!(initializations([&server]), 1);
        assert_eq!(server.log().contains("a Raft cluster of its own"), storage == RAFT);
        let split = json!({"secret_shares": 1, "secret_threshold": 1});
        let created = admin.write("sys/rotate/recovery/init", &split).await.unwrap();
        assert_eq!(created.data().unwrap()["keys"].as_array().unwrap().len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_request_is_named_without_its_values() {
    let setup = Setup::new().await;
    let literal = "token_ttl = \"literal-secret\"";
    let from_response = "token_ttl = { eval_source = \"response\", eval_type = \"string\", \
                         initialize_name = \"access\", response_name = \"root\", \
                         field_selector = [\"data\", \"id\"] }";
    let admin = STANZAS.find("\"auth/userpass/users/admin").unwrap();
    let admin = STANZAS[admin..].split_inclusive("[\"admin\"]").next().unwrap();
    for (from, to, message) in [
        ("password       =", "token_ttl =", "[redacted]"),
        ("token_policies = [\"admin\"]", literal, "[redacted]"),
        ("token_policies = [\"admin\"]", from_response, "[redacted]"),
        ("ADMIN_PASSWORD", "OTHER", "the variable OTHER is not set"),
        (admin, "\"sys/seal\"\n data = {\n", "needs a running cluster"),
        ("auth/userpass/users/admin", "auth/../a", "no empty or relative segment"),
    ] {
        let mut server = setup.launch_at(free_address(), FILE, &STANZAS.replace(from, to));
        assert_eq!(server.ended().code(), Some(1));
        let log = server.log();
        assert!(log.contains("request \"admin\" of \"access\"") && log.contains(message), "{log}");
        assert!(!log.contains(PASSWORD) && !log.contains("literal-secret"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_of_the_manual_works_and_notices_an_administrator_without_rights() {
    let page = include_str!("../../../../docs/clusters/self-initialization.md");
    let (setup, example) = (Setup::new().await, page.split("```").nth(1).unwrap());
    let example = example.strip_prefix("hcl").unwrap();
    let server = setup.launch_at(free_address(), FILE, example);
    server.logged(DONE).await;
    let (client, body) = (server.client(None), json!({"password": PASSWORD}));
    client.write("auth/userpass/login/admin", &body).await.unwrap();

    for (from, to, message) in [
        ("token_policies", "token_polices", "unknown parameter \"token_polices\""),
        ("[\"admin\"]", "[\"admins\"]", "request \"check\""),
    ] {
        let mut server = setup.launch_at(free_address(), FILE, &example.replace(from, to));
        assert_eq!(server.ended().code(), Some(1));
        assert!(server.log().contains(message), "{}", server.log());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn on_a_shared_storage_another_node_replaces_a_killed_one() {
    let (setup, consul) = (Setup::new().await, Consul::start());
    let storage = format!("{}ha_lock_ttl = \"3s\"\n", consul.stanza());
    setup.close_gate();
    let first = setup.launch(&storage);
    first.logged(AT_GATE).await;
    let others = [setup.launch(&storage), setup.launch(&storage)];
    for node in &others {
        check_unfinished(node).await;
        assert!(!node.log().contains("deleting the data"), "{}", node.log());
    }
    setup.set_gate("7");
    first.signal("KILL");
    for node in &others {
        check_configured(node).await;
    }
    testkit::poll::until_true(|| initializations(&others) > 0).await;
    assert_eq!(initializations(&others), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_whose_initialization_was_replaced_reports_no_rollback() {
    let (setup, consul) = (Setup::new().await, Consul::start());
    let storage = format!("{}ha_lock_ttl = \"3s\"\n", consul.stanza());
    setup.close_gate();
    let first = setup.launch(&storage);
    first.logged(AT_GATE).await;
    // This returns once the server has opened the pipe.
    let mut pipe = fs::File::create(setup.gate()).unwrap();
    first.suspend().await;
    setup.set_gate("7");
    let mut second = setup.launch(&storage);
    second.logged(DONE).await;
    assert!(second.stop().success());
    pipe.write_all(b"7").unwrap();
    drop(pipe);
    first.signal("CONT");
    // A node looks for a rollback before it becomes active.
    first.active().await;
    let health = first.client(None).send(&ApiRequest::get("sys/health")).await.unwrap();
    assert!(!health.text.contains("storage-rollback"), "{}", health.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_node_of_retry_join_creates_a_raft_cluster() {
    let setup = Setup::new().await;
    let addresses = [(); 3].map(|()| free_address());
    let block = |it: &String| format!("retry_join {{ leader_api_addr = \"http://{it}\" }}\n");
    // The first node is listed by a name, and its `cluster_addr` has an IP address.
    let blocks =
        addresses.iter().map(block).collect::<String>().replacen("127.0.0.1", "localhost", 1);
    let storage = format!("storage \"raft\" {{\npath = \"{{folder}}/data\"\n{blocks}}}\n");
    let launch = |number: usize| setup.launch_at(addresses[number].clone(), &storage, STANZAS);
    let (first, second) = (launch(0), launch(1));
    // The missing node could have the data of a cluster.
    first.logged(&format!("waits for other nodes: http://{}", addresses[2])).await;
    second.logged("leaves the self-initialization to another node").await;
    check_unfinished(&first).await;
    check_status(&first, "name one node in initialize_first_node").await;
    let third = launch(2);
    for node in [&first, &second, &third] {
        check_configured(node).await;
    }
    first.logged(DONE).await;
    assert_eq!((initializations([&first]), initializations([&second, &third])), (1, 0));

    // The first node returns without its data.
    drop(first);
    let first = launch(0);
    first.logged("leaves the self-initialization to another node").await;
    assert_eq!(initializations([&first]), 0);
}

/// OpenBao's Helm chart starts a pod only after the previous one is ready.
#[tokio::test(flavor = "multi_thread")]
async fn the_named_first_node_does_not_wait_for_the_others() {
    let setup = Setup::new().await;
    let addresses = [(); 3].map(|()| free_address());
    let block = |it: &String| format!("retry_join {{ leader_api_addr = \"http://{it}\" }}\n");
    let blocks: String = addresses.iter().map(block).collect();
    let launch = |number: usize, first: &str| {
        let storage = format!(
            "initialize_first_node = {first}\nstorage \"raft\" {{\npath = \"{{folder}}/data\"\n\
             node_id = \"n{number}\"\n{blocks}}}\n"
        );
        setup.launch_at(addresses[number].clone(), &storage, STANZAS)
    };
    let listed_first = launch(0, "\"n1\"");
    check_status(&listed_first, "this node has the node_id").await;
    let named = launch(1, "\"n1\"");
    named.logged(DONE).await;
    // A first node without data joins a cluster that exists.
    let late = launch(2, "true");
    for node in [&listed_first, &late] {
        check_configured(node).await;
    }
    assert_eq!(initializations([&listed_first, &late]), 0);
}

/// The node gets only its own answers, as when the other nodes have not started yet.
#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_other_nodes_may_share_creates_no_raft_cluster() {
    let setup = Setup::new().await;
    let [balanced, twice, direct] = [(); 3].map(|()| free_address());
    let balancer = LoadBalancer::start([balanced.as_str()].into_iter());
    let launch = |address: &str, listed: &[&str]| {
        let block = |it: &&str| format!("retry_join {{ leader_api_addr = \"http://{it}\" }}\n");
        let blocks: String = listed.iter().map(block).collect();
        setup.launch_at(address.to_owned(), &RAFT.replace("path", &(blocks + "path")), STANZAS)
    };
    let refused = [
        launch(&balanced, &[&balancer.active_node]),
        launch(&twice, &[&twice.replace("127.0.0.1", "localhost"), &twice]),
    ];
    let founder = launch(&direct, &[&direct]);
    for node in &refused {
        check_status(node, "initialize_first_node").await;
        check_unfinished(node).await;
    }
    founder.logged(DONE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_stanzas_let_no_client_initialize_the_server() {
    let setup = Setup::new().await;
    let auto_join = "storage \"raft\" {\npath = \"{folder}/data\"\n\
                     retry_join {\nauto_join = \"localhost\"\nauto_join_port = PORT\n}\n}\n";
    for (from, to, error) in [
        ("\"file\"", "\"cel\"", "\"cel\" is not supported"),
        ("allow_failure", "alow_failure", "is not a known key"),
        ("\"skipped\"", "\"mount\"", "is used twice"),
        ("= \"login\"", "= \"store\"", "no earlier request is named"),
        ("initialize \"", "initialise \"", "or write \"initialize\""),
    ] {
        let mut server = setup.launch_at(free_address(), FILE, &STANZAS.replace(from, to));
        assert!(!server.ended().success() && server.log().contains(error), "{}", server.log());
    }

    let address = free_address();
    let storage = auto_join.replace("PORT", address.rsplit_once(':').unwrap().1);
    let server = setup.launch_at(address, &storage, STANZAS);
    server.logged("set initialize_first_node").await;
    check_unfinished(&server).await;

    let shamir = TestServer::with_config(&format!("{FILE}{STANZAS}")).await;
    shamir.logged("no seal stanza for auto-unseal").await;
    check_unfinished(&shamir).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_keys_must_reach_somebody() {
    let create = r#"initialize "keys" { request "create" {
        operation = "update"
        path = "sys/rotate/recovery/init"
        data = { secret_shares = 2, secret_threshold = 2 }
    } }"#;
    let store = r#"initialize "copy" { request "store" {
        operation = "update"
        path = "team/kv/data/keys"
        data = { data = { eval_source = "response", initialize_name = "keys",
            response_name = "create", field_selector = ["data"] } }
    } }"#;
    let setup = Setup::new().await;
    let launch = |stanzas: &[&str]| setup.launch_at(free_address(), FILE, &stanzas.join("\n"));
    let encrypted = |backup: bool| {
        let keys = json!(vec![include_str!("public_pgp_key.txt").trim(); 2]);
        create.replace("data = {", &format!("data = {{ backup = {backup}, pgp_keys = {keys},"))
    };
    let (kept, saved) = (launch(&[STANZAS, create, store]), launch(&[STANZAS, &encrypted(true)]));
    for mut lost in [launch(&[create]), launch(&[&encrypted(false)])] {
        assert_eq!(lost.ended().code(), Some(1));
        assert!(lost.log().contains("recovery keys that nobody would receive"), "{}", lost.log());
    }
    kept.logged(DONE).await;
    let admin = check_configured(&saved).await;
    let backup = admin.read("sys/rotate/recovery/backup").await.unwrap().unwrap();
    let holders = backup.data().unwrap()["keys"].as_object().unwrap();
    assert_eq!(holders.values().next().unwrap().as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_line_with_a_line_break_gives_a_warning() {
    let mut setup = Setup::new().await;
    for (content, warns) in [("a\n", true), ("a", false), ("a\nb\n", false)] {
        setup.set_gate(content);
        let stanzas = STANZAS.replace("\"int\"", "\"string\"");
        let server = setup.launch_at(free_address(), FILE, &stanzas);
        server.logged(DONE).await;
        assert_eq!(server.log().contains("ends with a line break"), warns, "{content:?}");
    }
    setup.set_gate("7");
    setup.kms.variables.push(("ECHOED", format!("{PASSWORD}\n")));
    let server =
        setup.launch_at(free_address(), FILE, &STANZAS.replace("ADMIN_PASSWORD", "ECHOED"));
    server.logged("the variable ECHOED ends with a line break").await;
}

/// Kills each new server a little later than the one before, until a kill comes too late.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_kill_at_any_time_leaves_a_server_that_completes() {
    let setup = Setup::new().await;
    for storage in [FILE, RAFT] {
        let mut delay = Duration::from_millis(2);
        loop {
            let mut server = setup.launch(storage);
            server.logged("server started").await;
            tokio::time::sleep(delay).await;
            let was_done = initializations([&server]) == 1;
            server.kill_and_restart().await;
            check_configured(&server).await;
            if was_done {
                break;
            }
            delay = delay * 5 / 4 + Duration::from_millis(2);
        }
    }
}
