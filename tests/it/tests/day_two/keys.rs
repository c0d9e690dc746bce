//! The steps that change keys, seals and certificates, mostly from `docs/seals/overview.md`.

use client::{ApiRequest, Client, ClientSettings};
use conformance::Random;
use serde_json::{Value, json};

use super::{
    Drill,
    node::{call, string},
    require,
    site::{Site, WEST},
    until,
};

/// The settings of a seal `static`.
#[derive(Clone, Eq, PartialEq)]
pub(super) struct StaticSeal {
    /// The name of the seal, and the ID of its key.
    name: String,
    key: String,
}

impl StaticSeal {
    pub(super) fn new(random: &mut Random) -> Self {
        Self {
            name: format!("key{}", hex::encode(random.bytes(4))),
            key: hex::encode(random.bytes(32)),
        }
    }

    /// Returns the flags for the set-up of a first node.
    pub(super) fn flags(&self) -> [String; 4] {
        let setting = |name| format!("-seal-setting={name}={}", self.name);
        ["-seal=static".to_owned(), setting("name"), setting("current_key_id"), self.key_flag()]
    }

    /// Returns the flag for the set-up of a further node.
    pub(super) fn key_flag(&self) -> String {
        format!("-seal-setting=current_key={}", self.key)
    }

    /// Returns the parameter `seal` of `sys/peers/config`.
    pub(super) fn shared(&self) -> Value {
        let settings = json!({"name": self.name, "current_key_id": self.name});
        json!({"kind": "static", "settings": settings, "secret_names": ["current_key"]})
    }

    fn stanza(&self, further: &str) -> String {
        let Self { name, key } = self;
        let settings =
            format!("name = {name:?}\n current_key_id = {name:?}\n current_key = {key:?}");
        format!("seal \"static\" {{\n {settings}\n {further}\n}}\n")
    }
}

fn stanza(seal: Option<&StaticSeal>, further: &str) -> String {
    seal.map(|seal| seal.stanza(further)).unwrap_or_default()
}

impl Drill {
    /// Replaces the unseal key or recovery key, and restarts a node.
    pub(super) fn rekey(&mut self) {
        let index = self.any_site();
        let node = self.any_node(index);
        let site = &mut self.sites[index];
        let target = if site.seal.is_some() { "-target=recovery" } else { "-target=barrier" };
        let rekey = |flags: &[&str]| site.json(&[&["operator", "rekey", target], flags].concat());
        let begun = rekey(&["-init", "-verify", "-key-shares=1", "-key-threshold=1"]);
        let done = rekey(&[&format!("-nonce={}", string(&begun["nonce"])), &site.key]);
        let (key, nonce) = (string(&done["keys_base64"][0]), string(&done["verification_nonce"]));
        site.run(&["operator", "rekey", target, "-verify", &format!("-nonce={nonce}"), &key]);
        site.key = key;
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

    /// Migrates from the seal `shamir` to `static`, or from `static` to either one.
    pub(super) fn change_seal(&mut self) {
        let index = self.any_site();
        let site = &mut self.sites[index];
        let is_static = self.random.percent(50) || site.seal.is_none();
        let new = is_static.then(|| StaticSeal::new(&mut self.random));
        println!("  from static: {}, to static: {is_static}", site.seal.is_some());
        let enabled = stanza(new.as_ref(), "");
        site.set_seals(&(stanza(site.seal.as_ref(), "disabled = \"true\"") + &enabled));
        site.standbys_first().into_iter().for_each(|node| site.restart(&[node]));
        for node in &site.nodes {
            until(|| {
                let (_, status) = node.get("sys/seal-status");
                require(status["migration"] == false, || format!("{} reports {status}", node.id))
            });
        }
        site.set_seals(&enabled);
        site.seal = new;
    }

    /// Sends SIGHUP after a change of the certificates' names, and of the seal if it is `static`.
    pub(super) fn reload(&mut self) {
        let index = self.any_site();
        let site = &mut self.sites[index];
        site.renew_certificates(&format!("n{:x}.test", self.random.next_u64()));
        let Some(old) = site.seal.clone() else { return };
        let mut new = StaticSeal::new(&mut self.random);
        let works = self.random.percent(60);
        println!("  with a new seal; it works: {works}");
        if !works {
            new.key = format!("file://{}/missing", site.nodes[0].machine.home().display());
        }
        site.reload_seals(&(old.stanza("") + &new.stanza("priority = 2")));
        if works {
            site.await_seals(&[&old, &new]);
        }
        let kept = if works { new } else { old };
        site.reload_seals(&kept.stanza(""));
        site.await_seals(&[&kept]);
        site.seal = Some(kept);
        if index == WEST {
            let node = self.any_node(index);
            self.sites[index].restart(&[node]);
        }
    }
}

impl Site {
    fn set_seals(&self, stanzas: &str) {
        for node in &self.nodes {
            node.replace_stanzas("seal", stanzas);
        }
    }

    fn reload_seals(&self, stanzas: &str) {
        self.set_seals(stanzas);
        self.nodes.iter().for_each(|node| node.reload());
    }

    /// Waits until exactly these seals can unseal the site.
    fn await_seals(&self, seals: &[&StaticSeal]) {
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
