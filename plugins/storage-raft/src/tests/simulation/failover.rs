//! Measures how long a cluster with the default settings has no active server after one fault.

use std::{path::Path, time::Duration};

use conformance::Random;
use plugin_api::Op;
use simulation::{
    faults::{Faults, millis, one_of},
    measure,
    network::Network,
    until,
};
use tokio::time::{sleep, timeout};

use super::{clients, servers::Servers};

pub(super) const FAULTS: [&str; 3] = ["crash", "pause", "partition"];
/// Limit of a failover on a healthy network. Split votes would need more, but are too rare.
const FAILOVER_MAX: Duration = Duration::from_millis(1100);
/// The time after which a leader without a quorum resigns, with a margin.
const RESIGNATION_MAX: Duration = Duration::from_secs(4);

pub(super) async fn run(mut random: Random, folder: &Path, fault: &str) {
    let network = Network::new(Random::new(random.next_u64()));
    let count = one_of(&mut random, &[3, 5]);
    let mut faults = Faults::new(random, &network, count);
    crate::log::use_small_segments(64 << 10);
    let servers = Servers::form(folder, &network, &faults.machines, |_, _| ()).await;
    let history = clients::start(&servers, &mut faults.random);

    // The second fault meets the timeouts that the first one has left.
    for name in [fault, &format!("second {fault}")] {
        sleep(millis(&mut faults.random, 2000, 4000)).await;
        let former = servers.leader().unwrap().machine;
        match fault {
            "crash" => faults.crash(&servers, former),
            "pause" => faults.pause(former),
            _ => faults.isolate(former),
        }

        let has_new = || servers.leader().is_some_and(|it| it.machine != former);
        measure(name, until("another server is active", FAILOVER_MAX, has_new).await);

        sleep(millis(&mut faults.random, 100, 3000)).await;
        faults.end_all(&servers);
    }
    history.check();
}

/// Checks that a write on an isolated leader ends when the leader resigns.
pub(super) async fn write_while_isolated(mut random: Random, folder: &Path, _: &str) {
    let network = Network::new(Random::new(random.next_u64()));
    let faults = Faults::new(random, &network, 3);
    let servers = Servers::form(folder, &network, &faults.machines, |_, _| ()).await;
    sleep(Duration::from_secs(1)).await;

    let leader = servers.leader().unwrap();
    let storage = leader.active().unwrap().storage;
    faults.isolate(leader.machine);
    let write =
        async move { storage.put(Op::within(Duration::from_secs(30)), "a", "1".into()).await };

    let ended = timeout(RESIGNATION_MAX, leader.process.run(write)).await;
    assert!(ended.expect("the write hangs").unwrap().unwrap_err().maybe_applied);
}
