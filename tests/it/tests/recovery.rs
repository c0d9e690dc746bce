//! Tests of recovery mode, `operator verify`, `snapshot verify` and `snapshot recover` with real servers.

use std::{fs, process::Command};

use serde_json::{Value, json};

use crate::{
    cluster::nodes::{Cluster, NODES},
    support::{FILE, TestServer, binary, isolated, mount_kv, one_recovery_key},
};

/// Runs a command for a server. Returns its exit code, and all that it has printed.
fn run(server: &TestServer, token: &str, line: &str) -> (i32, String) {
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", server.folder()).env("STRONGROOM_ADDR", server.url());
    command.env("STRONGROOM_TOKEN", token).current_dir(server.folder());
    let output = command.args(line.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[track_caller]
fn check(server: &TestServer, token: &str, line: &str, code: i32, fragment: &str) {
    let (got, text) = run(server, token, line);
    assert!(got == code && text.contains(fragment), "{line}: {got}: {text}");
}

/// Creates the recovery token, after an attempt with a wrong key.
fn recovery_token(server: &TestServer, key: &str) -> String {
    const COMMAND: &str = "operator generate-root -recovery-token -format=json";
    let member = |text: &str, name: &str| {
        let mut documents = serde_json::Deserializer::from_str(text).into_iter::<Value>();
        documents.next().unwrap().expect(text)[name].as_str().unwrap().to_owned()
    };
    let (_, attempt) = run(server, "", &format!("{COMMAND} -init"));
    let enter = format!("{COMMAND} -nonce={}", member(&attempt, "nonce"));
    check(server, "", &format!("{enter} {}", "07".repeat(32)), 2, "Code: 400");
    let encoded = member(&run(server, "", &format!("{enter} {key}")).1, "encoded_token");
    let decode = format!("{COMMAND} -decode={encoded} -otp={}", member(&attempt, "otp"));
    member(&run(server, "", &decode).1, "token")
}

/// Replaces a character in the base64 text of an entry of the storage `file`.
fn damage(server: &TestServer, file: &str, character: u8) {
    let path = server.folder().join("data").join(file);
    let mut text = fs::read(&path).unwrap();
    text[30] = if text[30] == character { b'B' } else { character };
    fs::write(path, text).unwrap();
}

#[tokio::test]
async fn key_holders_get_past_a_damaged_entry_with_an_auto_seal() {
    let seal =
        format!("seal \"static\" {{ current_key_id = \"a\" current_key = \"{:064}\" }}\n", 7);
    let mut server = TestServer::with_config(&format!("{FILE}{seal}")).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    let root = &keys.root_token;
    server.active().await;
    mount_kv(&server.client(Some(root))).await;
    check(&server, root, "operator snapshot save a.snap", 0, "");
    check(&server, "", "operator snapshot verify -config=server.hcl a.snap", 0, "intact");
    check(&server, "", "operator snapshot verify a.snap", 2, "-config lacks");
    assert!(server.stop().success());
    // The storage itself cannot decode this entry.
    damage(&server, "core/cluster/local/_info", b'!');
    server.start_again().await;
    server.logged("start the server with -recovery").await;
    assert!(server.stop().success());

    let file = server.folder().join("server.hcl");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "\nlog_level = \"error\"\n").unwrap();
    server.start_in_recovery_mode().await;
    let token = recovery_token(&server, &keys.recovery_keys[0]);
    assert!(server.client(None).seal_status().await.unwrap().sealed);
    check(&server, root, "operator verify", 2, "Code: 403");
    check(&server, &token, "operator verify", 3, "core/cluster/local/info");
    check(&server, &token, "delete sys/raw/core/cluster/local/info", 0, "");
    server.logged("a recovery token exists").await;
    server.logged("sys/raw/core/cluster/local/info").await;
    check(&server, &token, "operator verify", 0, "intact");
    server.restart().await;
    server.active().await;
    check(&server, root, "secrets list", 0, "kv/");
}

#[tokio::test]
async fn damage_is_found_on_a_running_server_and_in_its_snapshot() {
    let (server, client, keys) = TestServer::unsealed(FILE).await;
    let root = &keys.root_token;
    client.write("sys/policies/acl/p", &json!({"policy": "path \"a\" {}"})).await.unwrap();
    fs::write(server.folder().join("keys"), keys.keys.join("\n")).unwrap();
    let verify = |file: &str| format!("operator snapshot verify -keys-file=keys {file}");
    check(&server, root, "operator verify", 0, "intact");
    check(&server, root, "operator snapshot save good.snap", 0, "");
    check(&server, "", &verify("good.snap"), 0, "intact");
    let pipe = format!("cat good.snap | '{}' {}", binary().display(), verify("/dev/stdin"));
    let piped = isolated("sh").args(["-c", &pipe]).current_dir(server.folder()).output();
    assert!(piped.as_ref().unwrap().status.success(), "{piped:?}");
    let archive = fs::read(server.folder().join("good.snap")).unwrap();
    fs::write(server.folder().join("short.snap"), &archive[..archive.len() / 2]).unwrap();
    check(&server, "", &verify("short.snap"), 2, "cannot read short.snap");

    damage(&server, "sys/policy/_p", b'A');
    check(&server, root, "operator verify", 3, "sys/policy/p");
    check(&server, root, "operator snapshot save bad.snap", 0, "");
    check(&server, "", &verify("bad.snap"), 3, "sys/policy/p");
    damage(&server, "core/_keyring", b'A');
    check(&server, root, "operator verify", 3, "core/keyring");
}

// The commands block their thread, and the proxies between the nodes need another one.
#[tokio::test(flavor = "multi_thread")]
async fn a_repair_reaches_all_nodes_of_a_raft_cluster() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let root = cluster.keys.root_token.clone();
    check(&cluster[0].server, &root, "write kv/config max_versions=3", 0, "");
    check(&cluster[1].server, &root, "operator verify", 0, "intact");
    cluster.end("TERM", &[0, 1, 2]);
    for number in 0..NODES {
        cluster[number].server.start_in_recovery_mode().await;
    }
    let server = &cluster[2].server;
    let token = recovery_token(server, &cluster.keys.keys[0]);
    let write =
        async |_: &client::Client| run(server, &token, "write sys/raw/note value=repaired").0 == 0;
    server.until("take the write", write).await;
    for number in 0..NODES {
        let server = &cluster[number].server;
        let own =
            if number == 2 { token.clone() } else { recovery_token(server, &cluster.keys.keys[0]) };
        let has_it = async |_: &client::Client| {
            run(server, &own, "read sys/raw/note").1.contains("repaired")
        };
        server.until("get the write", has_it).await;
    }
    cluster.end("TERM", &[0, 1, 2]);
    for number in 0..NODES {
        cluster.restart(number).await;
    }
    let active = cluster.active().await;
    assert_eq!(cluster.members().await.len(), NODES);
    check(&cluster[active].server, &root, "read -field=max_versions kv/config", 0, "3");
}

