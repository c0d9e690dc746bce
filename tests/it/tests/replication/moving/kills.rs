//! Kills the command and the clusters at each step of a move, and runs the command again.

use std::{process::Stdio, time::Duration};

use serde_json::json;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::{complete_move, move_line, start_empty};
use crate::{
    cluster::workload::Workload,
    replication::{
        link::DR,
        shell::Shell,
        site::{Site, SiteSettings, Storage},
    },
    support::KillOnDrop,
};

const SECRETS: usize = 50;
const SCHEDULE: &str = "sys/storage/raft/snapshot-auto/config/hourly";
/// The line that one of the clusters logs at each step.
const STEPS: [&str; 7] = [
    "this cluster is a primary now",
    "got an activation token",
    "has used its activation token",
    "connected to the primary",
    "a comparison with the secondary",
    "this cluster has moved",
    "has taken over from its demoted primary",
];
/// What is killed besides the command: the old cluster, and the new one.
const VICTIMS: [(bool, bool); 4] = [(true, false), (false, true), (true, true), (false, false)];

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_at_some_steps_loses_nothing() {
    for (step, victims) in STEPS.into_iter().zip(VICTIMS.into_iter().cycle().skip(3)).step_by(3) {
        interrupt(step, victims).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn each_kind_of_kill_at_each_step_loses_nothing() {
    for step in STEPS {
        for victims in VICTIMS {
            interrupt(step, victims).await;
        }
    }
}

/// A second command stands for the server that completes the join of a killed command.
#[tokio::test(flavor = "multi_thread")]
async fn a_move_continues_if_the_new_cluster_joins_during_its_checks() {
    let new = start_empty(SiteSettings::new("new", Storage::Raft));
    let (old, new) = tokio::join!(Site::start("old", Storage::File), new);
    let moves = move_line(&old, &new, "");
    let joins = move_line(&old, &new, "-prepare");

    let script = format!(
        "touch log
        {moves} 2>log &
        trap 'cat log >&2' EXIT
        until grep -q 'This deletes' log; do kill -0 $!; done
        kill -STOP $!
        ({joins}) || true
        kill -CONT $!
        wait $!"
    );
    let folder = TempDir::new().unwrap();
    let texts = ["The new cluster has the data", "The cluster has moved"];
    Shell::new(&old, folder.path()).check(&script, 0, &texts);
}

async fn interrupt(step: &str, (kills_old, kills_new): (bool, bool)) {
    println!("== {step}: old {kills_old}, new {kills_new}");
    let new = start_empty(SiteSettings::new("new", Storage::Raft));
    let (mut old, mut new) = tokio::join!(Site::start("old", Storage::File), new);
    let (secret, folder) = (json!({"text": "x".repeat(16 << 10)}), TempDir::new().unwrap());
    for number in 0..SECRETS {
        old.write(&format!("kv/data/old/{number}"), json!({"data": secret})).await;
    }
    old.write(SCHEDULE, json!({"interval": "1h", "path_prefix": folder.path()})).await;
    let mut workload = Workload::start(&old).await;

    let shell = Shell::new(&old, folder.path());
    let mut command = shell.command(&move_line(&old, &new, ""));
    let command = KillOnDrop(command.stdout(Stdio::null()).spawn().unwrap());
    let logged = async {
        while !old.log().contains(step) && !new.log().contains(step) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_mins(1), logged).await.expect(step);
    let mut victims: Vec<&mut Site> = Vec::new();
    victims.extend(kills_old.then_some(&mut old));
    victims.extend(kills_new.then_some(&mut new));
    victims.iter_mut().for_each(|site| site.kill_all());
    drop(command);
    for site in victims {
        site.restart_all().await;
    }

    complete_move(&old, &mut new);
    workload.add(&new, &old.token).await;
    workload.survive(step).await;
    if !kills_old && !kills_new {
        workload.assert_no_failure();
    }
    workload.finish().await;
    let root = new.client().await;
    for number in 0..SECRETS {
        let found = root.read(&format!("kv/data/old/{number}")).await.unwrap().unwrap();
        assert_eq!(found.data().unwrap()["data"], secret);
    }
    assert!(root.read(SCHEDULE).await.unwrap().is_some());
    assert_eq!(new.status(DR).await["secondaries"].as_array().unwrap().len(), 1);
}
