//! The steps that change single nodes, from `docs/clusters/nodes.md` and `docs/operate/upgrade.md`.

use std::fs;

use super::{
    Drill,
    faults::IMAGE,
    require,
    site::{Site, WEST},
    until,
};

impl Site {
    /// Deletes the disk images, because the manual forbids one from before the other nodes joined.
    pub(super) fn discard_images(&self) {
        for node in &self.nodes {
            let _ = fs::remove_dir_all(node.machine.home().join(IMAGE));
        }
    }
}

impl Drill {
    /// Loses a Raft node, and replaces its disk or the whole machine.
    pub(super) fn replace_node(&mut self) {
        let (node, keeps_machine) = (self.any_node(WEST), self.random.percent(50));
        self.sites[WEST].nodes[node].end("KILL");
        self.replace(node, keeps_machine);
    }

    /// Removes a Raft node that has ended, and lets it or a new machine join without data.
    pub(super) fn replace(&mut self, node: usize, keeps_machine: bool) {
        println!("  the machine stays: {keeps_machine}");
        let site = &mut self.sites[WEST];
        site.insist(&["operator", "raft", "remove-peer", &site.nodes[node].id]);
        if keeps_machine {
            site.nodes[node].erase();
            site.enroll_again(node, &[]);
        } else {
            site.nodes.remove(node);
            site.add_node();
        }
        site.discard_images();
    }

    /// Restarts a node with other ports for clients and for the cluster, and enrolls it again.
    pub(super) fn change_address(&mut self) {
        let index = self.any_site();
        let number = self.any_node(index);
        let site = &mut self.sites[index];
        site.nodes[number].end("TERM");
        site.nodes[number].change_ports();
        site.start(&[number], &[]);
        site.enroll_again(number, &[&format!("-node-id={}", site.nodes[number].id)]);
        // A secondary learns new addresses only from a node that it still reaches.
        if index == self.primary && site.nodes.len() == 1 {
            self.update_primary(true);
        }
    }

    /// Upgrades the secondary, or else the primary, node by node.
    pub(super) fn upgrade(&mut self) {
        let is_secondary = self.sites[self.secondary()].needs_upgrade();
        let index = if is_secondary { self.secondary() } else { self.primary };
        println!("  {}", self.sites[index].name);
        self.sites[index].install_new_program();
        self.sites[index].is_mixed = index == WEST;
        let site = &self.sites[index];
        if index != WEST {
            return site.restart(&[0]);
        }
        for node in site.standbys_first() {
            if site.active() == node {
                site.run(&["operator", "step-down"]);
                until(|| require(site.find_active()? != node, || "it stays active".to_owned()));
            }
            site.restart(&[node]);
            self.check();
        }
        self.sites[index].is_mixed = false;
    }
}
