//! A cluster of the drill: its set-up, its keys, and the commands of its operator.

use std::path::{Path, PathBuf};

use client::Client;
use conformance::Random;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::postgresql;

use super::{
    in_parallel,
    keys::AutoSeal,
    neighbor::Neighbor,
    node::{Node, outcome, string},
    store::Store,
    until,
};
use crate::support::binary;

/// Index of the site with three Raft nodes.
pub(super) const WEST: usize = 0;
/// Index of the site with one node, on the storage `file` or `postgresql`.
pub(super) const EAST: usize = 1;
pub(super) const SCHEDULE: &str = "sys/storage/raft/snapshot-auto/config/often";

pub(super) struct Site {
    pub(super) name: &'static str,
    /// It is dropped before the nodes, because it can use the disk of one.
    pub(super) neighbor: Option<Neighbor>,
    pub(super) nodes: Vec<Node>,
    /// The root token on the primary, and an operation token on the secondary.
    pub(super) token: String,
    /// The only unseal key or recovery key.
    pub(super) key: String,
    /// `None` stands for the seal `shamir`.
    pub(super) seal: Option<AutoSeal>,
    /// The database with the data. Without one, the data is on the disks of the nodes.
    pub(super) store: Option<Store>,
    /// Whether the nodes run different releases, during a rolling upgrade.
    pub(super) is_mixed: bool,
    /// The folder of the automatic snapshots, which all machines of the site have.
    pub(super) snapshots: TempDir,
    program: PathBuf,
    pub(super) logs: PathBuf,
    /// Number of machines so far.
    machines: usize,
}

impl Site {
    pub(super) fn west(program: &Path, logs: &Path, random: &mut Random) -> Self {
        let mut site = Self::new("west", program, logs, random);
        site.found_raft(&[]);
        site
    }

    pub(super) fn east(
        program: &Path,
        logs: &Path,
        random: &mut Random,
        database: &postgresql::Server,
    ) -> Self {
        let mut site = Self::new("east", program, logs, random);
        if random.percent(50) {
            let flag = site.store.insert(Store::create(database, random)).flag();
            site.found(&["-nodes=1", "-storage=postgresql", &flag]);
        } else {
            site.found(&["-nodes=1", "-storage=file"]);
        }
        site
    }

    /// Sets up two nodes that share a database.
    pub(super) fn pair(logs: &Path, random: &mut Random, store: Store) -> Self {
        let mut site = Self::new("pair", &binary(), logs, random);
        let flag = site.store.insert(store).flag();
        site.found(&["-storage=postgresql", &flag]);
        site.add_node();
        site
    }

    /// Sets up two nodes that share the default path of an etcd server.
    pub(super) fn north(logs: &Path, random: &mut Random, url: &str) -> Self {
        let mut site = Self::new("north", &binary(), logs, random);
        site.found(&["-storage=etcd", &format!("-storage-setting=address={url}")]);
        site.add_node();
        site
    }

    /// Sets up a single node with this seal.
    pub(super) fn lab(logs: &Path, random: &mut Random, seal: Option<AutoSeal>) -> Self {
        let mut site = Self { seal, ..Self::new("lab", &binary(), logs, random) };
        site.found(&["-nodes=1", "-storage=file"]);
        site
    }

    fn new(name: &'static str, program: &Path, logs: &Path, random: &mut Random) -> Self {
        Self {
            name,
            neighbor: None,
            nodes: Vec::new(),
            token: String::new(),
            key: String::new(),
            seal: random.percent(50).then(|| AutoSeal::with_static_key(random)),
            store: None,
            is_mixed: false,
            snapshots: TempDir::new().unwrap(),
            program: program.to_owned(),
            logs: logs.to_owned(),
            machines: 0,
        }
    }

    fn new_machine(&mut self) -> Node {
        self.machines += 1;
        Node::new(format!("{}-{}", self.name, self.machines), &self.program, &self.logs)
    }

