//! Tests of `operator raft take-over` on the survivor of two Raft nodes. This file tests the data
//! and crashes.

mod consent;
mod former_peer;

use std::{
    collections::BTreeMap,
    io::Read,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::Instant,
};

use client::Client;
use serde_json::json;
use tokio::task::JoinSet;

use super::{
    nodes::{Cluster, Health, NODES},
    raft::node_id,
};
use crate::support::{KillOnDrop, TestServer, binary};

/// Number of clients that write through each node.
const WRITERS: usize = 4;

/// Returns the command `operator raft take-over` for a server. An empty token means none.
fn command(server: &TestServer, token: &str, flags: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(["operator", "raft", "take-over"]).args(flags.split_whitespace());
    command.env_clear().env("HOME", server.folder()).current_dir(server.folder());
    command.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);
    command.env("STRONGROOM_MAX_RETRIES", "0").stdin(Stdio::null());
    command
}

/// Runs the command, and checks its exit code and that it prints a text. The proxies of the cluster
/// keep running in the meantime.
async fn expect(server: &TestServer, token: &str, flags: &str, code: i32, text: &str) {
    let mut command = command(server, token, flags);
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let mut printed = String::new();
    output.stdout.chain(output.stderr.as_slice()).read_to_string(&mut printed).unwrap();
    let is_expected = output.status.code() == Some(code) && printed.contains(text);
    assert!(
        is_expected,
        "{flags}: no {text:?}: {}\n{printed}\n{}",
        output.status,
        server.log_tail()
    );
}

impl Cluster {
    /// Runs the command with the root token and `-yes`, and checks its result.
    async fn take_over(&self, number: usize, code: i32, text: &str) {
        expect(&self[number].server, &self.keys.root_token, "-yes", code, text).await;
    }

    /// Lets a node that is not running join as a new second node, with an empty folder.
    async fn replace(&mut self, number: usize) {
        std::fs::remove_dir_all(self[number].server.folder().join("data")).unwrap();
        self.restart(number).await;
        self.all_vote().await;
    }
}

/// Clients that write new secrets through both nodes, and record the acknowledged ones.
struct Writers {
    acknowledged: Arc<Mutex<Vec<String>>>,
    tasks: JoinSet<()>,
}

impl Writers {
    fn start(cluster: &Cluster, name: &str) -> Self {
        let (acknowledged, mut tasks) = (Arc::<Mutex<Vec<String>>>::default(), JoinSet::new());
        for writer in 0..2 * WRITERS {
            let (client, acknowledged) = (cluster[writer % 2].root.clone(), acknowledged.clone());
            let prefix = format!("kv/data/{name}-{writer}");
            tasks.spawn(async move {
                for number in 0.. {
                    let path = format!("{prefix}-{number}");
                    match client.write(&path, &json!({"data": {"path": path}})).await {
                        Ok(_) => acknowledged.lock().unwrap().push(path),
                        Err(_) => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
                    }
                }
            });
        }
        Self { acknowledged, tasks }
    }

    /// Waits until 100 more writes are acknowledged.
    async fn progress(&self, cluster: &Cluster) {
        let count = || self.acknowledged.lock().unwrap().len();
        let (start, goal) = (Instant::now(), count() + 100);
        while count() < goal {
            cluster.pause(start, "the writers make no progress").await;
        }
    }

