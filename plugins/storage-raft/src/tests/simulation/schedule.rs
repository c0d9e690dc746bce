//! One schedule: random settings and faults, and then the checks of safety and liveness.

use std::{path::Path, sync::Arc, time::Duration};

use conformance::Random;
use plugin_api::ClusteredStorage as _;
use simulation::{
    Machine,
    faults::{Faults, Servers as _, millis, one_of},
    history::KEYS,
    measure,
    network::Network,
    note, now, until,
};
use tokio::time::sleep;

use super::{
    clients, op,
    servers::{Server, Servers},
};
use crate::{log, node::Node, settings::Timing, types::NodeId};

/// Name of the time from the end of all faults until clients write again.
pub(super) const RECOVERY: &str = "recovery";
/// Limit of that time. After a slow network, a promise and an election each take up to 6 s, and a
/// connection is given up after 10 s.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
/// Number of the steps of a schedule. Each causes a fault, or ends some.
const STEPS: usize = 12;

pub(super) async fn run(mut random: Random, folder: &Path) {
    let network = Network::new(Random::new(random.next_u64()));
    let count = one_of(&mut random, &[3, 3, 5]);
    let mut faults = Faults::new(random, &network, count);
    faults.let_clocks_drift();

    let servers = form(&mut faults, folder, &network).await;
    let history = clients::start(&servers, &mut faults.random);
    let ambush_step = faults.random.below(STEPS / 2);
    for number in 0..STEPS {
        if number == ambush_step {
            ambush(&mut faults, &servers, &network).await;
        }

        sleep(millis(&mut faults.random, 5, 5000)).await;
        step(&mut faults, &servers, &network).await;
    }

    sleep(millis(&mut faults.random, 5, 5000)).await;
    servers.all().iter().for_each(|server| set_free_space(server, None));

    let victim = faults.victim(servers.leader().map(|it| it.machine));
    faults.cause_any(&servers, victim);
    faults.end_all_but(&servers, victim);
    let healed = now();
    // One write is enough, because the clients spend most of their time waiting for a paused server.
    let serves = || !history.written_since(healed).is_empty() || is_needed(&servers, victim);
    until("a quorum serves", RECOVERY_MAX, serves).await;

    faults.end_all(&servers);
    let healed = now();
    let recovery = until("clients write", RECOVERY_MAX, || history.has_writes_since(healed));
    measure(RECOVERY, recovery.await);
    history.check();
    until("all members have the same data", RECOVERY_MAX, || have_same_data(&servers)).await;
}

/// Starts the cluster. Small logs and checkpoints make nodes switch segments and send snapshots.
async fn form(faults: &mut Faults, folder: &Path, network: &Network) -> Servers {
    let random = &mut faults.random;
    let are_mixed = random.percent(50);
    let factors: Vec<u32> = faults
        .machines
        .iter()
        .map(|_| if are_mixed { one_of(random, &[1, 1, 2, 4]) } else { 1 })
        .collect();
    let trailing_logs = one_of(random, &[0, 4, 10_000]);
    let checkpoint_bytes = one_of(random, &[4 << 10, 32 << 10]);
    let segment_bytes = one_of(random, &[16 << 10, 64 << 10]);
    note(format_args!(
        "performance_multiplier {factors:?}, trailing_logs {trailing_logs}, checkpoints after \
         {checkpoint_bytes} bytes, segments of {segment_bytes} bytes"
    ));

    log::use_small_segments(segment_bytes);
    Servers::form(folder, network, &faults.machines, move |machine, settings| {
        settings.timing = Timing::with_multiplier(factors[machine.0 - 1]);
        settings.trailing_logs = trailing_logs;
        settings.checkpoint_bytes = checkpoint_bytes;
    })
    .await
}

