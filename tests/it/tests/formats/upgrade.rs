//! Tests that a cluster of the last release is upgraded and rolled back without a failed request.
//!
//! The environment variable `STRONGROOM_OLD_BIN` names the program of the last release. The
//! tests follow the procedure in the manual. Their clients do not retry.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use client::Client;
use serde_json::json;
use testkit::poll;
use tokio::{sync::RwLock, task::JoinSet, time::sleep};

use crate::{
    cluster::{nodes::NODES, store::StoreKind},
    replication::site::{Site, SiteSettings, Storage},
    support::{binary, last_release},
};

const CLIENTS: usize = 6;
/// Number of secrets that the clients write and read again after each step of the upgrade.
const ROUNDS: u64 = 100;
const PAUSE: Duration = Duration::from_millis(10);

/// The state that the clients share.
struct Load {
    /// Clients of the nodes, as a load balancer has them. A node gets no requests while the test
    /// holds its write lock.
    targets: Vec<RwLock<Client>>,
    rounds: AtomicU64,
    errors: Mutex<Vec<String>>,
    is_stopped: AtomicBool,
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_on_raft_is_upgraded_and_rolled_back() {
    upgrade_and_roll_back(Storage::Raft).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_on_etcd_is_upgraded_and_rolled_back() {
    upgrade_and_roll_back(Storage::Server(StoreKind::Etcd)).await;
}

async fn upgrade_and_roll_back(storage: Storage) {
    let is_raft = matches!(storage, Storage::Raft);
    let settings = SiteSettings::new("west", storage);
    let mut site = SiteSettings { nodes: NODES, program: last_release(), ..settings }.start().await;
    wait_until_one_may_stop(&site, is_raft).await;

    let load = Arc::new(Load {
        targets: site.nodes().iter().map(|node| RwLock::new(node.root.clone())).collect(),
        rounds: AtomicU64::new(0),
        errors: Mutex::default(),
        is_stopped: AtomicBool::new(false),
    });
    let clients: JoinSet<u64> = (0..CLIENTS).map(|id| run_client(Arc::clone(&load), id)).collect();
    load.progress(&site, "the start").await;

    for (step, program) in [("upgrade", binary()), ("rollback", last_release())] {
        let first = site.active().await;
        for number in (1..=NODES).map(|offset| (first + offset) % NODES) {
            if site.active().await == number {
                site.step_down().await;
                load.progress(&site, &format!("the step-down in the {step}")).await;
            }

            let drained = load.targets[number].write().await;
            let server = &mut site[number].server;
            server.signal("TERM");
            // `TestServer::stop` would block the clients, which run on this thread.
            assert!(poll::retry_async(async || server.exit_status()).await.success());
            server.program = program.clone();
            site.restart(number).await;
            wait_until_one_may_stop(&site, is_raft).await;
            drop(drained);
            load.progress(&site, &format!("the {step} of node {number}")).await;
        }
    }

    load.is_stopped.store(true, SeqCst);
    let written: u64 = clients.join_all().await.into_iter().sum();
    load.assert_no_errors(&site, "the end");
    assert_eq!(site[0].root.list("kv/metadata").await.unwrap().len() as u64, written);
    println!("{written} secrets were written and read without an error");
}

/// Waits until all nodes serve requests, and those of a Raft cluster are healthy voters.
async fn wait_until_one_may_stop(site: &Site, is_raft: bool) {
    site.wait_until_serving().await;
    let tolerates_failure = async || {
        let state = site[0].root.read("sys/storage/raft/autopilot/state").await;
        state.unwrap().unwrap().data().unwrap()["failure_tolerance"] == 1
    };
    if is_raft {
        poll::until_or(|| format!("a voter is unhealthy\n{}", site.log()), tolerates_failure).await;
    }
}

/// Writes new secrets through one node, and reads each through the next one. Returns their number.
async fn run_client(load: Arc<Load>, id: usize) -> u64 {
    let mut round = 0;
    while !load.is_stopped.load(SeqCst) {
        let (path, node) = (format!("kv/data/{id}-{round}"), id + round);
        // With `cas`, a request that is carried out twice fails.
        let secret = json!({"data": {"round": round}, "options": {"cas": 0}});
        let written = load.target(node).write(&path, &secret).await;
        let read = load.target(node + 1).read(&path).await;
        let read = read.map(|reply| Some(reply?.data()?["data"].clone()));
        if written.is_err() || !matches!(&read, Ok(Some(data)) if *data == secret["data"]) {
            load.errors.lock().unwrap().push(format!("{path}: {:?}, {read:?}", written.err()));
        }
        round += 1;
        load.rounds.fetch_add(1, SeqCst);
        sleep(PAUSE).await;
    }
    round as u64
}

impl Load {
    /// Returns the client of this node, or of the next one while this node is upgraded.
    fn target(&self, node: usize) -> tokio::sync::RwLockReadGuard<'_, Client> {
        let client = |offset: usize| self.targets[(node + offset) % NODES].try_read().ok();
        (0..NODES).find_map(client).unwrap()
    }

    /// Waits until the clients have made progress after a step, and checks that none had an error.
    async fn progress(&self, site: &Site, step: &str) {
        let goal = self.rounds.load(SeqCst) + ROUNDS;
        let failure = || format!("the clients make no progress\n{}", site.log());
        poll::until_or(failure, async || self.rounds.load(SeqCst) >= goal).await;
        self.assert_no_errors(site, step);
    }

    fn assert_no_errors(&self, site: &Site, step: &str) {
        let errors = self.errors.lock().unwrap().clone();
        assert!(errors.is_empty(), "errors until {step}: {errors:#?}\n{}", site.log());
    }
}
