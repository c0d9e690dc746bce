//! The faults: kills, full, older and damaged disks, power failures, and wrong clocks.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::Path,
    process::Command,
    thread,
};

use client::{ApiRequest, Client, ClientSettings};

use super::{
    Drill,
    checks::conditions,
    clients::TTL,
    neighbor::Neighbor,
    node::{Node, outcome, send},
    require,
    site::{EAST, WEST},
    until,
    verdict::Probes,
};
use crate::{
    cluster::clock::{adjustable_clock, set_clock_error, shows_error},
    faults::tree::{Damage, entry},
};

/// The folder in a machine's home that holds an earlier image of its disk.
pub(super) const IMAGE: &str = "image";
/// A path that creates tokens, and that the clients do not use.
const ORPHANS: &str = "auth/token/create-orphan";
const HOUR: i64 = 3600;
/// An error of a clock that makes the nodes' certificates due for renewal, in seconds.
const FAR_AHEAD: i64 = 1000 * HOUR;
const JUMPS: [i64; 5] = [-240 * HOUR, -2 * HOUR, 2 * HOUR, 240 * HOUR, FAR_AHEAD];

impl Drill {
    /// Returns one node, or less often a majority or all nodes of a site.
    fn victims(&mut self, site: usize) -> Vec<usize> {
        let (first, nodes) = (self.any_node(site), self.sites[site].nodes.len());
        let count = nodes.min(*self.random.choose(&[1, 1, 2, 3]).unwrap());
        println!("  {count} of {nodes} nodes");
        (first..first + count).map(|node| node % nodes).collect()
    }

    /// Returns a site whose data lies on the disks of its nodes.
    fn site_with_disks(&mut self) -> usize {
        let site = self.any_site();
        if self.sites[site].store.is_some() {
            println!("  on west instead, because east has no disk");
            return WEST;
        }
        site
    }

    pub(super) fn kill(&mut self) {
        let site = self.any_site();
        let victims = self.victims(site);
        self.sites[site].end("KILL", &victims);
        self.check_during_fault(site, &victims);
        self.sites[site].start(&victims, &[]);
    }

    /// Kills nodes, and drops all their writes that were not synced.
    pub(super) fn cut_power(&mut self) {
        let index = self.site_with_disks();
        let victims = self.victims(index);
        let site = &mut self.sites[index];
        site.end("KILL", &victims);
        // A clean stop of the neighbor could sync the writes of the site, too.
        site.neighbor.iter_mut().for_each(Neighbor::kill);
        victims.iter().for_each(|node| site.nodes[*node].disk.as_ref().unwrap().cut_power());
        site.start(&victims, &[]);
    }

    pub(super) fn fill_disk(&mut self) {
        let site = self.site_with_disks();
        let node = self.any_node(site);
        let disk = self.sites[site].nodes[node].disk.as_ref().unwrap();
        let filler = disk.fill();
        if site == EAST {
            // The storage `file` keeps no reserve, and goes on in the space that its deletions free.
            let primary = &self.sites[self.primary];
            until(|| {
                disk.fill();
                let write = primary.attempt(&["write", "probe/full", "is=full"]);
                let report =
                    write.and_then(|_| primary.attempt(&["operator", "replication", "status"]));
                require(report.is_err(), || format!("east has no space, but: {report:?}"))
            });
        }
        let faulty = &self.sites[site];
        let require_condition = || {
            let conditions = conditions(&faulty.connectivity()?);
            let is_named = conditions.iter().any(|it| it["code"] == "storage");
            require(is_named, || format!("no condition names the full disk: {conditions:?}"))
        };
        // Both reports wait for the stalled member.
        thread::scope(|scope| {
            scope.spawn(|| until(require_condition));
            self.check_during_fault(site, &[node]);
        });
        filler.remove();
    }

    /// Returns a Raft node to an image of its disk, from an earlier step if there is one.
    pub(super) fn return_older_disk(&mut self) {
        let number = self.any_node(WEST);
        let site = &self.sites[WEST];
        let node = &site.nodes[number];
        let image = node.machine.home().join(IMAGE);
        println!("  the image is from an earlier step: {}", image.exists());
        if !image.exists() {
            take_image(node);
            self.check_during_fault(WEST, &[]);
        }
        node.end("KILL");
        // The manual permits the start only while the other voters follow one leader.
        self.check_during_fault(WEST, &[number]);
        node.erase();
        copy(&image, &node.data());
        site.start(&[number], &[]);
        site.nodes
            .iter()
            .filter(|node| !node.machine.home().join(IMAGE).exists())
            .for_each(take_image);
    }

