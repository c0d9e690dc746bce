//! Tests of the tokens and keys that authorize a take-over, of its confirmation and of its audit.

use std::{
    fs,
    io::Write,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use client::{Client, InitRequest};
use serde_json::{Value, json};

use super::{command, expect};
use crate::{
    cluster::{
        nodes::{Cluster, Health},
        raft::{RaftSettings, node_id},
    },
    support::{KillOnDrop, TestServer, binary, free_address},
};

const AUDIT: &str = r#"audit "file" "main" { options { file_path = "{folder}/audit.log" } }"#;
const PATH: &str = "sys/storage/raft/take-over";

/// Creates a token whose policy has these capabilities on the endpoint.
async fn token_with(cluster: &Cluster, capabilities: &[&str], uses: u32) -> String {
    let name = capabilities.join("-");
    let policy = json!({"policy": format!("path {PATH:?} {{ capabilities = {capabilities:?} }}")});
    cluster[0].root.write(&format!("sys/policies/acl/{name}"), &policy).await.unwrap();
    cluster[0].create_token(json!({"policies": [name], "num_uses": uses})).await
}

/// Returns the audit entries of the responses to take-overs.
fn audited(server: &TestServer) -> Vec<Value> {
    let log = fs::read_to_string(server.folder().join("audit.log")).unwrap();
    let entries = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let is_take_over = |it: &Value| it["request"]["path"].as_str().unwrap_or("").starts_with(PATH);
    entries.filter(|entry| entry["type"] == "response" && is_take_over(entry)).collect()
}

/// Returns how many log entries a member has, as the active node reports it.
async fn last_index(root: &Client, number: usize) -> u64 {
    let state = root.read("sys/storage/raft/autopilot/state").await.unwrap().unwrap();
    state.data().unwrap()["servers"][node_id(number)]["last_index"].as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_token_that_stays_valid_authorizes() {
    let settings = RaftSettings { stanzas: AUDIT, ..RaftSettings::new(2) };
    let mut cluster = Cluster::start_raft_with(&settings).await;
    let allowed = token_with(&cluster, &["update", "sudo"], 0).await;
    let revoked = token_with(&cluster, &["update", "sudo"], 0).await;
    let limited = token_with(&cluster, &["update", "sudo"], 5).await;
    let without_sudo = token_with(&cluster, &["update"], 0).await;
    let leader = cluster.active().await;
    expect(&cluster[leader].server, &revoked, "-yes", 2, "nothing was changed").await;

    // The follower confirms no entry, so the revocation stays in the leader's log.
    let root = cluster[leader].root.clone();
    let before = last_index(&root, leader).await;
    cluster[1 - leader].set_sync_time(Duration::from_secs(600));
    let (client, token) = (root.clone(), json!({"token": revoked}));
    let revocation = tokio::spawn(async move { client.write("auth/token/revoke", &token).await });
    let start = Instant::now();
    while last_index(&root, leader).await == before {
        cluster.pause(start, "the revocation does not reach the log").await;
    }
    cluster.kill(1 - leader);
    assert!(!revocation.is_finished());

    let server = &cluster[leader].server;
    for token in [&revoked, &without_sudo, "unknown"] {
        expect(server, token, "-yes", 2, "permission denied").await;
    }
    expect(server, &limited, "-yes", 2, "a limited number of uses").await;
    expect(server, "", "-yes", 1, "needs a token or keys").await;
    expect(server, &allowed, "", 1, "add -yes").await;
    expect(server, &allowed, "-dry-run", 0, "Nothing was changed").await;
    cluster.passive(leader).await;
    expect(server, &allowed, "-yes -format=json", 0, "\"active\": true").await;
    assert!(cluster[leader].with_token(&revoked).read("auth/token/lookup-self").await.is_err());

    let entries = audited(server);
    let errors: Vec<bool> = entries.iter().map(|entry| entry["error"].is_string()).collect();
    assert_eq!(errors, [true, true, true, true, true, false, false], "{entries:#?}");
    assert_eq!(entries[6]["response"]["data"]["removed_node_id"], node_id(1 - leader));
    let hash = root.write("sys/audit-hash/main", &json!({"input": allowed})).await.unwrap();
    assert_eq!(entries[6]["auth"]["client_token"], hash.data().unwrap()["hash"]);
    server.logged("with the consent of a token").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sealed_leader_is_unsealed_and_asks_for_the_key_in_a_terminal() {
    let mut cluster = Cluster::start_raft(2).await;
    cluster.end("KILL", &[0, 1]);
    let before = [0, 1].map(|number| cluster[number].server.log().len());
    cluster[0].server.start_again().await;
    cluster[1].server.start_again().await;
    let leads = |number: &usize| {
        let line = format!("{:?} is the leader now", node_id(*number));
        cluster[*number].server.log()[before[*number]..].contains(&line)
    };
    let start = Instant::now();
    let leader = loop {
        match (0..2).find(leads) {
            Some(leader) => break leader,
            None => cluster.pause(start, "the sealed nodes elect no leader").await,
        }
    };
    cluster.kill(1 - leader);
    cluster.take_over(leader, 2, "unseal it").await;
    cluster.unseal(leader).await;

    let key = cluster.keys.keys[0].as_str();
    let dialogue = |answer| [("Unseal Key 1 of 1", key), ("Type \"yes\"", answer)];
    let screen = in_terminal(&cluster, leader, dialogue("no")).await;
    assert!(screen.contains("was not confirmed"), "{screen}");
    cluster.passive(leader).await;
    let screen = in_terminal(&cluster, leader, dialogue("yes")).await;
    assert!(screen.contains("Success!"), "{screen}");
    assert_eq!(cluster[leader].health().await, Health::Active);
}

/// Runs the command without a token in a terminal, and answers its questions. Returns its output.
async fn in_terminal(cluster: &Cluster, number: usize, dialogue: [(&str, &str); 2]) -> String {
    let server = &cluster[number].server;
    let (plain, file) = (command(server, "", ""), server.folder().join("screen"));
    let mut script = Command::new("script");
    script.args(["-qc", "\"$PROGRAM\" operator raft take-over", "/dev/null"]).env_clear();
    script.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
    script.env("PROGRAM", binary()).stdin(Stdio::piped()).stdout(fs::File::create(&file).unwrap());
    let (mut script, start) = (KillOnDrop(script.spawn().unwrap()), Instant::now());
    let screen = || fs::read_to_string(&file).unwrap();
    for (question, answer) in dialogue {
        while !screen().contains(question) {
            cluster.pause(start, &format!("no question {question:?}: {}", screen())).await;
        }
        writeln!(script.0.stdin.as_mut().unwrap(), "{answer}").unwrap();
    }
    while script.0.try_wait().unwrap().is_none() {
        cluster.pause(start, &format!("the command does not end: {}", screen())).await;
    }
    screen()
}

/// Starts a node with auto-unseal, which joins the node at the first address.
fn launch_with_kms(addresses: &[String; 2], number: usize) -> TestServer {
    let (port, key) = (free_address(), "ab".repeat(32));
    let text = format!(
        "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{id}\"\n \
         retry_join {{ leader_api_addr = \"http://{first}\" }}\n}}\n\
         cluster_addr = \"https://{port}\"\n{AUDIT}\n\
         seal \"static\" {{ current_key_id = \"a\" current_key = \"{key}\" }}\n",
        id = node_id(number),
        first = addresses[0],
    );
    let listener = format!(" cluster_address = \"{port}\"\n");
    TestServer::launch_at(addresses[number].clone(), &text, &listener, Vec::new())
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_keys_authorize_after_a_change_of_the_barrier_keys() {
    let addresses = [free_address(), free_address()];
    let [mut lost, survivor] = [0, 1].map(|number| launch_with_kms(&addresses, number));
    lost.ready().await;
    let (recovery_shares, recovery_threshold) = (Some(3), Some(2));
    let request = InitRequest { recovery_shares, recovery_threshold, ..InitRequest::default() };
    let init = lost.client(None).init(&request).await.unwrap();
    lost.active().await;
    let root = lost.client(Some(&init.root_token));
    let autopilot = json!({"server_stabilization_time": "1s"});
    root.write("sys/storage/raft/autopilot/configuration", &autopilot).await.unwrap();
    survivor.logged("\"node-1\" is a voter now").await;
    survivor.logged("the node is unsealed").await;
    for path in ["sys/rotate", "sys/rotate/root"] {
        root.write(path, &json!({})).await.unwrap();
    }
    lost.signal("KILL");
    lost.ended();

    let keys = &init.recovery_keys_base64;
    let with_file = async |content: &[u8], flags: &str, code, text| {
        fs::write(survivor.folder().join("keys"), content).unwrap();
        expect(&survivor, "", &format!("-keys-file=keys {flags}"), code, text).await;
    };
    let other = "ab".repeat(33);
    for wrong in [keys[0].clone(), format!("{0}\n{0}", keys[0]), format!("{}\n{other}", keys[0])] {
        with_file(wrong.as_bytes(), "-yes", 2, "give 2 of the recovery keys").await;
    }
    with_file(b" \r\n", "-yes", 1, "contains no key").await;
    with_file(b"no key!", "-yes", 2, "valid hex or base64").await;
    let json = json!({"unseal_keys_b64": [], "recovery_keys_b64": keys}).to_string();
    with_file(json.as_bytes(), "-dry-run", 0, "can take over").await;
    let table = format!(
        "\u{feff}Recovery Key 1: {}\r\nRecovery Key 3: {} \r\n\r\nInitial Root Token: a\r\n",
        keys[0], keys[2]
    );
    let utf16: Vec<u8> = table.encode_utf16().flat_map(u16::to_le_bytes).collect();
    with_file(&utf16, "-yes", 0, "Success!").await;

    survivor.client(Some(&init.root_token)).read("sys/mounts").await.unwrap();
    survivor.logged("with the consent of the key holders").await;
    let entries = audited(&survivor);
    assert_eq!(entries.len(), 6, "{entries:#?}");
    let written =
        fs::read_to_string(survivor.folder().join("audit.log")).unwrap() + &survivor.log();
    assert!(keys.iter().all(|key| !written.contains(key)));
}
