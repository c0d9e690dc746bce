//! Tests of the endpoints and commands that inspect a running server, also with Vault's program.

use std::{
    fs::{self, File},
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use client::{ApiRequest, Client, ClientSettings};
use serde_json::{Value, json};

use super::{has_line, run, strongroom};
use crate::{
    cluster::nodes::{Cluster, NODES},
    support::{FILE, INMEM, KillOnDrop, TestServer, binary, create_token},
};

const FOLLOWS: &str = "a client follows the log";

async fn data(client: &Client, request: ApiRequest) -> Value {
    client.send(&request).await.unwrap().check().unwrap().data().unwrap().clone()
}

/// Starts the command `monitor`, and waits for its first line. Returns the file with its output.
async fn monitor(
    program: &Path,
    server: &TestServer,
    token: &str,
    flag: &str,
) -> (KillOnDrop, PathBuf) {
    let path = server.folder().join(flag);
    let mut command = Command::new(program);
    command.args(["monitor", flag]).env_clear().env("HOME", server.folder());
    command.env("PATH", std::env::var_os("PATH").unwrap());
    command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", token);
    let output = File::create(&path).unwrap();
    let child =
        KillOnDrop(command.stderr(output.try_clone().unwrap()).stdout(output).spawn().unwrap());
    printed(server, &path, FOLLOWS).await;
    (child, path)
}

async fn printed(server: &TestServer, path: &Path, text: &str) {
    server.until(text, async |_| fs::read_to_string(path).unwrap().contains(text)).await;
}

/// Makes the server log the text `the connection failed` at the level `debug`.
fn cause_debug_line(server: &TestServer) {
    let mut stream = TcpStream::connect(server.address()).unwrap();
    stream.write_all(b"no HTTP\r\n\r\n").unwrap();
    drop(stream.read_to_end(&mut Vec::new()));
}

#[tokio::test]
async fn clients_follow_the_log_at_their_own_level_until_the_seal() {
    let audit = "audit \"file\" \"a\" { options { file_path = \"{folder}/audit\" } }\n";
    let (server, root, keys) = TestServer::unsealed(&format!("{INMEM}{audit}")).await;
    let token = &keys.root_token;
    let (mut ours, as_json) = monitor(&binary(), &server, token, "-log-format=json").await;
    let (_vault, as_text) = monitor(Path::new("vault"), &server, token, "-log-level=trace").await;
    cause_debug_line(&server);
    printed(&server, &as_text, "the connection failed").await;
    assert!(!has_line(&server, &["DEBUG"]));
    let audit = fs::read_to_string(server.folder().join("audit")).unwrap();
    assert_eq!(audit.lines().filter(|line| line.contains("sys/monitor")).count(), 4);
    for flag in ["-log-level=loud", "-log-format=xml"] {
        let refused = strongroom(&server, token, &format!("monitor {flag}")).await;
        assert!(refused.code == 2 && refused.text.contains("unknown log"), "{refused:?}");
    }
    root.write("sys/seal", &json!({})).await.unwrap();
    printed(&server, &as_json, "has ended the log").await;
    assert_eq!(ours.0.wait().unwrap().code(), Some(2));
    let lines = fs::read_to_string(as_json).unwrap();
    let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(first["fields"]["message"], FOLLOWS);
    assert!(!lines.contains("DEBUG"), "{lines}");
}

#[tokio::test]
async fn a_stream_does_not_delay_a_stop() {
    let (mut server, _root, keys) = TestServer::unsealed(INMEM).await;
    let (mut client, output) =
        monitor(&binary(), &server, &keys.root_token, "-log-level=info").await;
    assert!(server.stop().success());
    assert!(!has_line(&server, &["did not finish within"]));
    client.0.wait().unwrap();
    assert!(fs::read_to_string(output).unwrap().contains("has ended the log"));
}

#[tokio::test]
async fn levels_change_until_a_reset_or_a_reload() {
    let (server, root, _keys) = TestServer::unsealed(INMEM).await;
    let levels = async || {
        let all = data(&root, ApiRequest::get("sys/loggers")).await;
        json!([all["api"], all["core"]])
    };
    root.write("sys/loggers/api", &json!({"level": "DEBUG"})).await.unwrap();
    assert_eq!(levels().await, json!(["debug", "info"]));
    assert_eq!(data(&root, ApiRequest::get("sys/loggers/api")).await, json!({"api": "debug"}));
    cause_debug_line(&server);
    server.logged("the connection failed").await;
    root.write("sys/loggers", &json!({"level": "warning"})).await.unwrap();
    root.delete("sys/loggers/core").await.unwrap();
    assert_eq!(levels().await, json!(["warn", "info"]));
    root.delete("sys/loggers").await.unwrap();
    assert_eq!(levels().await, json!(["info", "info"]));
    root.write("sys/loggers", &json!({"level": "error"})).await.unwrap();
    server.reload().await;
    assert_eq!(levels().await, json!(["info", "info"]));
    for (path, level, error) in [
        ("sys/loggers", "", "level is required"),
        ("sys/loggers", "loud", "unknown log level: loud"),
        ("sys/loggers/no", "info", "logger \"no\" not found"),
    ] {
        let refused = root.write(path, &json!({ "level": level })).await.unwrap_err();
        assert!(refused.to_string().contains(error), "{refused}");
    }
}

#[tokio::test]
async fn the_endpoints_need_a_policy_but_no_sudo() {
    let (server, root) = TestServer::dev().await;
    let policy = json!({"policy": "path \"sys/*\" { capabilities = [\"read\", \"list\"] }"});
    root.write("sys/policies/acl/p", &policy).await.unwrap();
    let allowed = server.client(Some(&create_token(&root, json!({"policies": ["p"]})).await));
    let denied = server.client(Some(&create_token(&root, json!({"policies": ["other"]})).await));
    for (request, status) in [
        (ApiRequest::get("sys/loggers"), 200),
        (ApiRequest::get("sys/host-info"), 200),
        (ApiRequest::get("sys/in-flight-req"), 200),
        (ApiRequest::list("sys/version-history"), 200),
        (ApiRequest::get("sys/monitor").query("log_level", "loud"), 400),
    ] {
        assert_eq!(allowed.send(&request).await.unwrap().status, status, "{request:?}");
        assert_eq!(denied.send(&request).await.unwrap().status, 403, "{request:?}");
    }
    assert_eq!(denied.send(&ApiRequest::get("sys/monitor")).await.unwrap().status, 403);
}

#[tokio::test]
async fn running_requests_are_listed_without_tokens() {
    let (server, root) = TestServer::dev().await;
    let mut stream = TcpStream::connect(server.address()).unwrap();
    let head = "PUT /v1/auth/token/renew/hidden?a=hidden HTTP/1.1\r\nHost: a\r\n\
                X-Vault-Token: hidden\r\nContent-Length: 2\r\n\r\n{";
    stream.write_all(head.as_bytes()).unwrap();
    let listed = async || data(&root, ApiRequest::get("sys/in-flight-req")).await;
    server.until("list the request", async |_| listed().await.to_string().contains("PUT")).await;
    let requests = listed().await;
    assert!(!requests.to_string().contains("hidden"), "{requests}");
    let put =
        requests.as_object().unwrap().values().find(|it| it["request_method"] == "PUT").unwrap();
    assert_eq!(put["request_path"], "/v1/auth/token/renew/redacted");
    assert_eq!(put["client_remote_address"], stream.local_addr().unwrap().to_string());
    drop(stream);
    server.until("forget it", async |_| listed().await.as_object().unwrap().len() == 1).await;
}

#[tokio::test]
async fn the_version_history_is_stored_once() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    let history = data(&root, ApiRequest::list("sys/version-history")).await;
    let version = history["keys"][0].as_str().unwrap();
    let installed = history["key_info"][version]["timestamp_installed"].as_str().unwrap();
    // The time has whole seconds, so a second entry must get another one.
    tokio::time::sleep(Duration::from_secs(1)).await;
    server.restart().await;
    server.unseal(&keys).await;
    assert_eq!(data(&root, ApiRequest::list("sys/version-history")).await, history);
    for program in [binary(), "vault".into()] {
        let shown = run(&program, &server, &keys.root_token, "version-history").await;
        let has_row =
            shown.text.lines().any(|it| it.starts_with(version) && it.contains(installed));
        assert!(shown.code == 0 && has_row, "{shown:?}");
    }
}