    /// Damages a file of a Raft node, or an entry of a secondary with the storage `file`.
    pub(super) fn damage_file(&mut self) {
        if self.site_with_disks() == EAST {
            return self.damage_entry();
        }
        let number = self.any_node(WEST);
        let site = &self.sites[WEST];
        let node = &site.nodes[number];
        node.end("KILL");
        let way = *self.random.choose(&["bit in the log", "cut log", "cut database"]).unwrap();
        println!("  {way}");
        if way == "cut database" {
            Damage::Truncated.apply(&node.data().join("raft/state.redb"));
            node.launch(&[]);
            node.ended();
            assert!(
                node.last_message().contains("state.redb is damaged"),
                "{}",
                node.last_message()
            );
            return self.replace(number, true);
        }
        let files = fs::read_dir(node.data().join("raft/log")).unwrap();
        let path = files.map(|file| file.unwrap().path()).min().unwrap();
        let content = fs::read(&path).unwrap();
        let used = content.iter().rposition(|byte| *byte != 0).unwrap();
        let position = used * (1 + self.random.below(98)) / 100;
        let file = File::options().write(true).open(path).unwrap();
        match way {
            "cut log" => file.set_len(position as u64).unwrap(),
            _ => file.write_all_at(&[content[position] ^ 1], position as u64).unwrap(),
        }
        drop(file);
        site.start(&[number], &[]);
    }

    /// Damages an entry of the single node. `operator verify` must name it, until it is repaired.
    fn damage_entry(&self) {
        let (primary, site) = (&self.sites[self.primary], &self.sites[EAST]);
        let write = ["write", "probe/damaged", "is=intact"];
        primary.run(&write);
        self.catch_up();
        site.end("TERM", &[0]);
        Damage::BitFlip.apply(&entry(&site.nodes[0].data(), "damaged"));
        site.start(&[0], &[]);
        site.active();
        let report = site.attempt(&["operator", "verify"]).unwrap_err();
        assert!(report.contains("probe/") && report.contains("Damaged entries: 1 "), "{report}");
        // The damaged entry also fails the safety snapshot.
        let reindex = ["write", "sys/replication/dr/secondary/reindex", "allow_unsaved=true"];
        site.run(if self.primary == EAST { &write } else { &reindex });
        site.insist(&["operator", "verify"]);
    }

    /// Sets the clocks of running nodes wrong, and right again. No duty may wait for the wrong date.
    pub(super) fn jump_clock(&mut self) {
        let index = self.any_site();
        let jump = *self.random.choose(&JUMPS).unwrap();
        let all = self.sites[index].all();
        for node in &mut self.sites[index].nodes {
            node.machine.variables = adjustable_clock(node.machine.home());
        }
        self.sites[index].restart_cold();
        let victims = if jump == FAR_AHEAD { all.clone() } else { self.victims(index) };
        println!("  by {} hours", jump / HOUR);
        let site = &self.sites[index];
        // A node that still asks for its certificate would get one that the clients refuse.
        site.renew_certificates("before.test");
        // A plugin does not get the wrong clock of its server, so it must start before the jump.
        self.await_safe_verdict(Probes::Routine);
        self.check_answers();
        victims.iter().for_each(|node| set_clock(&site.nodes[*node], jump));
        self.check_during_fault(index, &[]);
        let primary = &self.sites[self.primary];
        primary.insist(&["write", "-force", "database/rotate-role/billing"]);
        let ttl = format!("ttl={TTL}");
        let token = primary.insist(&["write", "-field=token", ORPHANS, "policies=default", &ttl]);
        if jump == FAR_AHEAD {
            site.nodes.iter().for_each(renew_certificate);
        }
        victims.iter().for_each(|node| set_clock(&site.nodes[*node], 0));
        if jump == FAR_AHEAD {
            site.nodes.iter().for_each(renew_certificate);
        }

        self.check();
        primary.insist(&["lease", "revoke", "-prefix", "-sync", ORPHANS]);
        let holder = primary.nodes[primary.active()].client(&token);
        assert_eq!(send(&holder, &ApiRequest::get("auth/token/lookup-self")).0, 403);
        let password = until(|| self.static_password());
        until(|| require(self.static_password()? != password, || "no rotation is made".to_owned()));
        site.renew_certificates(&format!("n{:x}.test", self.random.next_u64()));

        site.end("TERM", &all);
        self.sites[index].nodes.iter_mut().for_each(|node| node.machine.variables.clear());
        self.sites[index].start(&all, &[]);
    }
}

/// Copies the disk of a running node at one instant, as the snapshot of a virtual machine does.
fn take_image(node: &Node) {
    node.signal("STOP");
    copy(&node.data(), &node.machine.home().join(IMAGE));
    node.signal("CONT");
}

fn copy(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    command.args(["-a", "--sparse=never"]).arg(from.join(".")).arg(to.join(""));
    outcome(command).unwrap();
    // A later power failure must not take the copy back.
    assert!(Command::new("sync").arg("-f").arg(to).status().unwrap().success());
}

/// Sets the error of a node's clock in seconds, and waits until the node shows it.
fn set_clock(node: &Node, error: i64) {
    set_clock_error(node.machine.home(), error);
    // The certificate may be from the future.
    let client =
        Client::from_settings(ClientSettings { tls_skip_verify: true, ..node.settings() }).unwrap();
    until(|| {
        let (_, health) = send(&client, &ApiRequest::get("sys/health"));
        require(shows_error(&health, error), || format!("{} reports {health}", node.id))
    });
}

/// Waits for a new certificate. SIGHUP lets the node ask for it now, instead of within an hour.
fn renew_certificate(node: &Node) {
    let certificate = || fs::read(node.machine.dir.join("peer/node.pem")).unwrap();
    let before = certificate();
    node.reload();
    until(|| require(certificate() != before, || format!("{} keeps its certificate", node.id)));
}
