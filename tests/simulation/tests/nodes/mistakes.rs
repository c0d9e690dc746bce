//! An operator restarts nodes of a shared backend with a wrong configuration or an empty directory,
//! or clones a Raft member.
//!
//! Each round makes one mistake beside a working active node, which must not notice. Then random
//! faults follow, after which the cluster must settle. `contact.rs` checks that nothing is forwarded to
//! another backend.

mod clones;
mod endings;
mod watch;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use conformance::Random;
use node::Fault;
use serde_json::json;
use simulation::{
    Machine,
    faults::{Faults, Servers as _, millis, one_of},
    measure,
    network::Network,
    note, until,
};
use tokio::time::sleep;

use self::watch::{Undisturbed, check_overlaps, settle};
use crate::{
    boundary::Form,
    clients::Clients,
    schedule::{RECOVERY_MAX, choose_backend},
    servers::{Server, Servers, SharedLock, Stanzas},
    services::{LockKind, Services},
};

/// Name of the time from the end of all faults until one node stays active.
pub(crate) const SETTLING: &str = "settling";

const ROUNDS: usize = 3;
const FAULTS_PER_ROUND: usize = 4;
/// Time in which a node that has started finds out what is wrong with it.
const NOTICE_MAX: Duration = Duration::from_secs(20);
/// Time for which a mistake lasts at least. A wrong node could take over behind the gate in this time.
const MISTAKE_TIME: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    OtherLock,
    NoLock,
    CopyWithLiveLock,
    CopyWithOwnLock,
    ClosedSource,
    /// A rollout empties the Raft directory of each standby, as soon as the one before is ready.
    EmptyDirectories,
    /// An image of a running Raft member boots at another address.
    ClonedMember,
}

/// The person who makes the mistakes.
struct Operator {
    servers: Servers,
    faults: Faults,
    clients: Clients,
    form: Form,
    /// The services of a wrong lock, which several nodes may get.
    other_services: Arc<Services>,
    folder: PathBuf,
    /// Number of the new Raft directories so far.
    directories: usize,
}

/// Runs a schedule.
pub(crate) async fn run(mut random: Random, folder: &Path, _: &str) {
    let network = Network::new(Random::new(random.next_u64()));
    let lock_kind = one_of(&mut random, &[LockKind::Waiting, LockKind::Polled]);
    let services = Services::start(&network, lock_kind, Random::new(random.next_u64())).await;

    // With Raft as the storage, a clone is the only mistake.
    let shared_kind = one_of(&mut random, &["shared", "gated", "raft-lock"]);
    let kind = if random.percent(12) { "raft" } else { shared_kind };
    let backend = choose_backend(&mut random, folder, kind);
    note(format_args!("{backend:?}; the service is {lock_kind:?}"));

    let count = if backend.has_raft() { 3 } else { one_of(&mut random, &[3, 4]) };
    let mut faults = Faults::new(random, &network, count);
    faults.let_clocks_drift();
    let form = Form::choose(&mut faults.random);
    let servers = Servers::form(&services, backend, form, &faults.machines).await;
    let clients = Clients::start(&servers, &mut faults.random);
    tokio::spawn(check_overlaps(servers.clone()));

    let other_services = services.start_others().await;
    let folder = folder.to_owned();
    let mut operator =
        Operator { servers, faults, clients, form, other_services, folder, directories: 0 };
    for _ in 0..ROUNDS {
        operator.round().await;
    }

    operator.end().await;
    operator.clients.history.check();
}

impl Operator {
    async fn round(&mut self) {
        let active = self.settle().await;
        let mut standbys = self.faults.machines.clone();
        standbys.retain(|it| *it != active.process.machine());
        let victim = one_of(&mut self.faults.random, &standbys);

        let mistake = self.choose_mistake();
        if mistake == Mistake::ClonedMember {
            return self.clone_member(&active).await;
        }

        note(format_args!("MISTAKE: {mistake:?} on {victim}"));
        let undisturbed = Undisturbed::watch(&self.servers, &active);

        match mistake {
            Mistake::EmptyDirectories => self.empty_directories(&standbys).await,
            Mistake::OtherLock => self.give_other_lock(victim, &active).await,
            _ => self.start_apart(victim, mistake, &active).await,
        }
        drop(undisturbed);

        match mistake {
            Mistake::OtherLock | Mistake::EmptyDirectories => self.cause_faults().await,
            Mistake::CopyWithLiveLock => self.fail_over(victim, &active).await,
            _ => {}
        }

        // Other locks add up, unless the next mistake would cost a Raft lock its quorum.
        if mistake != Mistake::OtherLock || self.has_raft_lock() {
            self.restart(victim, self.servers.correct());
        }
    }