async fn step(faults: &mut Faults, servers: &Servers, network: &Network) {
    let leader = servers.leader();
    let victim = faults.victim(leader.as_ref().map(|it| it.machine));

    match (faults.random.below(20), leader) {
        (0..7, _) => faults.end_some(servers),
        (7, Some(leader)) => {
            note(format_args!("{} is told to step down", leader.machine));
            leader.step_down.notify_one();
        }
        (8..10, Some(leader)) if leader.machine != victim => {
            let change = one_of(&mut faults.random, &["demote", "promote", "replace"]);
            note(format_args!("{} is told to {change} {victim}", leader.machine));
            tokio::spawn(change_member(servers.clone(), network.clone(), leader, change, victim));
        }
        (10, _) => {
            let free = one_of(&mut faults.random, &[0, 100 << 20]);
            note(format_args!("FAULT: {victim} has {free} free bytes"));
            servers.get(victim).inspect(|server| set_free_space(server, Some(free)));
        }
        (11..14, leader) => {
            // In an election, the sync may be that of a vote.
            if let Some(leader) = leader.filter(|_| faults.random.percent(30)) {
                note(format_args!("{} is told to step down", leader.machine));
                leader.step_down.notify_one();
            }
            faults.interrupt_sync(servers, victim).await;
        }
        _ => faults.cause_any(servers, victim),
    }
}

/// Tests the promises behind a lease, which independent faults rarely do. Some followers stand for
/// election in vain. Then the leader is isolated, and the followers that it has relied on restart.
async fn ambush(faults: &mut Faults, servers: &Servers, network: &Network) {
    let Some(leader) = servers.leader().map(|it| it.machine) else { return };
    let followers: Vec<_> = faults.machines.iter().copied().filter(|it| *it != leader).collect();
    let (candidates, loyal) = followers.split_at(followers.len() / 2);

    note(format_args!("FAULT: packets from {leader} to {candidates:?} are lost"));
    candidates.iter().for_each(|it| network.cut(leader, *it));
    sleep(millis(&mut faults.random, 500, 4000)).await;

    faults.isolate(leader);
    for machine in loyal {
        faults.crash(servers, *machine);
        faults.revive(servers, *machine);
    }
    sleep(millis(&mut faults.random, 500, 2000)).await;
    faults.end_all(servers);
}

fn set_free_space(server: &Server, bytes: Option<u64>) {
    if let Some(node) = server.node.get() {
        *node.simulated_free_bytes.lock() = bytes;
    }
}

/// Changes a member as an operator would. Any step may fail, and nobody repeats it.
async fn change_member(
    servers: Servers,
    network: Network,
    leader: Arc<Server>,
    change: &'static str,
    member: Machine,
) {
    let changed = leader.manage(|it| async move {
        let name = member.to_string();
        match change {
            "demote" => it.demote(op(), &name).await,
            "promote" => it.promote(op(), &name).await,
            _ => it.remove(op(), &name).await,
        }
    });
    let changed = changed.await;
    note(format_args!("{change} {member}: {changed:?}"));

    if change == "replace" && matches!(changed, Some(Ok(()))) && servers.get(member).is_some() {
        servers.kill(member);
        network.close(member);
        servers.wipe(member);
        servers.start(member);
        note(format_args!("{member} joins again: {:?}", servers.add_voter(&leader, member).await));
    }
}

/// Reports whether some node knows of voters that have no quorum without this machine.
fn is_needed(servers: &Servers, machine: Machine) -> bool {
    let nodes: Vec<_> = servers.all().iter().filter_map(|it| it.node.get().cloned()).collect();
    let name = machine.to_string();

    nodes.iter().map(|node| node.members()).any(|members| {
        let is_other = |id: &&NodeId| members.get_node(id).is_some_and(|it| it.name != name);
        let mut groups = members.get_joint_config().iter();
        groups.any(|voters| 2 * voters.iter().filter(is_other).count() <= voters.len())
    })
}

/// Reports whether all members have applied the same log. Fails if their entries differ then.
fn have_same_data(servers: &Servers) -> bool {
    let Some(leader) = servers.leader().and_then(|it| it.node.get().cloned()) else { return false };
    let all = servers.all();
    let Some(nodes) = all.iter().map(|it| it.node.get()).collect::<Option<Vec<_>>>() else {
        return false;
    };

    let entries = |node: &Node| KEYS.map(|key| node.state.get(key).unwrap());
    // A node whose join was interrupted before it got its membership must join again.
    let has_joined = |node: &&Arc<Node>| leader.is_member(&node.id) && node.is_member(&node.id);
    let mut members = nodes.into_iter().filter(has_joined);
    members.all(|node| {
        let is_level = node.state.applied_index() == leader.state.applied_index();
        assert!(!is_level || entries(node) == entries(&leader), "{} has other entries", node.name);
        is_level
    })
}
