//! An operator boots an image of a running Raft member at another address.

use std::{path::Path, sync::Arc, time::Duration};

use logical::Operation;
use plugin_api::{Error, Op, Settings, Transport};
use serde_json::json;
use simulation::{
    Machine, Process, copy_directory,
    faults::{millis, one_of},
    note, until,
};
use storage_raft::RaftProvider;
use tokio::time::sleep;

use super::{NOTICE_MAX, Operator, watch::Undisturbed};
use crate::{
    boundary::Form,
    servers::{CLONE, Server, data},
};

/// Time between two health checks of the clone's storage, as in the crate `server`.
const HEALTH_PERIOD: Duration = Duration::from_secs(1);

/// The machines that a clone reaches when it starts.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Reach {
    All,
    AllButOriginal,
    Nobody,
}

/// The error with which a clone ends.
struct Exit {
    error: Error,
    has_started_raft: bool,
}

impl Operator {
    /// Starts a clone of any member. It must end by itself, and leave the cluster its quorum.
    pub(super) async fn clone_member(&mut self, active: &Arc<Server>) {
        let original = one_of(&mut self.faults.random, &self.faults.machines);
        let reaches = [Reach::All, Reach::AllButOriginal, Reach::Nobody];
        let reach = one_of(&mut self.faults.random, &reaches);
        note(format_args!("MISTAKE: {CLONE} is a clone of {original}, and reaches {reach:?}"));

        let undisturbed = Undisturbed::watch(&self.servers, active);
        let image = self.new_directory();
        copy_directory(&self.folder.join(original.to_string()), &image);
        sleep(millis(&mut self.faults.random, 1, 15_000)).await;

        let network = self.servers.services().network.clone();
        match reach {
            Reach::All => {}
            Reach::AllButOriginal => network.cut(CLONE, original),
            Reach::Nobody => self.faults.isolate(CLONE),
        }

        let process = Process::start(CLONE);
        let life = run_clone(self.form, settings(&image), network.transport(CLONE));
        let running = process.clone();
        let exit = tokio::spawn(async move { running.run(life).await.unwrap() });

        // The failure of another member may start an election just when the clone gets through.
        sleep(millis(&mut self.faults.random, 10, 15_000)).await;
        drop(undisturbed);
        self.crash_beside(original, active);

        sleep(millis(&mut self.faults.random, 1, 1500)).await;
        let stays_cut = self.faults.random.percent(50);
        network.heal(|from, to| !stays_cut || (from != original && to != original));

        until("the clone ends", NOTICE_MAX, || exit.is_finished()).await;
        let Exit { error, has_started_raft } = exit.await.unwrap();
        assert!(error.message.contains("is a clone"), "{CLONE} ends with {error}");
        assert!(!has_started_raft || reach != Reach::All, "{CLONE} has started Raft");
        process.kill();
        network.close(CLONE);

        let successor = self.settle().await;
        self.check_addresses(&successor).await;
        self.faults.end_all(&self.servers);
    }

    /// Kills the active node, or another member if the active node is the original.
    fn crash_beside(&self, original: Machine, active: &Server) {
        let machines = self.faults.machines.iter().copied();
        let mut victims = [active.process.machine()].into_iter().chain(machines);
        self.faults.crash(&self.servers, victims.find(|it| *it != original).unwrap());
    }

    /// Fails unless each member has the address of its own machine.
    async fn check_addresses(&self, active: &Server) {
        let node = active.node.get().cloned().unwrap();
        let path = "sys/storage/raft/configuration";
        let request = self.servers.request(Operation::Read, path, json!({}));
        let response = active.process.run(async move { node.handle(request).await }).await;

        let listed = data(response.unwrap().unwrap());
        for member in listed["config"]["servers"].as_array().unwrap() {
            assert_eq!(member["address"], member["node_id"], "a clone has taken an address");
        }
    }
}

fn settings(image: &Path) -> Settings {
    Settings::new([("path".to_owned(), image.display().to_string())].into())
}

/// Runs the Raft node of a clone until a server would exit. Fails if it takes part in an election.
async fn run_clone(form: Form, settings: Settings, transport: Arc<dyn Transport>) -> Exit {
    let provider = form.of(RaftProvider);
    let opened = match provider.open_clustered(settings, transport).await {
        Ok(opened) => opened,
        Err(error) => return Exit { error, has_started_raft: false },
    };

    let storage = opened.storage.as_ref().unwrap();
    let term = || storage.clustered().unwrap().progress().term;
    let first_term = term();
    loop {
        sleep(HEALTH_PERIOD).await;
        assert_eq!(term(), first_term, "{CLONE} has taken part in an election");

        if let Err(error) = storage.health(Op::within(HEALTH_PERIOD)).await {
            return Exit { error, has_started_raft: true };
        }
    }
}
