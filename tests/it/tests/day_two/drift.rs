//! Configuration drift: one node loses a plugin, a directory or a setting that all others have.

use std::{fs, path::PathBuf, sync::LazyLock};

use super::{
    Drill,
    answers::Answers,
    in_parallel,
    node::Node,
    require,
    site::{Site, WEST},
    until,
    verdict::Probes,
};
use crate::external::{PROBE, program};

/// The path and the digest of an external plugin that is built with Vault's SDK.
static PLUGIN: LazyLock<(PathBuf, String)> = LazyLock::new(|| program(PROBE));
const PLUGIN_STANZA: &str = "plugin \"secret\"";
const PLUGIN_MOUNT: &str = "external/";
/// The path of an audit device that writes to the `audit_directory`.
const AUDIT_DEVICE: &str = "second/";
const LIFETIME: &str = "default_lease_ttl = \"6h\"\n";
/// A machine that the last release has set up may lack some of these.
const FLAGS: [&str; 3] = [
    "unsafe_allow_api_audit_creation = true\n",
    "disable_server_identity_in_namespaces = true\n",
    "ui = true\n",
];

#[derive(Clone, Copy, Debug)]
enum Loss {
    PluginBinary,
    PluginStanza,
    AuditDirectory,
    AuditStanza,
    TokenLifetime,
}

impl Loss {
    /// Returns a text that the report of this loss contains.
    const fn subject(self) -> &'static str {
        match self {
            Self::PluginBinary | Self::PluginStanza => PLUGIN_MOUNT,
            Self::AuditDirectory => AUDIT_DEVICE,
            Self::AuditStanza => "audit",
            Self::TokenLifetime => "default_lease_ttl",
        }
    }

    fn cause(self, node: &Node) {
        match self {
            Self::PluginBinary => fs::remove_file(node.plugin()).unwrap(),
            Self::PluginStanza => drop(node.replace_stanzas(PLUGIN_STANZA, "")),
            Self::AuditDirectory => {
                // The node would create its log again while the directory is being deleted.
                let moved = node.machine.home().join("lost");
                fs::rename(node.audit_directory(), &moved).unwrap();
                fs::remove_dir_all(moved).unwrap();
            }
            Self::AuditStanza => drop(node.replace_stanzas("audit", "")),
            Self::TokenLifetime => node.edit_config(|text| text.replace(LIFETIME, "")),
        }
    }

    /// Makes a node use its changed configuration. It must notice changed files without a signal.
    fn apply(self, site: &Site, node: usize) {
        match self {
            Self::PluginBinary | Self::AuditDirectory => {}
            Self::PluginStanza | Self::AuditStanza => site.nodes[node].reload(),
            Self::TokenLifetime => site.restart(&[node]),
        }
    }
}

impl Drill {
    /// Gives new machines all that a node can lose, as configuration management does. The first call
    /// after the upgrade also mounts the plugin, which the tests' build of the last release cannot run.
    pub(super) fn provision(&mut self) {
        let is_done = self.sites.iter().all(|site| site.new_machines().is_empty());
        if !self.is_long || self.is_upgrading() || is_done {
            return;
        }
        let is_first = self.sites.iter().all(|site| site.new_machines() == site.all());
        let primary = &self.sites[self.primary];
        // A restart could hide a fault of the server that `operator setup` has started.
        self.direct_clients();
        self.clients.progress();
        self.clients.verify(&primary.clients(&[]), &self.database);
        in_parallel(&self.sites, |site| {
            let nodes = site.new_machines();
            nodes.iter().for_each(|node| site.nodes[*node].provision());
            // After SIGTERM, an active node would wait 5 seconds for the lost quorum.
            site.end("KILL", &nodes);
            site.start(&nodes, &[]);
        });
        if is_first {
            primary.insist(&["secrets", "enable", &format!("-path={PLUGIN_MOUNT}"), "probe"]);
            primary.insist(&["write", &format!("{PLUGIN_MOUNT}keys/kept"), "value=kept"]);
            self.answers = Answers::of(primary);
        }
    }