    /// Stops the clients, and checks that a node has all acknowledged writes.
    async fn check(mut self, client: &Client) {
        self.tasks.shutdown().await;
        let acknowledged = self.acknowledged.lock().unwrap().clone();
        for path in acknowledged {
            let found = client.read(&path).await.unwrap();
            let found = found.unwrap_or_else(|| panic!("the acknowledged write of {path} is lost"));
            assert_eq!(found.data().unwrap()["data"]["path"], path);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_survivor_keeps_all_acknowledged_writes_and_gets_a_new_peer() {
    let mut cluster = Cluster::start_raft(2).await;
    for role in ["follower", "leader"] {
        let active = cluster.active().await;
        let survivor = if role == "leader" { active } else { 1 - active };
        let writers = Writers::start(&cluster, role);
        writers.progress(&cluster).await;
        cluster.kill(1 - survivor);

        let removed = format!("\"{}\" was removed", node_id(1 - survivor));
        cluster.take_over(survivor, 0, &removed).await;
        assert_eq!(cluster[survivor].health().await, Health::Active, "{role}");
        assert_eq!(cluster.members().await, BTreeMap::from([(node_id(survivor), true)]));
        writers.progress(&cluster).await;
        writers.check(&cluster[survivor].root).await;
        cluster.take_over(survivor, 0, "is the only voter already").await;
        cluster.replace(1 - survivor).await;
    }
    cluster.wait_until_serving().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_restart_and_the_same_command_finish_after_a_crash() {
    let mut cluster = Cluster::start_raft(2).await;
    let folder = cluster[0].server.folder().join("data/raft");
    let has_voted = |_: &TestServer| folder.join("former-members.json.new").exists();
    let has_entry = |server: &TestServer| server.log().contains("take-over: this node is the only");
    let writers = Writers::start(&cluster, "crash");
    writers.progress(&cluster).await;

    // Until the entry is written, the pair can also continue as it was.
    cluster.kill(1);
    crash_during_take_over(&mut cluster, has_voted).await;
    cluster.restart(1).await;
    writers.progress(&cluster).await;
    cluster.all_vote().await;

    cluster.kill(1);
    crash_during_take_over(&mut cluster, has_entry).await;
    cluster.take_over(0, 0, "is the only voter already").await;
    writers.progress(&cluster).await;
    writers.check(&cluster[0].root).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_same_command_finishes_after_a_crash_around_the_entry() {
    for file in ["former-members.json.new", "former-members.json"] {
        let mut cluster = Cluster::start_raft(2).await;
        let file = cluster[0].server.folder().join("data/raft").join(file);
        let writers = Writers::start(&cluster, "crash");
        writers.progress(&cluster).await;
        cluster.kill(1);
        crash_during_take_over(&mut cluster, |_| file.exists()).await;
        cluster.take_over(0, 0, "is the only voter").await;
        writers.check(&cluster[0].root).await;
        cluster.replace(1).await;
    }
}

/// Kills node 0 as soon as its take-over has reached a step, and starts it again. A slow disk
/// stretches the steps.
async fn crash_during_take_over(cluster: &mut Cluster, is_reached: impl Fn(&TestServer) -> bool) {
    cluster[0].set_sync_time(std::time::Duration::from_secs(1));
    let mut command = command(&cluster[0].server, &cluster.keys.root_token, "-yes");
    let _running = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let start = Instant::now();
    while !is_reached(&cluster[0].server) {
        cluster.pause(start, "the take-over does not reach the step").await;
    }
    cluster.kill(0);
    cluster[0].set_sync_time(std::time::Duration::ZERO);
    cluster.restart(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_may_lack_writes_is_refused() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let active = cluster.active().await;
    let [second, third] = [1, 2].map(|distance| (active + distance) % NODES);
    cluster.end("KILL", &[active, second]);
    cluster.take_over(third, 2, "the cluster has 3 voters, not 2").await;
    cluster.take_over(third, 2, "peers.json").await;

    cluster.restart(active).await;
    cluster.restart(second).await;
    let active = cluster.active().await;
    let [voter, non_voter] = [1, 2].map(|distance| (active + distance) % NODES);
    cluster.change_member("demote", non_voter).await;
    // The voter stores this write after the demotion.
    cluster[voter].root.write("kv/data/a", &json!({"data": {"a": 0}})).await.unwrap();
    cluster[non_voter].server.logged(&format!("{:?} is a non-voter now", node_id(non_voter))).await;
    cluster.take_over(non_voter, 2, "this node has no vote").await;
    cluster.kill(active);
    cluster.take_over(non_voter, 2, "this node has no vote").await;

    // The member without a vote stays, and follows the survivor.
    cluster.take_over(voter, 0, "Success!").await;
    let members = BTreeMap::from([(node_id(voter), true), (node_id(non_voter), false)]);
    assert_eq!(cluster.members().await, members);
    cluster[non_voter].root.write("kv/data/a", &json!({"data": {"a": 1}})).await.unwrap();
}
