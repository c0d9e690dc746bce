//! The steps that change keys, seals and certificates, mostly from `docs/seals/`.

use std::{collections::BTreeMap, mem, time::Duration};

use client::{ApiRequest, Client, ClientSettings};
use conformance::Random;
use serde_json::{Value, json};

use super::{
    Drill,
    kms::{Kms, SealPlugin},
    node::{call, string},
    require,
    site::{Site, WEST},
    until,
};

/// Time between two health checks of a transit seal.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a static seal or a transit seal.
#[derive(Clone, Eq, PartialEq)]
pub(super) struct AutoSeal {
    kind: &'static str,
    /// The name of the seal and of its key.
    pub(super) name: String,
    settings: BTreeMap<&'static str, String>,
    /// The name and the value of the setting that the cluster does not give to new nodes.
    secret: (&'static str, String),
    plugin: Option<SealPlugin>,
}

impl AutoSeal {
    pub(super) fn with_static_key(random: &mut Random) -> Self {
        let name = format!("key{}", hex::encode(random.bytes(4)));
        let settings = [("name", name.clone()), ("current_key_id", name.clone())].into();
        let secret = ("current_key", hex::encode(random.bytes(32)));
        Self { kind: "static", name, settings, secret, plugin: None }
    }

    /// Creates a key in the KMS, and returns its seal.
    pub(super) fn transit(kms: &Kms, random: &mut Random) -> Self {
        let name = format!("key{}", hex::encode(random.bytes(4)));
        kms.create_key(&name);
        let mut settings = BTreeMap::from([
            ("name", name.clone()),
            ("address", kms.url()),
            ("mount_path", "transit/".to_owned()),
            ("key_name", name.clone()),
            ("key_id_prefix", name.clone()),
            ("health_check_interval", format!("{CHECK_INTERVAL:?}")),
            ("health_check_interval_unhealthy", format!("{CHECK_INTERVAL:?}")),
        ]);
        if kms.plugin.is_none() {
            settings.insert("tls_ca_cert", kms.ca_file().display().to_string());
        }

        let secret = ("token", format!("file://{}", kms.token_file().display()));
        Self { kind: kms.provider.label, name, settings, secret, plugin: kms.plugin.clone() }
    }

    fn any(kms: &Kms, random: &mut Random) -> Self {
        if random.percent(30) { Self::transit(kms, random) } else { Self::with_static_key(random) }
    }

    /// Returns the flags for the set-up of a first node.
    pub(super) fn flags(&self) -> Vec<String> {
        let flags = self.settings.iter().map(|(key, value)| format!("-seal-setting={key}={value}"));
        flags.chain([format!("-seal={}", self.kind)]).chain(self.join_flags()).collect()
    }

    /// Returns the flags for the set-up of a further node.
    pub(super) fn join_flags(&self) -> Vec<String> {
        let directory = self.plugin.iter().map(|plugin| plugin.directory.display());
        let flags = directory.map(|directory| format!("-plugin-directory={directory}"));
        flags.chain([format!("-seal-setting={}={}", self.secret.0, self.secret.1)]).collect()
    }

    /// Returns the parameter `seal` of `sys/peers/config`.
    pub(super) fn shared(&self) -> Value {
        json!({"kind": self.kind, "settings": self.settings, "secret_names": [self.secret.0]})
    }

    fn stanza(&self, further: &str) -> String {
        let settings = self.settings.iter().chain([(&self.secret.0, &self.secret.1)]);
        let lines: Vec<_> = settings.map(|(key, value)| format!(" {key} = {value:?}")).collect();
        format!("seal {:?} {{\n{}\n {further}\n}}\n", self.kind, lines.join("\n"))
    }
}

impl Drill {
    /// Replaces the unseal key or recovery key, and restarts a node.
    pub(super) fn rekey(&mut self) {
        let index = self.any_site();
        let node = self.any_node(index);
        let site = &mut self.sites[index];
        site.rekey();
        site.restart(&[node]);
    }

    /// Rotates the encryption key, the root key, or the password of the database connection.
    pub(super) fn rotate(&mut self) {
        let paths = ["sys/rotate", "sys/rotate", "sys/rotate/root", "database/rotate-root/shop"];
        let path = *self.random.choose(&paths).unwrap();
        println!("  {path}");
        if path.starts_with("sys/") {
            let site = self.any_site();
            self.sites[site].run(&["write", "-force", path]);
        } else {
            self.sites[self.primary].run(&["write", "-force", path]);
            // The backups have a password that the database no longer accepts.
            self.backups = [None, None];
        }
    }

    /// Migrates from a Shamir seal to auto-unseal, or from auto-unseal to any seal.
    pub(super) fn change_seal(&mut self) {
        let index = self.any_site();
        let site = &mut self.sites[index];
        let is_automatic = self.random.percent(50) || site.seal.is_none();
        site.migrate_seal(is_automatic.then(|| AutoSeal::any(&self.kms, &mut self.random)));
    }