    /// Lets a node lose a plugin, a directory and a setting, one after the other. The commands must
    /// report each loss until its repair. Then this node takes over.
    pub(super) fn drift(&mut self) {
        let (index, node) = self.any_candidate();
        let plugin = *self.random.choose(&[Loss::PluginBinary, Loss::PluginStanza]).unwrap();
        let setting = *self.random.choose(&[Loss::AuditStanza, Loss::TokenLifetime]).unwrap();
        let mut losses = [plugin, Loss::AuditDirectory, setting];
        losses.rotate_left(self.random.below(3));

        let (site, primary) = (&self.sites[index], &self.sites[self.primary]);
        let path = format!("-path={AUDIT_DEVICE}");
        primary.run(&["audit", "enable", &path, "file", "file_path=second.log"]);
        let before = Answers::of(primary);
        assert!(before.has_all_audit_logs(), "an audit device logs nothing");
        self.await_safe_verdict(Probes::Routine);
        for loss in losses {
            println!("  loses: {loss:?}");
            loss.cause(&site.nodes[node]);
            loss.apply(site, node);
            self.await_report(index, node, loss.subject());
            site.nodes[node].provision();
            loss.apply(site, node);
            self.await_safe_verdict(Probes::Fresh);
        }
        site.fail_over_to(node);
        if index != self.primary {
            self.catch_up();
            self.switch();
        }
        let primary = &self.sites[self.primary];
        Answers::of(primary).expect_as(&before);
        primary.insist(&["audit", "disable", AUDIT_DEVICE]);
    }

    /// Returns the site and the index of any node except the active node of the primary.
    fn any_candidate(&mut self) -> (usize, usize) {
        if self.primary == WEST && self.random.percent(50) {
            let node = self.sites[WEST].standbys_first()[self.random.below(2)];
            println!("  node {}, standby of the primary", self.sites[WEST].nodes[node].id);
            return (WEST, node);
        }
        println!("  on the secondary");
        (self.secondary(), self.any_node(self.secondary()))
    }

    /// Waits until `operator connectivity` fails for a standby, and until the replication status of
    /// both sites names the loss of a secondary.
    fn await_report(&self, index: usize, node: usize, subject: &str) {
        let site = &self.sites[index];
        until(|| {
            let verdict = site.failover_verdict(Probes::Fresh)?;
            if index != self.primary && site.find_active()? == node {
                return Ok(());
            }
            verdict.require_mention(subject)?;
            require(!verdict.is_success, || format!("the command succeeds: {verdict:?}"))
        });
        for site in self.sites.iter().filter(|_| index != self.primary) {
            until(|| site.switch_verdict()?.require_mention(subject));
        }
    }
}

impl Site {
    fn new_machines(&self) -> Vec<usize> {
        self.all().into_iter().filter(|node| !self.nodes[*node].plugin().exists()).collect()
    }

    /// Makes a node the active one. The other standby is stopped meanwhile, so that it cannot win.
    fn fail_over_to(&self, node: usize) {
        let mut others = self.standbys_first();
        if others.pop() == Some(node) {
            return;
        }
        others.retain(|other| *other != node);
        self.end("TERM", &others);
        until(|| {
            let active = self.find_active()?;
            if active != node {
                self.attempt_on(active, &["operator", "step-down"])?;
            }
            require(active == node, || format!("{} does not take over", self.nodes[node].id))
        });
        self.start(&others, &[]);
    }
}

impl Node {
    fn plugin(&self) -> PathBuf {
        self.machine.dir.join("plugins").join(PROBE)
    }

    fn audit_directory(&self) -> PathBuf {
        self.machine.dir.join("audit")
    }

    /// Creates the files and the settings that the machine lacks.
    fn provision(&self) {
        let ((source, digest), plugin) = (&*PLUGIN, self.plugin());
        if !plugin.exists() {
            fs::create_dir_all(plugin.parent().unwrap()).unwrap();
            fs::copy(source, &plugin).unwrap();
        }
        let (directory, log) = (self.audit_directory(), self.machine.dir.join("audit.log"));
        fs::create_dir_all(&directory).unwrap();
        let body = format!(" path = {plugin:?}\n sha256 = {digest:?}");
        self.replace_stanzas(PLUGIN_STANZA, &format!("{PLUGIN_STANZA} \"probe\" {{\n{body}\n}}"));
        let body = format!(" options {{ file_path = {log:?} }}");
        self.replace_stanzas("audit", &format!("audit \"file\" \"file\" {{\n{body}\n}}"));
        let directory = format!("audit_directory = {directory:?}\n");
        for line in [LIFETIME, &directory].into_iter().chain(FLAGS) {
            let key = format!("\n{} ", line.split_once(' ').unwrap().0);
            self.edit_config(|text| if text.contains(&key) { text } else { text + line });
        }
    }
}
