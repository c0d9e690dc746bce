//! Runs the commands of the cluster guides on machines that are network namespaces.

mod machines;
mod one_server;
mod page;
mod production;
mod user;

use std::{process::Command, thread};

use tempfile::TempDir;

use self::{
    machines::{Machines, Mode},
    user::User,
};
use crate::support::{binary, repository};

const INSTALL: &str = "Install the package";
/// The only section that needs no package.
const TRIAL: &str = "Try a three-node cluster on one machine";
const THREE_NODES: &str = "Set up three nodes";
const AUTO_UNSEAL: &str = "Set up three nodes with auto-unseal";
const PAIR: &str = "Set up a pair";
const BALANCE: &str = "Add HAProxy as the load balancer";
const KILL: &str = "Test a failover";
const UNSEAL: &str = "Unseal a node after a restart";
const CHECK: &str = "Check the result";
/// The only section that needs systemd.
const RESTART: &str = "Reboot a machine";
/// The sections of each walk-through, in the order in which a reader follows them.
const WALK_THROUGHS: [&[&str]; 5] = [
    &[TRIAL],
    &[INSTALL, THREE_NODES, BALANCE, KILL, UNSEAL, CHECK],
    &[INSTALL, AUTO_UNSEAL, BALANCE, KILL, CHECK, RESTART, CHECK],
    &[INSTALL, PAIR, "Add a witness as a tiebreaker", BALANCE, KILL, UNSEAL, CHECK],
    &[
        INSTALL,
        PAIR,
        "Rehearse a failure without a witness",
        "Take over on the surviving node",
        "Make it a pair again",
    ],
];

/// Returns a folder with the Debian package of the tested binary, and its content in `unpacked`.
fn build_package() -> TempDir {
    let folder = TempDir::new().unwrap();
    let script = r#""$0" --binary "$1" --output . --fast --without-manual deb && dpkg-deb --extract *.deb unpacked"#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(repository().join("config/package/build")).arg(binary());
    let output = command.current_dir(folder.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    folder
}

fn follow(sections: &[&str], package: &TempDir, mode: Mode) {
    let machines = Machines::start(package.path(), mode);
    if sections.contains(&AUTO_UNSEAL) {
        machines.start_kms();
    }
    let mut user = User::new(&machines);
    for section in sections {
        if *section != RESTART || mode == Mode::Systemd {
            page::steps(section, mode).iter().for_each(|step| user.follow(step));
        }
    }
}

/// Follows all walk-throughs at the same time, because they mostly wait.
fn follow_all(mode: Mode) {
    if !machines::are_permitted() {
        testkit::skip("needs the program ip, and the permission to create namespaces");
        return;
    }
    let package = &build_package();
    thread::scope(|scope| {
        for sections in WALK_THROUGHS {
            if sections.contains(&TRIAL) && mode == Mode::Systemd {
                continue;
            }
            let thread = thread::Builder::new().name(sections.join(", "));
            thread.spawn_scoped(scope, move || follow(sections, package, mode)).unwrap();
        }
    });
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_walk_throughs_work_in_folders() {
    follow_all(Mode::Plain);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_walk_throughs_work_under_systemd() {
    if crate::support::can_become_root() {
        follow_all(Mode::Systemd);
    }
}

#[test]
fn each_command_of_the_page_belongs_to_a_walk_through() {
    for section in page::headings() {
        let is_followed = WALK_THROUGHS.concat().contains(&&*section);
        let has_commands = !page::steps(&section, Mode::Systemd).is_empty();
        assert_eq!(has_commands, is_followed, "{section}");
    }
}
