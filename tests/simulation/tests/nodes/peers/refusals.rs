//! The steps in which no peer may unseal a node.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use serde_json::json;
use simulation::{Machine, copy_directory, faults::millis, note, now, until};
use tokio::time::sleep;

use super::{Operator, UNSEAL_MAX, is_unsealed};
use crate::{
    schedule::RECOVERY_MAX,
    servers::{CLONE, Server},
};

/// Fails if one of these processes is unsealed within the time that an unseal may take.
async fn stay_sealed(why: &str, servers: &[Arc<Server>]) {
    let start = now();
    while now() - start < UNSEAL_MAX {
        for server in servers {
            assert!(!server.is(is_unsealed), "{} is unsealed {why}", server.process.machine());
        }
        sleep(Duration::from_millis(10)).await;
    }
}

impl Operator {
    /// Stops all nodes. They need the key, but only at one of them.
    pub(super) async fn stop_all(&mut self) {
        for machine in self.faults.machines.clone() {
            self.faults.cut_power(&self.servers, machine);
        }
        self.faults.end_all(&self.servers);
        stay_sealed("after a full stop", &self.servers.all()).await;

        let machine = self.any_machine();
        self.enter_key(machine).await;
    }

    /// Seals a node, which stays sealed until its restart.
    pub(super) async fn seal_by_hand(&mut self) {
        let machine = self.any_machine();
        note(format_args!("the operator seals {machine}"));

        let server = self.server(machine);
        let node = server.node.get().cloned().unwrap();
        server.process.run(async move { node.seal().await }).await.unwrap().unwrap();
        stay_sealed("against the operator's will", &[server]).await;

        self.restart(machine);
    }

    /// Boots a current image of a running member at another address. The clone is isolated at first,
    /// because its Raft node would not start otherwise.
    pub(super) async fn boot_clone(&mut self) {
        let original = self.any_machine();
        note(format_args!("MISTAKE: {CLONE} is a clone of {original}"));
        copy_directory(&self.directory(original), &self.directory(CLONE));

        self.faults.revive(&self.servers, CLONE);
        self.faults.isolate(CLONE);
        let clone = self.server(CLONE);
        until("the clone runs", RECOVERY_MAX, || clone.node.initialized()).await;
        sleep(millis(&mut self.faults.random, 10, 5000)).await;

        self.faults.end_all(&self.servers);
        stay_sealed("although it is a clone", &[clone]).await;

        self.erase(CLONE);
    }

    /// Returns a standby to an image from before its last unseal.
    pub(super) async fn return_old_image(&mut self) {
        let machine = self.any_standby();
        let image = self.folder.join("image");
        copy_directory(&self.directory(machine), &image);

        self.restart(machine);
        self.settle().await;

        note(format_args!("MISTAKE: {machine} returns to an old image of its disk"));
        self.erase(machine);
        copy_directory(&image, &self.directory(machine));
        fs::remove_dir_all(image).unwrap();

        // The manual permits the start only while the other voters follow one leader.
        sleep(UNSEAL_MAX).await;
        self.faults.revive(&self.servers, machine);
        stay_sealed("with an old ticket", &[self.server(machine)]).await;
        self.enter_key(machine).await;
    }

    /// Removes a standby while it is down. Neither its disk nor its ID gets the key afterwards.
    pub(super) async fn remove_and_rejoin(&mut self) {
        let machine = self.any_standby();
        self.faults.crash(&self.servers, machine);
        self.write("sys/storage/raft/remove-peer", json!({"server_id": machine.to_string()})).await;

        self.faults.revive(&self.servers, machine);
        stay_sealed("after its removal", &[self.server(machine)]).await;

        self.erase(machine);
        self.faults.revive(&self.servers, machine);
        stay_sealed("with an empty disk", &[self.server(machine)]).await;
        self.enter_key(machine).await;
    }

    /// Switches a machine off, and deletes its data.
    fn erase(&mut self, machine: Machine) {
        self.faults.cut_power(&self.servers, machine);
        fs::remove_dir_all(self.directory(machine)).unwrap();
    }

    fn directory(&self, machine: Machine) -> PathBuf {
        self.folder.join(machine.to_string())
    }
}
