//! Faults that a cluster must survive. After each one, all nodes answer again.

use std::time::Duration;

use tokio::time::sleep;

use super::nodes::Cluster;

/// Time for which the nodes cannot connect to each other.
const DISCONNECTED: Duration = Duration::from_millis(500);
/// Time for which a standby is isolated. It exceeds all timeouts of an election.
const ISOLATED: Duration = Duration::from_millis(1500);
/// Duration of a sync on a throttled disk.
const SLOW_SYNC: Duration = Duration::from_millis(800);
/// Time for which all disks are throttled.
const THROTTLED: Duration = Duration::from_secs(5);
/// Time for which the delay changes before another fault begins.
const JUMPING: Duration = Duration::from_millis(1500);

/// A fault that a test causes in a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// The active node gives up its role.
    StepDown,
    /// The connections between the standbys and the active node are cut.
    Disconnect,
    /// The storage servers crash and start again. If the nodes store the data themselves, all nodes
    /// crash.
    StoreCrash,
    /// The process of the active node is killed and starts again.
    Kill,
    /// Fault that pauses the process of the active node until another node is active.
    Pause,
    /// Fault in which the active Raft node reaches only a minority of the cluster, until another
    /// node is active.
    IsolateActive,
    /// A standby of a Raft cluster reaches no other node.
    IsolateStandby,
    /// The disks of all Raft nodes are slow for a while.
    SlowDisks,
    /// The disk of the active Raft node takes this long for a sync, until another node is active.
    SlowActiveDisk(Duration),
    /// The active node does not reach its store until another node is active. Its requests arrive
    /// afterwards.
    IsolateFromStore,
    /// The same, but its requests are lost, as the write gate assumes.
    CutFromStore,
    /// Another fault occurs while the round trip jumps between zero and a second.
    Delayed(&'static Self),
}

/// All faults that tests inject into clusters on etcd and PostgreSQL.
pub(crate) const FAULTS: [Fault; 5] =
    [Fault::StepDown, Fault::Disconnect, Fault::StoreCrash, Fault::Kill, Fault::Pause];

/// All faults of Raft clusters.
pub(crate) const RAFT_FAULTS: [Fault; 7] = [
    Fault::IsolateActive,
    Fault::StepDown,
    Fault::Disconnect,
    Fault::StoreCrash,
    Fault::IsolateStandby,
    Fault::Kill,
    Fault::Pause,
];

/// Faults of clusters with an external store, on a network whose delay changes.
pub(crate) const DELAYED_FAULTS: [Fault; 3] = [
    Fault::Delayed(&Fault::IsolateFromStore),
    Fault::Delayed(&Fault::Pause),
    Fault::Delayed(&Fault::StepDown),
];

/// Faults of Raft clusters on a network whose delay changes.
pub(crate) const DELAYED_RAFT_FAULTS: [Fault; 4] = [
    Fault::Delayed(&Fault::IsolateActive),
    Fault::Delayed(&Fault::Pause),
    Fault::Delayed(&Fault::StepDown),
    Fault::Delayed(&Fault::StoreCrash),
];

/// Faults of the disks of Raft nodes.
pub(crate) const DISK_FAULTS: [Fault; 3] = [
    Fault::SlowDisks,
    Fault::SlowActiveDisk(SLOW_SYNC),
    Fault::SlowActiveDisk(Duration::from_hours(1)),
];

impl Fault {
    /// Injects this fault into the test cluster, and waits until all nodes answer again.
    pub(crate) async fn cause(self, cluster: &mut Cluster) {
        let active = cluster.active().await;
        match self {
            Self::StepDown => {
                cluster.step_down().await;
            }
            Self::Disconnect => {
                cluster[active].link.down();
                sleep(DISCONNECTED).await;
                cluster[active].link.reset();
            }
            Self::StoreCrash => cluster.crash_stores().await,
            Self::Kill => {
                cluster.kill(active);
                cluster.active_except(active).await;
                cluster.restart(active).await;
            }
            Self::Pause => {
                cluster[active].server.suspend().await;
                cluster.active_except(active).await;
                cluster[active].server.signal("CONT");
                cluster.passive(active).await;
            }
            Self::IsolateActive => {
                let nodes = cluster.nodes().len();
                let minority = (active..active + (nodes - 1) / 2).map(|number| number % nodes);
                cluster.isolate(&minority.collect::<Vec<_>>());
                cluster.active_except(active).await;
                cluster.reconnect();
            }
            Self::IsolateStandby => {
                cluster.isolate(&[(active + 1) % cluster.nodes().len()]);
                sleep(ISOLATED).await;
                cluster.reconnect();
            }
            Self::IsolateFromStore => isolate_from_store(cluster, active).await,
            Self::CutFromStore => {
                cluster.store_links[active].black_hole();
                cluster.active_except(active).await;
                cluster.store_links[active].reset();
            }
            Self::Delayed(fault) => cause_with_delays(cluster, *fault).await,
            Self::SlowDisks => slow_down_disks(cluster).await,
            Self::SlowActiveDisk(time) => slow_down_active(cluster, active, time).await,
        }
        cluster.wait_until_serving().await;
    }
}

async fn isolate_from_store(cluster: &Cluster, active: usize) {
    cluster.store_links[active].hold();
    cluster.active_except(active).await;
    cluster.store_links[active].pass();
}

async fn cause_with_delays(cluster: &mut Cluster, fault: Fault) {
    let delay = cluster.delay.clone().expect("start the cluster with a delay");
    let cause = async {
        sleep(JUMPING).await;
        Box::pin(fault.cause(cluster)).await;
    };
    delay.jump_during(cause).await;
}

async fn slow_down_disks(cluster: &Cluster) {
    cluster.nodes().iter().for_each(|node| node.set_sync_time(SLOW_SYNC));
    sleep(THROTTLED).await;
    cluster.nodes().iter().for_each(|node| node.set_sync_time(Duration::ZERO));
}

async fn slow_down_active(cluster: &Cluster, active: usize, time: Duration) {
    cluster[active].set_sync_time(time);
    cluster.active_except(active).await;
    cluster[active].set_sync_time(Duration::ZERO);
}
