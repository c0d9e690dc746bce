//! Several Raft clusters as the HA lock of one backend. An operator takes the manual's way back from
//! a lost quorum, bootstraps too early and too often, and the former members return.

use std::{path::Path, sync::Arc, time::Duration};

use conformance::Random;
use node::LOCK_CLUSTER_MARKER;
use parking_lot::Mutex;
use plugin_api::{Op, Storage as _};
use serde_json::json;
use simulation::{
    Machine, Simulation,
    faults::{Faults, Servers as _, millis, one_of},
    history::History,
    network::Network,
    note, now, until,
};
use storage::{
    TAKEOVER_WAIT,
    bugs::{self, Bug},
};
use tokio::time::sleep;

use crate::{
    boundary::Form,
    clients::Clients,
    schedule::{choose_backend, recover},
    servers::{HaStanza, Servers},
    services::{LockKind, Services},
};

pub(crate) const BUGS: [Bug; 6] = [
    Bug::OtherLockClusterIgnored,
    Bug::LockClusterCheckedLate,
    Bug::GateTakenInTurn,
    Bug::SecondBootstrap,
    Bug::BootstrapBesideActiveNode,
    Bug::FormerLockClusterKept,
];
pub(crate) const VARIANT: &str = "raft-lock";

const STEPS: usize = 8;
/// Limit of the time in which a healthy node unseals, or deletes the marker.
const START_MAX: Duration = Duration::from_secs(30);
/// Time in which a node that has not seen the marker yet may still interrupt the active node once.
const SETTLING_TIME: Duration = Duration::from_secs(15);
/// Time for which the active node must accept each write. Another node could take over in this time.
const UNDISTURBED_TIME: Duration = Duration::from_secs(15);

/// The person who repairs the cluster. A clone has the same knowledge.
#[derive(Clone)]
struct Operator {
    servers: Servers,
    /// The machines that have lost their Raft data. They join nobody, so each has its own HA lock.
    wiped: &'static [Machine],
    /// The first node of the HA lock that has had an active node since all nodes were stopped.
    owner: Arc<Mutex<Option<Machine>>>,
}

/// Runs a schedule. The variant is [`VARIANT`], or a deliberate bug.
pub(crate) async fn run(mut random: Random, folder: &Path, variant: &str) {
    Simulation::bug_of(variant, &BUGS, &[VARIANT]).into_iter().for_each(bugs::plant);
    let network = Network::new(Random::new(random.next_u64()));
    let services =
        Services::start(&network, LockKind::Polled, Random::new(random.next_u64())).await;
    let backend = choose_backend(&mut random, folder, VARIANT);

    // Either the former members still have a quorum, or two nodes can bootstrap at once.
    let choices: [&[Machine]; 2] = [&[Machine(3)], &[Machine(3), Machine(2)]];
    let wiped = one_of(&mut random, &choices);

    let mut faults = Faults::new(random, &network, 3);
    faults.let_clocks_drift();
    let form = Form::choose(&mut faults.random);
    let servers = Servers::form(&services, backend, form, &faults.machines).await;
    let clients = Clients::start(&servers, &mut faults.random);
    sleep(millis(&mut faults.random, 500, 5000)).await;

    let operator = Operator { servers: servers.clone(), wiped, owner: Arc::default() };
    operator.stop_all(&faults).await;
    wiped.iter().for_each(|it| servers.wipe(*it));
    tokio::spawn(operator.clone().check_owner());

    // A bootstrap that is accepted must lead to a cluster that serves.
    operator.start(wiped[0], HaStanza::WithoutRetryJoin).await;
    if operator.bootstrap(wiped[0]).await {
        recover(&clients.history).await;
    }

    operator.stop_all(&faults).await;
    operator.release_data(&services).await;
    operator.stop_all(&faults).await;
    operator.bootstrap_everywhere(&mut faults, &clients.history).await;

    faults.end_all(&servers);
    sleep(SETTLING_TIME).await;
    recover(&clients.history).await;
    operator.check_undisturbed().await;
    clients.history.check();
}

