//! Follows the guide for one server, from the package to the restore on a new machine.
//!
//! The machines have neither SSH nor cron. The test carries the output of `ssh` and `scp` to the
//! other machine itself, and runs the hourly jobs with `run-parts`, as cron does.

use std::{io::Write, process::Stdio};

use testkit::poll::eventually;

use super::{
    build_package,
    machines::{self, Machines, Mode},
    page::without_systemd,
    production::unpacked_program,
    user::User,
};
use crate::page::{Page, Step};

const GUIDE: &str = "docs/start/one-server.md";
const SET_UP: &str = "Set up the server";
const STORE: &str = "Store a secret";
const REBOOT: &str = "Reboot";
const BACK_UP: &str = "Back up to the second machine";
const RESTORE: &str = "Restore after the loss of the server";

const SERVER: &str = "node-1";
const BACKUP_MACHINE: &str = "node-2";
const NEW_SERVER: &str = "node-3";
const HOURLY_JOBS: &str = "run-parts --exit-on-error /etc/cron.hourly";

/// A user who follows the guide on one kind of machines.
struct Reader<'m> {
    machines: &'m Machines,
    user: User<'m>,
    mode: Mode,
}

impl Reader<'_> {
    /// Returns a command with paths in the home folder, if the machines share all other files.
    fn adapt(&self, command: &str) -> String {
        if self.mode == Mode::Systemd {
            return command.to_owned();
        }

        let command = command
            .replace("/etc/cron.hourly", "~/cron.hourly")
            .replace("/var/backups/strongroom", "~/backups");
        without_systemd(command)
    }

    fn run(&self, machine: &str, command: &str) -> Result<String, String> {
        self.user.run(machine, &self.adapt(command))
    }

    fn follow_section(&mut self, heading: &str) {
        for step in Page::read(GUIDE).steps(heading) {
            let machine = match step.place.as_str() {
                "the server" => SERVER,
                "the backup machine" => BACKUP_MACHINE,
                "the new server" => NEW_SERVER,
                place => panic!("there is no machine {place:?}"),
            };
            self.follow(machine, step);
        }
    }

    fn follow(&mut self, machine: &str, step: Step) {
        if step.command == "systemctl reboot" {
            return self.reboot(machine);
        }

        let command = self.adapt(&step.command);
        match command.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["apt-get", "install", "cron"] => {
                self.run(machine, "mkdir /etc/cron.hourly").unwrap();
            }
            ["scp", source, target] => {
                let (host, file) = source.split_once(':').unwrap();
                self.carry(host, &format!("cat {file}"), machine, target);
            }
            ["ssh", host, rest] => {
                let (remote, target) = rest.split_once(" >").unwrap();
                self.carry(host, remote, machine, target);
            }
            _ => self.user.follow(&Step { place: machine.to_owned(), command, ..step }),
        }
    }

    /// Runs a command on `host`, and writes its output to a file on `machine`.
    fn carry(&self, host: &str, command: &str, machine: &str, file: &str) {
        let source = match host {
            "10.0.0.1" => SERVER,
            "BACKUP_MACHINE" => BACKUP_MACHINE,
            _ => panic!("there is no host {host:?}"),
        };
        let encoded = self.user.run(source, &format!("{command} | base64")).unwrap();

        let mut writer = self.machines.command(machine, &format!("base64 --decode >{file}"));
        let mut writer = writer.stdin(Stdio::piped()).spawn().unwrap();
        writer.stdin.take().unwrap().write_all(encoded.as_bytes()).unwrap();
        assert!(writer.wait().unwrap().success());
    }

    fn kill_server(&self, machine: &str) {
        self.run(machine, "systemctl kill --signal=KILL strongroom && systemctl stop strongroom")
            .unwrap();
        if self.mode == Mode::Plain {
            self.run(machine, "flock node/setup/server.lock true").unwrap();
        }
    }

    /// Reboots a machine, or only restarts its server if it has no systemd. Enters no key.
    fn reboot(&mut self, machine: &str) {
        if self.mode == Mode::Systemd {
            let command = "systemctl reboot".to_owned();
            self.user.follow(&Step { place: machine.to_owned(), command, ..Step::default() });
        } else {
            self.kill_server(machine);
            self.run(machine, "systemctl start strongroom").unwrap();
        }

        eventually("the restarted server", || self.run(machine, "strongroom token lookup").ok());
    }

    fn create_administrator(&mut self) {
        for step in Page::read("docs/start/first-administrator.md").basic_steps() {
            self.follow(SERVER, step);
        }

        self.user.password = self.run(SERVER, r#"printf %s "$password""#).unwrap();
        self.user.root_token.clear();
    }

    /// Ends the server for good, and gives its address to the new one.
    fn lose_server(&self) {
        self.kill_server(SERVER);
        // A failed job must leave the last snapshot intact.
        self.run(BACKUP_MACHINE, HOURLY_JOBS).unwrap_err();

        self.run(SERVER, "ip address flush dev eth0").unwrap();
        self.run(NEW_SERVER, "ip address add 10.0.0.1/24 dev eth0").unwrap();
        self.run(BACKUP_MACHINE, "ip neighbour flush dev eth0").unwrap();
    }

    /// Waits for the files that the server writes outside of its data folder.
    fn expect_snapshot_and_audit_log(&self, machine: &str) {
        let saved = || self.run(machine, "ls /var/lib/strongroom/snapshots/*.snap").ok();
        eventually("the daily snapshot", saved);
        self.run(machine, "grep -q secret/data/app /var/log/strongroom/audit.log").unwrap();
    }
}

