//! The scenario for `unseal_from_peers`: whole nodes on Raft with a Shamir seal.
//!
//! Each step starts and ends with a cluster whose nodes are all unsealed. The steps in this file
//! expect nodes to come back without keys. Those in `refusals.rs` expect a node to stay sealed.

mod keys;
mod refusals;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use conformance::Random;
use node::Node;
use serde_json::{Value, json};
use simulation::{
    Machine,
    faults::{Faults, millis, one_of},
    measure,
    network::Network,
    note, until,
};
use tokio::time::sleep;

use crate::{
    boundary::Form,
    clients::Clients,
    schedule::{RECOVERY_MAX, administer, recover},
    servers::{Backend, Server, Servers, Unsealer, data},
    services::{LockKind, Services},
};

/// Names of the times from the start of a process until it is unsealed.
pub(crate) const TIMES: [&str; 3] = [STANDBY, FORMER_ACTIVE, ALL_BUT_ONE];
const STANDBY: &str = "unseal of a standby";
const FORMER_ACTIVE: &str = "unseal of the former active node";
const ALL_BUT_ONE: &str = "unseal of all nodes but one";
/// Limit of these times.
const UNSEAL_MAX: Duration = Duration::from_secs(5);
/// Time within which an unsealed node of a healthy cluster has a new ticket.
const TICKET_MAX: Duration = Duration::from_secs(3);
/// Number of the kinds of steps. A schedule has each once, in any order, after the measured restarts.
const STEPS: usize = 8;
/// Number of the events in a step with random faults.
const EVENTS: usize = 8;

/// The person who runs the cluster, and holds its unseal key.
struct Operator {
    servers: Servers,
    faults: Faults,
    folder: PathBuf,
    key: String,
}

/// Runs a schedule.
pub(crate) async fn run(mut random: Random, folder: &Path, _: &str) {
    let network = Network::new(Random::new(random.next_u64()));
    let services = Services::start(&network, LockKind::Waiting, Random::new(random.next_u64()));
    let services = services.await;

    let form = Form::choose(&mut random);
    let count = one_of(&mut random, &[2, 3, 3, 3, 5]);
    let mut faults = Faults::new(random, &network, count);
    faults.let_clocks_drift();

    let folder = folder.to_owned();
    let backend = Backend::Raft { folder: folder.clone() };
    let servers =
        Servers::form_with(&services, backend, form, &faults.machines, Unsealer::Peers).await;
    let clients = Clients::start(&servers, &mut faults.random);
    let mut operator =
        Operator { key: servers.first_unseal_key().unwrap(), servers, faults, folder };

    for name in TIMES {
        operator.settle().await;
        operator.measure_restart(name).await;
    }

    let mut steps = Vec::from_iter(0..STEPS);
    while !steps.is_empty() {
        let kind = steps.swap_remove(operator.faults.random.below(steps.len()));
        operator.settle().await;
        operator.step(kind).await;
    }

    operator.settle().await;
    recover(&clients.history).await;
    clients.check_each_node(&operator.servers, RECOVERY_MAX).await;
    clients.history.check();
}

fn is_unsealed(node: &Node) -> bool {
    !node.seal_status().sealed
}

impl Operator {
    async fn step(&mut self, kind: usize) {
        // These steps need a quorum without one node.
        let can_spare_one = self.faults.machines.len() > 2;

        match kind {
            0 => self.stop_all().await,
            1 => self.seal_by_hand().await,
            2 => self.boot_clone().await,
            3 if can_spare_one => self.return_old_image().await,
            4 if can_spare_one => self.remove_and_rejoin().await,
            5 if can_spare_one => self.change_keys_without_one().await,
            6 => self.interrupt_unseals().await,
            _ => self.cause_random_faults().await,
        }
    }