impl Operator {
    /// Stops all nodes, and waits for their writes, which a single server does not do itself.
    async fn stop_all(&self, faults: &Faults) {
        faults.machines.iter().for_each(|it| faults.crash(&self.servers, *it));
        *self.owner.lock() = None;
        sleep(TAKEOVER_WAIT).await;
    }

    async fn start(&self, machine: Machine, stanza: HaStanza) {
        self.servers.configure(machine, stanza);
        self.servers.start(machine);

        let are_unsealed = || self.servers.all_are(|it| !it.seal_status().sealed);
        until("the node is unsealed", START_MAX, are_unsealed).await;
    }

    /// Asks a node to bootstrap, and reports whether it has done so.
    async fn bootstrap(&self, machine: Machine) -> bool {
        let Some(server) = self.servers.get(machine) else { return false };
        let Some(node) = server.node.get().cloned() else { return false };

        let result = server.process.run(async move { node.bootstrap().await }).await;
        let result = result.map(|it| it.map_err(|error| error.public));
        note(format_args!("the bootstrap of {machine}: {result:?}"));
        matches!(result, Some(Ok(())))
    }

    /// Runs a single server until the marker is gone. Another node tries to bootstrap beside it.
    async fn release_data(&self, services: &Services) {
        self.start(self.wiped[0], HaStanza::Absent).await;

        let start = now();
        let marker = || services.storage.get(Op::within(START_MAX), LOCK_CLUSTER_MARKER);
        while marker().await.unwrap().is_some() {
            assert!(now() - start < START_MAX, "the data still belongs to the lost Raft cluster");
            sleep(Duration::from_millis(100)).await;
        }

        if let Some(other) = self.wiped.get(1) {
            self.start(*other, HaStanza::WithoutRetryJoin).await;
            self.bootstrap(*other).await;
            self.check_undisturbed().await;
        }
    }

    /// Bootstraps all wiped nodes at about the same time, and causes faults. The former members
    /// return when faults end, which may be before or after the first activation.
    async fn bootstrap_everywhere(&self, faults: &mut Faults, history: &History) {
        for machine in self.wiped {
            self.start(*machine, HaStanza::WithoutRetryJoin).await;
        }
        for machine in self.wiped {
            tokio::spawn(self.clone().keep_bootstrapping(*machine));
            sleep(millis(&mut faults.random, 1, 3000)).await;
        }
        if faults.random.percent(40) {
            recover(history).await;
        }

        for _ in 0..STEPS {
            sleep(millis(&mut faults.random, 500, 10_000)).await;
            let victim = faults.victim(self.servers.active().map(|it| it.process.machine()));
            match faults.random.percent(50) {
                true => faults.end_some(&self.servers),
                false => faults.cause_any(&self.servers, victim),
            }
        }
    }

    async fn keep_bootstrapping(self, machine: Machine) {
        while self.owner.lock().is_none() && !self.bootstrap(machine).await {
            sleep(Duration::from_secs(2)).await;
        }
    }

    /// Fails as soon as nodes of two HA locks have been active, at the same time or in turn.
    async fn check_owner(self) {
        loop {
            for server in self.servers.all().into_iter().filter(|it| it.is_active()) {
                let machine = server.process.machine();
                let first = if self.wiped.contains(&machine) { machine } else { Machine(1) };

                let owner = *self.owner.lock().get_or_insert(first);
                assert!(owner == first, "{machine} has taken the data from the lock of {owner}");
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Fails unless the active node accepts each write for a while.
    async fn check_undisturbed(&self) {
        let active = self.servers.active().unwrap_or_else(|| panic!("no node is active"));
        let start = now();
        while now() - start < UNDISTURBED_TIME {
            let written = self.servers.write(&active, "kv/data/calm", json!({"data": {}})).await;
            written.unwrap_or_else(|error| panic!("the active node is disturbed: {error}"));
            sleep(Duration::from_secs(1)).await;
        }
    }
}