#[tokio::test]
async fn emergency_keys_verify_a_snapshot_without_its_kms() {
    let seal =
        format!("seal \"static\" {{ current_key_id = \"a\" current_key = \"{:064}\" }}\n", 7);
    let server = TestServer::with_config(&format!("{FILE}{seal}")).await;
    let root = &server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
    server.active().await;
    for name in ["emergency", "second"] {
        let (_, keys) = run(&server, root, &format!("operator seals create {name}"));
        fs::write(server.folder().join(name), keys).unwrap();
    }
    check(&server, root, "operator snapshot save a.snap", 0, "");
    let archive = fs::File::open(server.folder().join("a.snap")).unwrap();
    for (file, left_out) in [("b.snap", "sys/policy/default"), ("c.snap", "core/keyring")] {
        let file = fs::File::create(server.folder().join(file)).unwrap();
        let mut writer = snapshot::Writer::new(file, 0, 0).unwrap();
        let add = |key, value| if key == left_out { Ok(()) } else { writer.add(key, value) };
        let summary = snapshot::read(&archive, add).unwrap();
        writer.end().unwrap().finish(&summary.sealed).unwrap();
    }
    for (arguments, code, text) in [
        ("emergency a.snap", 0, "intact"),
        ("second -seal=second a.snap", 0, "intact"),
        ("second -seal=emergency -config=server.hcl a.snap", 2, "do not open"),
        ("second -seal=static a.snap", 2, "has no seal"),
        ("emergency b.snap", 2, "was changed"),
        ("emergency c.snap", 2, "not initialized"),
    ] {
        check(&server, "", &format!("operator snapshot verify -keys-file={arguments}"), code, text);
    }
}