    /// Sets up the first node with further flags.
    fn found(&mut self, flags: &[&str]) {
        let node = self.new_machine();
        let id = format!("-node-id={}", node.id);
        let seal = self.seal.iter().flat_map(AutoSeal::flags).collect::<Vec<_>>();
        let mut flags = [&["-first", &id], flags].concat();
        flags.extend(seal.iter().map(String::as_str));
        flags.push("-audit-log");
        if self.key.is_empty() {
            let printed = node.machine.json(&[&flags[..], &["-key-shares=1"]].concat());
            (self.key, self.token) = (string(&printed["keys"][0]), string(&printed["root_token"]));
        } else {
            let token = format!("-token-file={}", node.file("token", &self.token));
            let key = self.key_flag(&node);
            flags.extend(key.iter().chain([&token]).map(String::as_str));
            node.machine.json(&flags);
        }
        self.nodes.push(node);
        self.schedule_snapshots();
    }

    pub(super) fn schedule_snapshots(&self) {
        let folder = format!("path_prefix={}", self.snapshots.path().display());
        self.insist(&["write", SCHEDULE, "interval=1m", &folder]);
    }

    /// Sets up three Raft nodes. The first one gets further flags.
    pub(super) fn found_raft(&mut self, flags: &[&str]) {
        self.found(flags);
        let times = ["-server-stabilization-time=1s", "-last-contact-threshold=3s"];
        self.insist(&[&["operator", "raft", "autopilot", "set-config"], &times[..]].concat());
        self.add_node();
        self.add_node();
    }

    /// Lets a new machine join.
    pub(super) fn add_node(&mut self) {
        // The shared settings do not follow changes of the configuration files.
        let seal = self.seal.as_ref().map_or(json!({"kind": "shamir"}), AutoSeal::shared);
        let settings = self.nodes[0].file("shared.json", &json!({ "seal": seal }).to_string());
        self.insist(&["write", "sys/peers/config", &format!("@{settings}")]);
        let node = self.new_machine();
        let mut flags = vec![self.join_flag(&[]), format!("-node-id={}", node.id)];
        flags.extend(self.key_flag(&node));
        flags.extend(self.seal.iter().flat_map(AutoSeal::join_flags));
        flags.extend(self.store.as_ref().map(Store::flag));
        node.machine.json(&flags.iter().map(String::as_str).collect::<Vec<_>>());
        self.nodes.push(node);
    }

    /// Enrolls a node that keeps its configuration. `flags` are those of `operator peer create`.
    pub(super) fn enroll_again(&self, node: usize, flags: &[&str]) {
        let (join, key) = (self.join_flag(flags), self.key_flag(&self.nodes[node]));
        let node = &self.nodes[node];
        let mut setup = node.machine.wizard(&["-join-timeout=60s", &join]);
        setup.args(key);
        outcome(setup).unwrap_or_else(|error| panic!("{} does not enroll again: {error}", node.id));
    }

    fn join_flag(&self, flags: &[&str]) -> String {
        let create = ["operator", "peer", "create", "-field=peer_credential"];
        format!("-join={}", self.insist(&[&create, flags].concat()))
    }

    fn key_flag(&self, node: &Node) -> Option<String> {
        self.seal.is_none().then(|| format!("-unseal-keys-file={}", node.file("key", &self.key)))
    }

    /// Reports whether the storage backend has an HA lock, which `operator connectivity` requires.
    pub(super) fn has_ha_lock(&self) -> bool {
        self.nodes.len() > 1 || self.store.is_some()
    }

    pub(super) fn needs_upgrade(&self) -> bool {
        self.program != binary()
    }

    /// Installs the program under test on all machines. The running servers keep theirs.
    pub(super) fn install_new_program(&mut self) {
        self.program = binary();
        self.nodes.iter_mut().for_each(|node| node.install(&self.program));
    }

