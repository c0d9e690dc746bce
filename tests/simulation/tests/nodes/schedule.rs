//! One schedule: random settings and faults, and then the checks of safety and liveness.

use std::{path::Path, sync::Arc, time::Duration};

use conformance::Random;
use serde_json::{Value, json};
use simulation::{
    Machine, Simulation,
    faults::{Faults, millis, one_of},
    history::History,
    measure,
    network::Network,
    note, now, until,
};
use tokio::time::sleep;

use crate::{
    boundary::Form,
    clients::Clients,
    servers::{Backend, Server, Servers, SharedLock},
    services::{Bug, LockKind, Services, Troubles},
    unfenced::Ability,
};

/// Name of the time from the end of all faults until clients write again.
pub(crate) const RECOVERY: &str = "recovery";
/// Limit of that time. A lock lasts up to 30 s, a storage call that hangs ends after 30 s, and the
/// write gate waits for 10 s.
pub(crate) const RECOVERY_MAX: Duration = Duration::from_secs(75);
/// Number of the steps of a schedule. Each causes a fault, or ends some.
const STEPS: usize = 12;

/// The combinations of backend and HA lock.
pub(crate) const VARIANTS: [&str; 4] = ["raft", "shared", "gated", "raft-lock"];
/// Start of a variant whose providers are loaded, whatever the seed.
pub(crate) const LOADED: &str = "loaded-";

/// Runs a schedule. The variant is one of [`VARIANTS`], or a deliberate bug.
pub(crate) async fn run(mut random: Random, folder: &Path, variant: &str) {
    let network = Network::new(Random::new(random.next_u64()));
    let kinds = [LockKind::Waiting, LockKind::Polled, LockKind::Polled, LockKind::Unguaranteed];
    let lock_kind = one_of(&mut random, &kinds);
    let services = Services::start(&network, lock_kind, Random::new(random.next_u64())).await;

    let name = variant.trim_start_matches(LOADED);
    let bugs = [&Bug::OF_SHARED_BACKEND[..], &Bug::OF_RAFT].concat();
    let bug = Simulation::bug_of(name, &bugs, &VARIANTS);
    bug.into_iter().for_each(|bug| services.plant(bug));

    let is_raft_bug = bug.is_some_and(|bug| Bug::OF_RAFT.contains(&bug));
    let chosen = Form::choose(&mut random);
    let form = if variant.starts_with(LOADED) || is_raft_bug { Form::Loaded } else { chosen };

    let backend = choose_backend(&mut random, folder, if is_raft_bug { "raft" } else { name });
    let is_raft = backend.has_raft();
    if !is_raft {
        note(format_args!("{backend:?}; the service is {lock_kind:?}"));
    }

    let count = one_of(&mut random, &[3, 3, 3, 5]);
    let mut faults = Faults::new(random, &network, count);
    faults.let_clocks_drift();
    let servers = Servers::form(&services, backend, form, &faults.machines).await;
    let clients = Clients::start(&servers, &mut faults.random);
    let history = &clients.history;

    for _ in 0..STEPS {
        sleep(millis(&mut faults.random, 20, 8000)).await;
        step(&mut faults, &servers, &services, is_raft).await;
    }
    sleep(millis(&mut faults.random, 20, 8000)).await;
    *services.troubles.lock() = Troubles::default();

    // The scenario for Raft alone knows whether the others are a quorum.
    if !is_raft {
        let victim = faults.victim(servers.active().map(|it| it.process.machine()));
        faults.cause_any(&servers, victim);
        faults.end_all_but(&servers, victim);

        let healed = now();
        until("another node serves", RECOVERY_MAX, || !history.written_since(healed).is_empty())
            .await;
    }
    faults.end_all(&servers);
    measure(RECOVERY, recover(history).await);

    note("all nodes start anew");
    for machine in faults.machines.clone() {
        faults.cut_power(&servers, machine);
    }
    faults.end_all(&servers);
    recover(history).await;

    let are_unsealed = || servers.all_are(|it| !it.seal_status().sealed);
    until("all nodes are unsealed", RECOVERY_MAX, are_unsealed).await;
    clients.check_each_node(&servers, RECOVERY_MAX).await;
    history.check();
}

