//! The steps of `docs/clusters/replication.md`: a planned switch, and a promotion after a disaster.
//! Also the move of `docs/storage/move.md`.

use std::{mem, time::Instant};

use super::{
    Drill,
    answers::Answers,
    clients::{OFTEN, STATIC_ROLE, TTL},
    node::string,
    require,
    site::{SCHEDULE, Site},
    until,
    verdict::is_about_auto_unseal,
};

const POLICY: &str =
    r#"path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }"#;
const WAIT: &str = "-wait=60s";

/// Makes `secondary` a DR secondary of `primary`, and gives its operator an operation token.
pub(super) fn link(primary: &Site, secondary: &mut Site) {
    let token = primary.run(&["operator", "replication", "add", "-field=token", secondary.name]);
    let operation = create_operation_token(primary);
    secondary.run(&["operator", "replication", "join", "-yes", WAIT, &token]);
    secondary.token = operation;
}

/// Creates a token with all rights that also works on the secondaries of a site.
pub(super) fn create_operation_token(primary: &Site) -> String {
    primary.run(&["policy", "write", "operator", &primary.nodes[0].file("policy", POLICY)]);
    let create = ["token", "create", "-type=batch", "-orphan", "-policy=operator", "-field=token"];
    primary.run(&[&create[..], &[&format!("-ttl={TTL}")]].concat())
}

impl Drill {
    /// Hands the role of the primary over. The clients try both sites, and must lose nothing.
    pub(super) fn switch(&mut self) {
        let (old, new) = (&self.sites[self.primary], &self.sites[self.secondary()]);
        println!("  from {} to {}", old.name, new.name);
        let nodes = old.nodes.iter().chain(&new.nodes);
        self.clients.direct(nodes.map(|node| node.client(&old.token)).collect());
        let before = Answers::of(old);
        let successor = string(&until(|| old.replication())["secondaries"][0]["node_id"]);
        let demote = ["operator", "replication", "demote", "-yes", &format!("-to={successor}")];
        // The primary refuses a successor that is connecting again.
        until(|| match old.attempt(&demote) {
            Err(error) if !error.contains("try again") => panic!("{error}"),
            other => other,
        });
        self.swap_roles();
        Answers::of(&self.sites[self.primary]).expect_as(&before);
    }

    /// Moves to the secondary while the clients stay at the old nodes. A switch back ends the relay.
    pub(super) fn move_and_return(&mut self) {
        let (old, new) = (&self.sites[self.primary], &self.sites[self.secondary()]);
        println!("  {} moves to {}", old.name, new.name);
        let (relays, target) = (old.clients(&[]), &new.nodes[0].machine);
        let address = format!("-to=https://{}", target.address);
        let authority = format!("-to-ca-cert={}", target.dir.join("ca.pem").display());
        let result = old.json(&["operator", "move", "-yes", &address, &authority]);
        let mut warnings = result["warnings"].as_array().unwrap().iter();
        assert!(warnings.all(|it| is_about_auto_unseal(&string(it))), "{result}");
        self.swap_roles();
        self.check_answers();
        for relay in &relays {
            until(|| Answers::read(relay, &self.sites[self.primary])).expect_as(&self.answers);
        }
        self.clients.progress();
        self.clients.verify(&relays, &self.database);

        self.catch_up();
        self.switch();
        // The schedule of the old site has replaced that of the new one.
        for site in &self.sites {
            site.insist(&["delete", SCHEDULE]);
            site.schedule_snapshots();
        }
    }

    /// Kills the primary, promotes the secondary, and brings the former primary back.
    pub(super) fn promote(&mut self) {
        let is_behind = self.random.percent(50);
        let (old, new) = (&self.sites[self.primary], &self.sites[self.secondary()]);
        println!("  {} replaces {}; it is behind: {is_behind}", new.name, old.name);
        let replicated = Instant::now();
        self.catch_up();
        if is_behind {
            new.end("TERM", &new.all());
        }
        self.clients.progress();
        old.end("KILL", &old.all());
        if is_behind {
            new.start(&new.all(), &[]);
        }
        self.clients.direct(Vec::new());
        self.clients.may_have_lost(replicated);
        new.run(&["operator", "replication", "promote", "-yes"]);
        let root = old.token.clone();
        self.swap_roles();
        self.direct_clients();
        self.check_during_fault(self.secondary(), &self.sites[self.secondary()].all());
        self.bring_back(root);
    }

    /// Starts and demotes the former primary, whose static role is due for a rotation.
    fn bring_back(&mut self, root: String) {
        let (primary, former) = (self.primary, self.secondary());
        self.sites[primary].insist(&["write", STATIC_ROLE, "rotation_period=24h"]);
        self.sites[primary].insist(&["write", "-force", "database/rotate-role/billing"]);
        let password = until(|| self.static_password());

        let site = &mut self.sites[former];
        let operation = mem::replace(&mut site.token, root);
        site.start(&site.all(), &["-hold"]);
        site.run(&["operator", "replication", "demote", "-yes", "-kind=dr"]);
        site.token = operation;
        self.update_primary(false);

        assert_eq!(until(|| self.static_password()), password);
        self.sites[primary].insist(&["write", STATIC_ROLE, OFTEN]);
    }

    /// Waits until the secondary has all commits that were acknowledged before the call.
    pub(super) fn catch_up(&self) {
        self.sites[self.primary].insist(&["operator", "replication", "status", WAIT]);
    }

    /// Permits the secondary to discard commits that the primary lacks. If the primary `has_moved`,
    /// the secondary also gets its addresses.
    pub(super) fn update_primary(&self, has_moved: bool) {
        let (primary, secondary) = (&self.sites[self.primary], &self.sites[self.secondary()]);
        let addresses: Vec<String> = primary.nodes.iter().map(|node| node.cluster_addr()).collect();
        let flag = format!("-primary={}", addresses.join(","));
        let mut command = vec!["operator", "replication", "update-primary", "-yes", WAIT];
        command.extend(has_moved.then_some(flag.as_str()));
        until(|| {
            let status = secondary.replication()?;
            require(status["mode"] == "secondary", || format!("it is no secondary: {status}"))
        });
        secondary.run(&command);
    }

    fn swap_roles(&mut self) {
        let [west, east] = &mut self.sites;
        mem::swap(&mut west.token, &mut east.token);
        self.primary = self.secondary();
    }
}