fn follow_guide(machines: &Machines, mode: Mode) {
    let mut reader = Reader { machines, user: User::new(machines), mode };
    if mode == Mode::Plain {
        for machine in [SERVER, NEW_SERVER] {
            let command = "export STRONGROOM_NODE_FILE=~/node/node.json".to_owned();
            reader.follow(machine, Step { command, ..Step::default() });
        }
    }

    reader.follow_section(SET_UP);
    reader.follow_section(STORE);
    reader.create_administrator();
    reader.follow_section(REBOOT);
    reader.expect_snapshot_and_audit_log(SERVER);

    reader.follow_section(BACK_UP);
    let read = "cd /var/backups/strongroom; VAULT_TOKEN=$(cat token) strongroom read \
                -address=https://10.0.0.1:8200 -ca-cert=ca.pem secret/data/app";
    assert!(reader.run(BACKUP_MACHINE, read).unwrap_err().contains("Code: 403"));

    // Only the job's second snapshot has this secret.
    reader.run(SERVER, "strongroom kv put secret/later value=kept").unwrap();
    assert_eq!(reader.run(BACKUP_MACHINE, HOURLY_JOBS).unwrap(), "");

    reader.lose_server();
    reader.follow_section(RESTORE);
    reader.reboot(NEW_SERVER);
    let later = reader.run(NEW_SERVER, "strongroom kv get -field=value secret/later");
    assert_eq!(later.unwrap(), "kept");
    reader.expect_snapshot_and_audit_log(NEW_SERVER);

    // The job reaches the new server, and the same keys open its snapshot.
    reader.run(BACKUP_MACHINE, HOURLY_JOBS).unwrap();
    let verify = Page::read(GUIDE).steps(BACK_UP).pop().unwrap();
    reader.follow(BACKUP_MACHINE, verify);
}

#[test]
fn the_guide_for_one_server_works_in_folders() {
    if !machines::are_permitted() {
        testkit::skip("needs the program ip, and the permission to create namespaces");
        return;
    }

    let package = unpacked_program();
    follow_guide(&Machines::start(package.path(), Mode::Plain), Mode::Plain);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_guide_for_one_server_works_under_systemd() {
    if crate::support::can_become_root() {
        let package = build_package();
        follow_guide(&Machines::start(package.path(), Mode::Systemd), Mode::Systemd);
    }
}

#[test]
fn each_command_of_the_guide_for_one_server_is_followed() {
    let page = Page::read(GUIDE);
    let mut sections = page.headings();
    sections.retain(|section| !page.steps(section).is_empty());

    assert_eq!(sections, [SET_UP, STORE, REBOOT, BACK_UP, RESTORE]);
}