    fn choose_mistake(&mut self) -> Mistake {
        if self.has_raft_storage() {
            return Mistake::ClonedMember;
        }

        let mut choices = vec![Mistake::OtherLock; 5];
        choices.extend([Mistake::NoLock, Mistake::ClosedSource]);
        choices.extend([Mistake::CopyWithLiveLock, Mistake::CopyWithOwnLock].repeat(2));
        if self.has_raft_lock() {
            choices.extend([Mistake::EmptyDirectories, Mistake::ClonedMember].repeat(4));
        }
        one_of(&mut self.faults.random, &choices)
    }

    fn has_raft_lock(&self) -> bool {
        self.servers.correct().has_raft_lock()
    }

    fn has_raft_storage(&self) -> bool {
        self.servers.correct().lock.is_none()
    }

    fn restart(&self, machine: Machine, stanzas: Stanzas) -> Arc<Server> {
        self.faults.crash(&self.servers, machine);
        self.servers.configure(machine, stanzas);
        self.servers.start(machine);
        self.servers.get(machine).unwrap()
    }

    /// Returns a Raft lock with an empty directory.
    fn new_raft_lock(&mut self) -> Option<SharedLock> {
        Some(SharedLock::Raft { folder: self.new_directory() })
    }

    /// Returns the path of a Raft directory that does not exist yet.
    fn new_directory(&mut self) -> PathBuf {
        self.directories += 1;
        self.folder.join(self.directories.to_string())
    }

    async fn settle(&self) -> Arc<Server> {
        let (active, time) = settle(&self.servers, &self.clients.history).await;
        measure(SETTLING, time);
        active
    }

    /// Restarts a standby with another lock than that of the active node. It must forward, and say
    /// what is wrong. Faults of this standby alone must not let it take over.
    async fn give_other_lock(&mut self, victim: Machine, active: &Arc<Server>) {
        let ttl = Duration::from_secs(one_of(&mut self.faults.random, &[3, 10]));
        let has_raft = self.has_raft_lock() || active.stanzas.has_raft_lock();
        let is_founded = !has_raft && self.faults.random.percent(25);
        let mut stanzas = Stanzas { has_retry_join: false, ..self.servers.correct() };
        stanzas.lock =
            if is_founded { self.new_raft_lock() } else { Some(SharedLock::Service { ttl }) };
        stanzas.lock_service = self.other_services.clone();
        if Arc::ptr_eq(&active.stanzas.lock_service, &self.other_services) {
            stanzas.lock_service = self.servers.services().start_others().await;
        }

        let server = self.restart(victim, stanzas);
        until("the standby forwards", NOTICE_MAX, || server.contact.is_connected()).await;
        until("it names its lock", NOTICE_MAX, || reports(&server, Fault::OTHER_LOCK)).await;
        server.contact.forward("kv/data/calm", json!({"data": {}})).await.unwrap();

        if is_founded {
            assert!(!server.is_ready(), "{victim} is ready outside its Raft lock");
            let path = "sys/storage/raft/bootstrap/standby";
            if let Err(error) = self.servers.write(active, path, json!({})).await {
                assert!(error.public.contains("has bootstrapped"), "{path} fails: {error}");
            }
        }
        sleep(millis(&mut self.faults.random, 100, 5000)).await;

        let network = &self.servers.services().network;
        match self.faults.random.below(5) {
            0 => network.cut(victim, active.process.machine()),
            1 => self.faults.isolate(victim),
            2 => self.faults.pause(victim),
            _ => {}
        }
        if self.faults.random.percent(30) {
            victim.set_paused(false);
            self.restart(victim, server.stanzas.clone());
        }

        sleep(MISTAKE_TIME + millis(&mut self.faults.random, 100, 20_000)).await;
        self.faults.end_all(&self.servers);
    }