    /// Ends all faults, and waits until all nodes are unsealed voters with new tickets.
    async fn settle(&mut self) {
        self.faults.end_all(&self.servers);

        let is_ready = |node: &Node| is_unsealed(node) && node.is_voter() == Some(true);
        let is_settled = || self.servers.all_are(is_ready) && self.servers.active().is_some();
        until("all nodes are unsealed without keys", RECOVERY_MAX, is_settled).await;

        sleep(TICKET_MAX).await;
        until("a node is active", RECOVERY_MAX, || self.servers.active().is_some()).await;
    }

    /// Kills and restarts the nodes for one of the [`TIMES`].
    async fn measure_restart(&mut self, name: &str) {
        let victims = match name {
            STANDBY => vec![self.any_standby()],
            FORMER_ACTIVE => vec![self.active_machine()],
            _ => {
                let survivor = self.any_machine();
                self.all_but(survivor)
            }
        };
        victims.iter().for_each(|it| self.faults.crash(&self.servers, *it));
        sleep(millis(&mut self.faults.random, 10, 15_000)).await;

        self.faults.end_all(&self.servers);
        let are_unsealed = || self.servers.all_are(is_unsealed);
        measure(name, until("the restarted nodes are unsealed", UNSEAL_MAX, are_unsealed).await);
    }

    /// Cuts the power of a node again and again around its unseal, when it replaces its ticket.
    async fn interrupt_unseals(&mut self) {
        let victim = self.any_machine();

        for _ in 0..4 {
            self.faults.cut_power(&self.servers, victim);
            self.faults.revive(&self.servers, victim);

            let server = self.server(victim);
            until("the node is unsealed", RECOVERY_MAX, || server.is(is_unsealed)).await;
            if self.faults.random.percent(50) {
                self.faults.interrupt_sync(&self.servers, victim).await;
            }
            sleep(millis(&mut self.faults.random, 1, 1000)).await;
        }
    }

    /// Causes any faults while the keys rotate. The key holder comes only if all nodes end up sealed.
    async fn cause_random_faults(&mut self) {
        for _ in 0..EVENTS {
            let active = self.servers.active();
            let victim = self.faults.victim(active.as_ref().map(|it| it.process.machine()));

            match (self.faults.random.below(12), active) {
                (0..4, _) => self.faults.end_some(&self.servers),
                (4..6, Some(active)) => {
                    let paths = ["sys/step-down", "sys/rotate", "sys/rotate/root"];
                    let path = one_of(&mut self.faults.random, &paths);
                    tokio::spawn(administer(self.servers.clone(), active, path, json!({})));
                }
                (6, _) => self.faults.interrupt_sync(&self.servers, victim).await,
                (7..9, _) => self.faults.crash(&self.servers, victim),
                _ => self.faults.cause_any(&self.servers, victim),
            }
            sleep(millis(&mut self.faults.random, 20, 5000)).await;
        }

        self.faults.end_all(&self.servers);
        if !self.servers.all().iter().any(|it| it.is(is_unsealed)) {
            let machine = self.any_machine();
            self.enter_key(machine).await;
        }
    }

    fn server(&self, machine: Machine) -> Arc<Server> {
        self.servers.get(machine).unwrap()
    }

    fn active_machine(&self) -> Machine {
        self.servers.active().unwrap().process.machine()
    }

    fn any_machine(&mut self) -> Machine {
        self.faults.victim(self.servers.active().map(|it| it.process.machine()))
    }

    fn any_standby(&mut self) -> Machine {
        let standbys = self.all_but(self.active_machine());
        one_of(&mut self.faults.random, &standbys)
    }

    fn all_but(&self, machine: Machine) -> Vec<Machine> {
        self.faults.machines.iter().copied().filter(|it| *it != machine).collect()
    }

    fn restart(&mut self, machine: Machine) {
        self.faults.crash(&self.servers, machine);
        self.faults.revive(&self.servers, machine);
    }

    /// Sends a write to the active node, which must accept it. Returns the data of the response.
    async fn write(&self, path: &str, body: Value) -> Value {
        let active = self.servers.active().unwrap();
        note(format_args!("{} gets {path}", active.process.machine()));
        data(self.servers.write(&active, path, body).await.unwrap())
    }
}