    pub(super) fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    /// Returns a client of each node that is not excepted.
    pub(super) fn clients(&self, excepted: &[usize]) -> Vec<Client> {
        let nodes = self.all().into_iter().filter(|node| !excepted.contains(node));
        nodes.map(|node| self.nodes[node].client(&self.token)).collect()
    }

    pub(super) fn find_active(&self) -> Result<usize, String> {
        let is_active = |node: &Node| {
            let (_, health) = node.health();
            health["sealed"] == false && health["standby"] == false
        };
        let active = self.nodes.iter().position(is_active);
        active.ok_or_else(|| format!("no node of {} is active", self.name))
    }

    /// Waits until a node is active, and returns its index.
    #[track_caller]
    pub(super) fn active(&self) -> usize {
        until(|| self.find_active())
    }

    /// Runs a command against the active node.
    pub(super) fn attempt(&self, arguments: &[&str]) -> Result<String, String> {
        self.attempt_on(self.find_active()?, arguments)
    }

    pub(super) fn attempt_on(&self, node: usize, arguments: &[&str]) -> Result<String, String> {
        outcome(self.nodes[node].command(&self.token, arguments))
    }

    /// Runs a command that must succeed at the first attempt, and returns its output.
    #[track_caller]
    pub(super) fn run(&self, arguments: &[&str]) -> String {
        match self.attempt_on(self.active(), arguments) {
            Ok(printed) => printed,
            Err(error) => panic!("on {}: {error}", self.name),
        }
    }

    /// Runs a command that must succeed at the first attempt, and parses its output.
    #[track_caller]
    pub(super) fn json(&self, arguments: &[&str]) -> Value {
        let (last, first) = arguments.split_last().unwrap();
        serde_json::from_str(&self.run(&[first, &["-format=json", last]].concat())).unwrap()
    }

    /// Repeats a command until it succeeds, as an operator does after a failover.
    #[track_caller]
    pub(super) fn insist(&self, arguments: &[&str]) -> String {
        until(|| self.attempt(arguments))
    }

    /// Sends a signal to nodes at the same time, and waits for their end.
    pub(super) fn end(&self, signal: &str, nodes: &[usize]) {
        nodes.iter().for_each(|node| self.nodes[*node].signal(signal));
        nodes.iter().for_each(|node| self.nodes[*node].ended());
    }

    pub(super) fn has_raft(&self) -> bool {
        self.nodes[0].data().join("raft").exists()
    }

    /// Stops all nodes, without a failover.
    pub(super) fn stop(&self) {
        // After SIGTERM, the last Raft node would wait for the writes that have lost their quorum.
        let signal = if self.has_raft() { "KILL" } else { "TERM" };
        self.standbys_first().into_iter().for_each(|node| self.end(signal, &[node]));
    }

    /// Starts nodes with further flags, and unseals them.
    pub(super) fn start(&self, nodes: &[usize], flags: &[&str]) {
        nodes.iter().for_each(|node| self.nodes[*node].launch(flags));
        in_parallel(nodes, |node| self.unseal(*node));
    }

    pub(super) fn unseal(&self, node: usize) {
        until(|| self.nodes[node].try_unseal(&self.key));
    }

    pub(super) fn restart(&self, nodes: &[usize]) {
        self.end("TERM", nodes);
        self.start(nodes, &[]);
    }

    /// Kills all nodes, so that no key is left in memory. Starts them, and waits for an active one.
    pub(super) fn restart_cold(&self) {
        println!("  cold restart of {}", self.name);
        self.end("KILL", &self.all());
        self.start(&self.all(), &[]);
        self.active();
    }

    /// Returns the indices of all nodes, with the active one last.
    pub(super) fn standbys_first(&self) -> Vec<usize> {
        let (mut nodes, active) = (self.all(), self.active());
        nodes.sort_by_key(|node| *node == active);
        nodes
    }
}
