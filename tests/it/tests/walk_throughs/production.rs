//! Follows the production guides one after the other, on one cluster.
//!
//! Each guide changes what the next one finds: the root token ends, and setup has named the audit
//! device. So these pages are tested together, up to the loss of all nodes.

use std::{fs, os::unix::fs::symlink};

use tempfile::TempDir;
use testkit::poll::eventually;

use super::{
    BALANCE, INSTALL, THREE_NODES,
    machines::{self, CLIENT, Machines, Mode, NODES},
    page::{self, without_systemd},
    user::User,
};
use crate::{
    page::{Page, Step},
    support::binary,
};

const FIRST: &str = "node-1";
const ADMINISTRATOR: &str = "docs/start/first-administrator.md";
const BACKUP: &str = "docs/operate/backup.md";
const TAKE: &str = "Take a backup";
const SCHEDULE: &str = "Schedule automatic snapshots";
const RESTORE: &str = "Restore a backup";
const DISASTER: &str = "Restore onto a new cluster after a disaster";
const REJOIN: &str = "Add the other nodes";

#[test]
fn the_production_guides_work_in_sequence_on_one_cluster() {
    if testkit::system::lacks("haproxy") {
        return;
    }
    if !machines::are_permitted() {
        testkit::skip("needs the program ip, and the permission to create namespaces");
        return;
    }

    let package = unpacked_program();
    let machines = Machines::start(package.path(), Mode::Plain);
    let user = &mut User::new(&machines);

    set_up(user);
    create_administrator(user);
    follow(user, CLIENT, all_steps(&Page::read("docs/clusters/load-balancers.md")));
    search_audit_log(user);
    back_up_and_restore(user);
    rebuild(user);
}

#[test]
fn each_command_of_the_backup_guide_is_followed() {
    let page = Page::read(BACKUP);
    let mut sections = page.headings();
    sections.retain(|section| !page.steps(section).is_empty());

    assert_eq!(sections, [TAKE, SCHEDULE, RESTORE, DISASTER, REJOIN]);
}

/// Returns a folder with the program where the package has it. Building the package takes long.
pub(super) fn unpacked_program() -> TempDir {
    let folder = TempDir::new().unwrap();
    let programs = folder.path().join("unpacked/usr/bin");

    fs::create_dir_all(&programs).unwrap();
    symlink(binary(), programs.join("strongroom")).unwrap();
    folder
}

fn all_steps(page: &Page) -> Vec<Step> {
    page.blocks().concat()
}

/// Runs commands, on `machine` unless the page names another. There is no bucket for S3.
fn follow(user: &mut User<'_>, machine: &str, steps: Vec<Step>) {
    assert!(!steps.is_empty());

    for mut step in steps.into_iter().filter(|step| step.needs.as_deref() != Some("s3")) {
        if step.place.is_empty() {
            machine.clone_into(&mut step.place);
        }
        step.command = without_systemd(step.command);
        user.follow(&step);
    }
}

/// Waits until the client reads the secret of the HA guide through the load balancer.
fn expect_secret(user: &User<'_>) {
    let read = || user.run(CLIENT, "strongroom kv get -field=password secret/app").ok();
    eventually("the secret", || read().filter(|password| password == "before"));
}

fn set_up(user: &mut User<'_>) {
    let sections = [INSTALL, THREE_NODES, BALANCE];

    for step in sections.iter().flat_map(|section| page::steps(section, Mode::Plain)) {
        user.follow(&step);

        // Otherwise each of the four joins of this test waits 10 s for its vote.
        if step.command.contains(" -first ") {
            let hurry =
                "strongroom operator raft autopilot set-config -server-stabilization-time=1s";
            user.run(FIRST, &format!("VAULT_TOKEN={} {hurry}", user.root_token)).unwrap();
        }
    }
}

/// Replaces the root token on the first node. The client, which had it too, logs in again.
fn create_administrator(user: &mut User<'_>) {
    let page = Page::read(ADMINISTRATOR);
    follow(user, FIRST, page.basic_steps());
    user.password = user.run(FIRST, r#"printf %s "$password""#).unwrap();

    let lookup = || user.run(CLIENT, "strongroom token lookup").err();
    assert!(eventually("the end of the root token", lookup).contains("Code: 403"));
    log_in_on_client(user);
}

fn log_in_on_client(user: &mut User<'_>) {
    let mut steps = all_steps(&Page::read(ADMINISTRATOR));
    steps.retain(|step| step.needs.is_some());
    follow(user, CLIENT, steps);
}

/// Finds the administrator's read of the secret, in place of the page's user and secret.
fn search_audit_log(user: &mut User<'_>) {
    // The log of a rebuilt cluster has no entry for the token of the first login.
    let command = "token=$(strongroom print token)".to_owned();
    follow(user, FIRST, vec![Step { command, ..Step::default() }]);
    user.run(FIRST, "strongroom kv get secret/app").unwrap();

    let page = Page::read("docs/operate/audit.md")
        .replace("secret/data/shop/db", "secret/data/app")
        .replace("userpass-ana", "admins-alice");
    follow(user, FIRST, all_steps(&page));
}

fn back_up_and_restore(user: &mut User<'_>) {
    let page = Page::read(BACKUP);
    follow(user, CLIENT, page.steps(TAKE));
    follow(user, FIRST, page.steps(SCHEDULE));

    user.run(CLIENT, "strongroom kv put secret/app password=mistake").unwrap();
    follow(user, CLIENT, page.steps(RESTORE));
    expect_secret(user);
}

/// Loses all nodes and all tokens. The snapshot, the unseal keys and the password remain.
fn rebuild(user: &mut User<'_>) {
    let lose = "kill -KILL $(cat node/strongroom.pid); flock node/setup/server.lock true; \
                rm -rf node .vault-token";
    for (node, _) in NODES {
        user.run(node, lose).unwrap();
    }
    user.run(CLIENT, "rm .vault-token").unwrap();
    user.root_token.clear();
    user.run(FIRST, "scp client:backup.snap backup.snap").unwrap();

    let page = Page::read(BACKUP);
    follow(user, FIRST, page.steps(DISASTER));
    follow(user, FIRST, page.steps(REJOIN));
    let third = page.replace("node-2", "node-3").replace("10.0.0.2", "10.0.0.3");
    follow(user, FIRST, third.steps(REJOIN));

    // The client and the load balancer still have the CA file of the lost cluster.
    eventually("the load balancer", || user.run(CLIENT, "strongroom status").ok());
    log_in_on_client(user);
    expect_secret(user);
    user.run(CLIENT, "strongroom operator connectivity -wait=2m").unwrap();
    user.run(CLIENT, "strongroom status -tls-server-name=vault.example.com").unwrap();

    search_audit_log(user);
    let schedule = "sys/storage/raft/snapshot-auto/config/daily";
    user.run(FIRST, &format!("test -d \"$(strongroom read -field=path_prefix {schedule})\""))
        .unwrap();
}