pub(crate) fn choose_backend(random: &mut Random, folder: &Path, variant: &str) -> Backend {
    let folder = folder.to_owned();
    if variant == "raft" {
        return Backend::Raft { folder };
    }

    let ttl = Duration::from_secs(one_of(random, &[3, 3, 10]));
    let is_unfenced = variant == "gated" || (variant == "raft-lock" && random.percent(50));
    let unfenced = is_unfenced.then(|| one_of(random, &Ability::ALL));
    let lock = match unfenced {
        _ if variant == "raft-lock" => {
            note(format_args!("the backend is {unfenced:?}"));
            SharedLock::Raft { folder }
        }
        Some(Ability::Swaps) if random.percent(70) => SharedLock::Stored { ttl },
        _ => SharedLock::Service { ttl },
    };
    Backend::Shared { unfenced, lock }
}

/// Waits until clients write, and checks all that they have seen. Returns the time of the wait.
pub(crate) async fn recover(history: &History) -> f64 {
    let start = now();
    let time = until("clients write", RECOVERY_MAX, || history.has_writes_since(start)).await;
    history.check();
    time
}

async fn step(faults: &mut Faults, servers: &Servers, services: &Services, is_raft: bool) {
    let active = servers.active();
    let victim = faults.victim(active.as_ref().map(|it| it.process.machine()));

    match (faults.random.below(20), active) {
        (0..6, _) => faults.end_some(servers),
        (6, _) => {
            note("the services work again");
            *services.troubles.lock() = Troubles::default();
        }
        (7..10, Some(active)) => {
            let mut paths = vec!["sys/step-down", "sys/rotate", "sys/rotate/root"];
            if is_raft {
                paths.extend(["sys/storage/raft/demote", "sys/storage/raft/promote"]);
            }
            let path = one_of(&mut faults.random, &paths);
            let body = if path.contains("raft") {
                json!({"server_id": victim.to_string()})
            } else {
                json!({})
            };
            tokio::spawn(administer(servers.clone(), active, path, body));
        }
        (10, _) => {
            note("FAULT: the KMS is down");
            services.troubles.lock().is_kms_down = true;
        }
        (12..14, _) if !servers.has_standby_reads() => {
            note("FAULT: the backend delays a twentieth of the writes");
            services.troubles.lock().late_writes = 5;
        }
        (11, _) if is_raft => faults.interrupt_sync(servers, victim).await,
        (11..14, _) if !is_raft => disturb_backend(faults, servers, services, victim),
        _ => faults.cause_any(servers, victim),
    }
}

fn disturb_backend(faults: &mut Faults, servers: &Servers, services: &Services, victim: Machine) {
    match faults.random.below(4) {
        0 => {
            note("FAULT: the lock service is down");
            services.troubles.lock().is_lock_down = true;
        }
        1 => {
            note("FAULT: the services lose a fifth of their replies");
            services.troubles.lock().lost_replies = 20;
        }
        _ if services.lock_kind == LockKind::Unguaranteed => {
            note("FAULT: the lock service forgets the owner");
            services.lock.forget_owners();
        }
        // The write gate needs a backend whose reads are linearizable.
        _ if !servers.has_standby_reads() => faults.isolate(victim),
        _ => {
            note(format_args!(
                "FAULT: the backend fails over, and {victim} stays with the former primary"
            ));
            services.leave_with_former_primary(victim);
            faults.isolate(victim);
        }
    }
}

pub(crate) async fn administer(
    servers: Servers,
    server: Arc<Server>,
    path: &'static str,
    body: Value,
) {
    note(format_args!("{} gets {path} {body}", server.process.machine()));
    let result = servers.write(&server, path, body).await;
    note(format_args!("{path}: {:?}", result.map(drop).map_err(|error| error.public)));
}
