//! Measures how long writes stop when the round trip to a shared backend suddenly grows.

use std::{path::Path, time::Duration};

use conformance::Random;
use serde_json::json;
use simulation::{
    Machine,
    faults::{Faults, millis, one_of},
    measure,
    network::Network,
    note, now,
};
use tokio::time::sleep;

use crate::{
    boundary::Form,
    servers::{Backend, Servers, SharedLock},
    services::{LockKind, Services},
    unfenced::Ability,
};

/// Name of the longest time without an acknowledged write.
pub(crate) const GAP: &str = "gap";
/// Limit of that time. A write takes several round trips, and the active node must stay active.
const GAP_MAX: Duration = Duration::from_secs(15);
const ROUND_TRIP: Duration = Duration::from_secs(2);
/// The longest round trip with which the write gate promises progress.
const GATED_ROUND_TRIP: Duration = Duration::from_secs(1);
const SLOW_TIME: Duration = Duration::from_secs(60);

/// Runs a schedule. The variant is `shared` or `gated`.
pub(crate) async fn run(mut random: Random, _: &Path, variant: &str) {
    let network = Network::new(Random::new(random.next_u64()));
    let lock_kind = one_of(&mut random, &[LockKind::Waiting, LockKind::Polled]);
    let services = Services::start(&network, lock_kind, Random::new(random.next_u64())).await;
    let mut faults = Faults::new(random, &network, 3);
    let ttl = Duration::from_secs(3);
    let (unfenced, lock, round_trip) = match variant {
        "gated" => (Some(Ability::Swaps), SharedLock::Stored { ttl }, GATED_ROUND_TRIP),
        _ => (None, SharedLock::Service { ttl }, ROUND_TRIP),
    };
    let backend = Backend::Shared { unfenced, lock };
    let servers = Servers::form(&services, backend, Form::Bundled, &faults.machines).await;

    sleep(millis(&mut faults.random, 1000, 4000)).await;
    note(format_args!("FAULT: a round trip to the backend takes {round_trip:?}"));
    network.set_delay(Machine::TEST, round_trip / 2);

    let start = now();
    let mut written = start;
    let mut gap = Duration::ZERO;
    while written - start < SLOW_TIME {
        assert!(now() - written < GAP_MAX, "writes have stopped for {GAP_MAX:?}");
        sleep(Duration::from_millis(100)).await;

        let Some(active) = servers.active() else { continue };
        if servers.write(&active, "kv/data/a", json!({"data": {}})).await.is_ok() {
            gap = gap.max(now() - written);
            written = now();
        }
    }

    assert!(gap < GAP_MAX, "writes have stopped for {gap:?}");
    measure(GAP, gap.as_secs_f64());
}