#[tokio::test]
async fn debug_writes_the_files_of_vault() {
    let (server, _root) = TestServer::dev().await;
    let folder = server.folder().display();
    let ours = format!("debug -duration=5s -interval=2s -output={folder}/ours");
    let theirs = format!("debug -duration=5s -output={folder}/theirs");
    let (first, second) = tokio::join!(
        strongroom(&server, "root", &ours),
        run(Path::new("vault"), &server, "root", &theirs)
    );
    assert_eq!((first.code, second.code), (0, 0), "{first:?} {second:?}");
    for name in ["ours", "theirs"] {
        let mut tar = Command::new("tar");
        tar.args(["-xzf", &format!("{name}.tar.gz")]).current_dir(server.folder());
        assert!(tar.status().unwrap().success());
        let text = |file: &str| fs::read_to_string(server.folder().join(name).join(file)).unwrap();
        let json = |file| serde_json::from_str::<Value>(&text(file)).unwrap();
        assert_eq!(json("config.json")[0]["config"]["storage"]["type"], "inmem");
        assert!(json("host_info.json")[0]["memory"]["total"].as_u64().unwrap() > 1 << 20);
        assert!(json("metrics.json")[0]["process_threads"].is_number());
        assert!(json("requests.json")[0]["in_flight_requests"].is_object());
        assert_eq!(json("server_status.json")[0]["seal"]["sealed"], false);
        assert!(text("vault.log").contains(FOLLOWS));
        if name == "theirs" {
            assert_eq!(json("replication_status.json")[0]["mode"], "disabled");
        }
        // Vault also asks for profiles.
        assert!(
            name == "theirs" || json("index.json")["errors"] == json!([]),
            "{}",
            text("index.json")
        );
    }
    for (line, error) in [
        (ours.as_str(), "already exists"),
        ("debug -target=a", "is none of"),
        ("debug -interval=0", "from 1s"),
    ] {
        let refused = strongroom(&server, "root", line).await;
        assert!(refused.code == 1 && refused.text.contains(error), "{refused:?}");
    }
    let line = format!("debug -duration=1s -target=host -compress=false -output={folder}/denied");
    assert!(strongroom(&server, "wrong", &line).await.text.contains("Some targets have failed"));
    let index = fs::read_to_string(server.folder().join("denied/index.json")).unwrap();
    assert!(index.contains("permission denied"), "{index}");
}

#[tokio::test]
async fn a_standby_redirects_questions_about_one_node() {
    let cluster = Cluster::start_raft(NODES).await;
    let standby = &cluster[(cluster.active().await + 1) % NODES];
    let settings = ClientSettings { disable_redirects: true, ..standby.root.settings().clone() };
    let client = Client::from_settings(settings).unwrap();
    for (path, status) in
        [("host-info", 307), ("in-flight-req", 307), ("monitor", 307), ("loggers", 200)]
    {
        let request = ApiRequest::get(format!("sys/{path}"));
        let has_status = async |_: &Client| client.send(&request).await.unwrap().status == status;
        standby.server.until(path, has_status).await;
    }
}