    /// Sends SIGHUP after a change of the certificates' names, and of the seal with auto-unseal.
    pub(super) fn reload(&mut self) {
        let index = self.any_site();
        let site = &mut self.sites[index];
        site.renew_certificates(&format!("n{:x}.test", self.random.next_u64()));
        let Some(old) = site.seal.clone() else { return };
        let mut new = AutoSeal::any(&self.kms, &mut self.random);
        let works = self.random.percent(60);
        println!("  with a new seal; it works: {works}");
        if !works {
            new.secret.1 = format!("file://{}/missing", site.nodes[0].machine.home().display());
        }
        site.reload_seals(&[(&old, ""), (&new, "priority = 2")]);
        if works {
            site.await_seals(&[&old, &new]);
        }
        let kept = if works { new } else { old };
        site.reload_seals(&[(&kept, "")]);
        site.await_seals(&[&kept]);
        site.seal = Some(kept);
        if index == WEST {
            let node = self.any_node(index);
            self.sites[index].restart(&[node]);
        }
    }
}

impl Site {
    /// Replaces the unseal key or recovery key.
    pub(super) fn rekey(&mut self) {
        let target = self.rekey_target();
        let rekey = |flags: &[&str]| self.json(&[&["operator", "rekey", target], flags].concat());
        let begun = rekey(&["-init", "-verify", "-key-shares=1", "-key-threshold=1"]);
        let done = rekey(&[&format!("-nonce={}", string(&begun["nonce"])), &self.key]);
        let (key, nonce) = (string(&done["keys_base64"][0]), string(&done["verification_nonce"]));
        self.run(&["operator", "rekey", target, "-verify", &format!("-nonce={nonce}"), &key]);
        self.key = key;
    }

    pub(super) fn rekey_target(&self) -> &'static str {
        if self.seal.is_some() { "-target=recovery" } else { "-target=barrier" }
    }

    pub(super) fn seal_kind(&self) -> &'static str {
        self.seal.as_ref().map_or("shamir", |seal| seal.kind)
    }

    pub(super) fn migrate_seal(&mut self, new: Option<AutoSeal>) {
        let old_kind = self.seal_kind();
        let old = mem::replace(&mut self.seal, new);
        let disabled = old.iter().map(|seal| (seal, "disabled = \"true\""));
        let enabled = Vec::from_iter(self.seal.iter().map(|seal| (seal, "")));
        self.set_seals(&Vec::from_iter(disabled.chain(enabled.clone())));

        println!("  from {old_kind} to {}", self.seal_kind());
        self.standbys_first().into_iter().for_each(|node| self.restart(&[node]));
        for node in &self.nodes {
            until(|| {
                let (_, status) = node.get("sys/seal-status");
                require(status["migration"] == false, || format!("{} reports {status}", node.id))
            });
        }
        self.set_seals(&enabled);
    }

    /// Writes the stanzas of these seals, each with further settings, and of their plugin.
    fn set_seals(&self, seals: &[(&AutoSeal, &str)]) {
        let plugin = seals.iter().find_map(|(seal, _)| seal.plugin.as_ref());
        let stanzas: String = seals.iter().map(|(seal, further)| seal.stanza(further)).collect();
        for node in &self.nodes {
            node.replace_stanzas("plugin \"seal\"", plugin.map_or("", |it| &it.stanza));
            node.replace_stanzas("seal", &stanzas);
        }
    }

    fn reload_seals(&self, seals: &[(&AutoSeal, &str)]) {
        self.set_seals(seals);
        self.nodes.iter().for_each(|node| node.reload());
    }

    /// Waits until exactly these seals can unseal the site.
    pub(super) fn await_seals(&self, seals: &[&AutoSeal]) {
        let mut names: Vec<&str> = seals.iter().map(|seal| seal.name.as_str()).collect();
        names.sort_unstable();
        until(|| {
            let printed = self.attempt(&["operator", "seals", "list", "-format=json"])?;
            let list: Value = serde_json::from_str(&printed).unwrap();
            let listed = list["data"]["key_info"].as_object().unwrap().keys();
            require(listed.eq(&names), || format!("the seals are not {names:?}: {printed}"))
        });
    }

    /// Adds a name to the certificates, and waits until each node shows a certificate with it.
    pub(super) fn renew_certificates(&self, name: &str) {
        self.insist(&["write", "sys/peers/config", &format!("tls_names={name}")]);
        self.nodes.iter().for_each(|node| node.reload());
        for node in &self.nodes {
            let settings = ClientSettings { tls_server_name: name.to_owned(), ..node.settings() };
            let client = Client::from_settings(settings).unwrap();
            until(|| call(&client, &ApiRequest::get("sys/seal-status")));
        }
    }
}