    /// Restarts a standby so that it cannot be part of the cluster. It must never look ready.
    async fn start_apart(&mut self, victim: Machine, mistake: Mistake, active: &Server) {
        let mut stanzas = active.stanzas.clone();
        match mistake {
            Mistake::NoLock => stanzas.lock = None,
            _ => stanzas.storage = self.servers.services().copy().await,
        }
        if mistake == Mistake::ClosedSource {
            stanzas.storage.close().await;
        }

        if stanzas.has_raft_lock() && mistake == Mistake::CopyWithOwnLock {
            stanzas.lock = self.new_raft_lock();
            stanzas.has_retry_join = true;
        } else if mistake == Mistake::CopyWithOwnLock {
            stanzas.lock_service = stanzas.storage.clone();
        }

        sleep(millis(&mut self.faults.random, 1, 15_000)).await;
        let server = self.restart(victim, stanzas);
        if matches!(mistake, Mistake::CopyWithLiveLock | Mistake::CopyWithOwnLock) {
            until("it names the copy", NOTICE_MAX, || reports(&server, Fault::STORAGE_COPY)).await;
        }

        for _ in 0..MISTAKE_TIME.as_secs() {
            sleep(Duration::from_secs(1)).await;

            // A single server is a standby for a moment in each attempt to unseal.
            let serves =
                if mistake == Mistake::NoLock { server.is_active() } else { server.is_ready() };
            assert!(!serves, "{victim} is ready despite {mistake:?}");

            if mistake == Mistake::CopyWithOwnLock && server.stanzas.has_retry_join {
                assert!(server.is(|it| it.is_voter() == Some(false)), "a copy votes");
            }
        }
    }

    /// Restarts the active node. A node on a copy must leave the lock to the other standbys.
    async fn fail_over(&mut self, copy: Machine, active: &Server) {
        // A lock in the backend is copied with it.
        let has_live_lock = !matches!(active.stanzas.lock, Some(SharedLock::Stored { .. }));
        self.restart(active.process.machine(), active.stanzas.clone());
        if self.faults.random.percent(50) {
            self.faults.crash(&self.servers, active.process.machine());
            sleep(millis(&mut self.faults.random, 1000, 60_000)).await;
            self.faults.end_all(&self.servers);
        }

        self.settle().await;
        let is_active = self.servers.get(copy).is_some_and(|it| it.is_active());
        assert!(!(is_active && has_live_lock), "{copy} has taken the lock of the original");
    }

    /// Empties the Raft directory of one standby after the other.
    async fn empty_directories(&mut self, standbys: &[Machine]) {
        for machine in standbys {
            self.faults.crash(&self.servers, *machine);
            self.servers.wipe(*machine);
            sleep(millis(&mut self.faults.random, 1, 10_000)).await;

            let server = self.restart(*machine, self.servers.correct());
            until("the replaced node is ready", RECOVERY_MAX, || server.is_ready()).await;
        }
        sleep(MISTAKE_TIME).await;
    }

    async fn cause_faults(&mut self) {
        for _ in 0..FAULTS_PER_ROUND {
            let active = self.servers.active();
            let victim = self.faults.victim(active.as_ref().map(|it| it.process.machine()));

            match (self.faults.random.below(10), active) {
                (0..3, _) => self.faults.end_some(&self.servers),
                (3, Some(active)) => {
                    note("the active node steps down");
                    let servers = self.servers.clone();
                    tokio::spawn(async move {
                        drop(servers.write(&active, "sys/step-down", json!({})).await);
                    });
                }
                _ => self.faults.cause_any(&self.servers, victim),
            }
            sleep(millis(&mut self.faults.random, 500, 25_000)).await;
        }

        self.faults.end_all(&self.servers);
        self.settle().await;
    }
}

fn reports(server: &Server, fault: Fault) -> bool {
    server.is(|node| node.health().faults.contains(&fault))
}
