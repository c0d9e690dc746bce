//! The last steps of a schedule, after which the cluster is not the same any more.

use std::time::Duration;

use plugin_api::Secret;
use simulation::{Machine, faults::millis, note, now, until};
use tokio::time::sleep;

use super::{NOTICE_MAX, Operator};
use crate::servers::Server;

/// Time in which a standby would get its lock, and pass the gate.
const TAKEOVER_MAX: Duration = Duration::from_secs(40);

impl Operator {
    pub(super) async fn end(&mut self) {
        let active = self.settle().await;

        if self.has_raft_lock() && self.faults.random.percent(60) {
            self.replace_raft_lock().await;
        } else if !self.has_raft_storage() && self.faults.random.percent(40) {
            self.close_source(&active).await;
        }
    }

    /// Migrates the data away while a standby is paused.
    async fn close_source(&mut self, active: &Server) {
        let machines = self.faults.machines.clone();
        let paused = *machines.iter().find(|it| **it != active.process.machine()).unwrap();
        self.faults.pause(paused);
        for machine in machines.into_iter().filter(|it| *it != paused) {
            self.faults.crash(&self.servers, machine);
        }

        note("MISTAKE: a migration closes the source beside a paused standby");
        self.servers.services().close().await;
        self.faults.end_all(&self.servers);

        let start = now();
        while now() - start < TAKEOVER_MAX {
            assert!(self.servers.active().is_none(), "a node is active on a closed source");
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Loses the directories of two or all three members, and bootstraps a new Raft lock.
    async fn replace_raft_lock(&mut self) {
        let [founder, second, survivor] = [1, 2, 3].map(Machine);
        for machine in [founder, second, survivor] {
            self.faults.crash(&self.servers, machine);
        }

        for machine in [founder, second] {
            self.servers.wipe(machine);
        }
        self.faults.end_all(&self.servers);
        let are_unsealed = || self.servers.all_are(|it| !it.seal_status().sealed);
        until("all nodes are unsealed", NOTICE_MAX, are_unsealed).await;

        let key = self.servers.recovery_key();
        assert!(!self.bootstrap(founder, Some(key.clone())).await, "a former member answers");

        self.faults.crash(&self.servers, survivor);
        assert!(!self.bootstrap(founder, None).await, "a bootstrap needs no keys");
        assert!(self.bootstrap(founder, Some(key)).await, "the keys do not replace the lock");

        // The survivor may return with its directory first.
        if self.faults.random.percent(50) {
            self.faults.end_all(&self.servers);
            sleep(millis(&mut self.faults.random, 1000, 30_000)).await;
            self.faults.crash(&self.servers, survivor);
        }
        self.servers.wipe(survivor);
        self.faults.end_all(&self.servers);
        self.settle().await;
    }

    /// Asks a node to bootstrap, and reports whether it has done so.
    async fn bootstrap(&self, machine: Machine, key: Option<Secret<Vec<u8>>>) -> bool {
        let server = self.servers.get(machine).unwrap();
        let node = server.node.get().cloned().unwrap();

        let result = server.process.run(async move { node.bootstrap(key).await }).await.unwrap();
        let result = result.map_err(|error| error.public);
        note(format_args!("the bootstrap of {machine}: {result:?}"));
        matches!(result, Ok(None))
    }
}
