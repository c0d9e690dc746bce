//! The steps of `docs/operate/backup.md` and `docs/storage/migrate.md`.

use std::{fs::File, os::unix::fs::symlink, time::Instant};

use client::ApiRequest;
use tempfile::TempDir;

use super::{
    Drill,
    checks::probe,
    keys::AutoSeal,
    node::{outcome, send},
    site::{EAST, Site, WEST},
    store::Store,
    until,
};

/// A snapshot, and the keys that an operator keeps with it.
pub(super) struct Backup {
    folder: TempDir,
    /// The snapshot has all commits that were acknowledged before this time.
    begun: Instant,
    key: String,
    seal: Option<AutoSeal>,
}

impl Backup {
    /// Saves a snapshot to a file or to standard output, and verifies it.
    pub(super) fn save(site: &Site, to_output: bool) -> Self {
        let (folder, key, seal) = (TempDir::new().unwrap(), site.key.clone(), site.seal.clone());
        let backup = Self { folder, begun: Instant::now(), key, seal };
        let (node, file) = (&site.nodes[site.active()], backup.file());
        if to_output {
            // This link stands for /dev/stdout, which a faulty program would replace.
            let link = backup.folder.path().join("stdout");
            symlink("/proc/self/fd/1", &link).unwrap();
            let mut save = node.command(&site.token, &["operator", "snapshot", "save"]);
            save.arg(link).stdout(File::create(&file).unwrap());
            outcome(save).unwrap();
        } else {
            site.run(&["operator", "snapshot", "save", &file]);
        }
        site.run(&["operator", "snapshot", "inspect", &file]);
        site.verify_snapshot(&file).unwrap();
        backup
    }

    pub(super) fn file(&self) -> String {
        self.folder.path().join("backup.snap").display().to_string()
    }
}

impl Drill {
    pub(super) fn back_up(&mut self) {
        let (site, to_output) = (self.any_site(), self.random.percent(50));
        println!("  to standard output: {to_output}");
        let backup = Backup::save(&self.sites[site], to_output);
        if site == self.primary {
            self.backups[site] = Some(backup);
        }
    }

    /// Restores the last backup of the primary, or a new one if the seal has changed since.
    pub(super) fn restore(&mut self) {
        let site = &self.sites[self.primary];
        let kept = self.backups[self.primary].take().filter(|backup| backup.seal == site.seal);
        let backup = kept.unwrap_or_else(|| Backup::save(site, false));
        let is_total_loss = self.random.percent(35) && self.primary == WEST;
        let (name, age) = (site.name, backup.begun.elapsed());
        println!("  on {name}, from {age:.0?} ago, onto new machines: {is_total_loss}");
        site.run(&["write", "probe/after-backup", "is=lost"]);
        self.clients.progress();
        if is_total_loss {
            self.rebuild(&backup);
        } else {
            self.restore_in_place(&backup);
        }
        self.clients.may_have_lost(backup.begun);
        let site = &self.sites[self.primary];
        for client in site.clients(&[]) {
            until(|| probe(&client));
            assert_eq!(send(&client, &ApiRequest::get("probe/after-backup")).0, 404);
        }
        self.direct_clients();
        self.update_primary(is_total_loss);
        // The cluster must also know the nodes that have enrolled since the backup.
        site.renew_certificates(&format!("n{:x}.test", self.random.next_u64()));
        self.backups[self.primary] = Some(backup);
    }

    fn restore_in_place(&mut self, backup: &Backup) {
        let (site, file) = (&mut self.sites[self.primary], backup.file());
        // After a rebuild, the backup is that of the lost cluster.
        let mut restore = vec!["operator", "snapshot", "restore", "-as-original"];
        let has_other_keys = site.seal.is_none() && site.key != backup.key;
        restore.extend(has_other_keys.then_some("-force"));
        site.run(&[&restore[..], &[&file]].concat());
        site.key.clone_from(&backup.key);
        if has_other_keys {
            // Each node seals itself when the snapshot reaches it.
            until(|| {
                let unsealed = site.nodes.iter().map(|node| node.try_unseal(&site.key));
                unsealed.collect::<Vec<_>>().into_iter().collect::<Result<(), _>>()?;
                site.clients(&[]).iter().try_for_each(probe)
            });
        }
    }

    /// Loses all Raft nodes, and sets up new ones from the backup.
    fn rebuild(&mut self, backup: &Backup) {
        let site = &mut self.sites[WEST];
        site.end("KILL", &site.all());
        self.clients.direct(Vec::new());
        site.nodes.clear();
        site.key.clone_from(&backup.key);
        site.found_raft(&[&format!("-restore={}", backup.file()), "-as-original"]);
    }

    /// Disables the clients' KV mount and a mount with a non-exportable key, and recovers both.
    pub(super) fn recover_mounts(&mut self) {
        let site = &self.sites[self.primary];
        let rotation = *self.random.choose(&["sys/rotate", "sys/rotate/root"]).unwrap();
        println!("  on {}, after {rotation}", site.name);
        site.run(&["secrets", "enable", "transit"]);
        let encrypt = ["write", "-field=ciphertext", "transit/encrypt/app", "plaintext=a2VwdA=="];
        let ciphertext = format!("ciphertext={}", site.run(&encrypt));
        let backup = Backup::save(site, false);
        site.run(&["write", "-force", rotation]);
        self.clients.progress();
        let (file, command) = (backup.file(), ["operator", "snapshot", "recover"]);
        let recover = |flags: &[&str]| site.attempt(&[&command, flags, &[&file]].concat());
        let error = recover(&["-mount=kv"]).unwrap_err();
        assert!(error.contains("overwrite"), "{error}");

        site.run(&["secrets", "disable", "kv"]);
        site.run(&["secrets", "disable", "transit"]);
        self.clients.may_have_lost_secrets(backup.begun);
        recover(&["-mount=kv", "-dry-run"]).unwrap();
        assert!(!site.run(&["secrets", "list"]).contains("kv/"), "a dry run adds the mount");
        recover(&["-mount=kv"]).unwrap();
        recover(&["-mount=transit"]).unwrap();
        let held = site.run(&["operator", "hold", "status"]);
        assert!(held.contains("transit/"), "{held}");
        site.run(&["operator", "hold", "release"]);
        // The secondary must have got the mounts, too.
        if self.random.percent(50) {
            self.check();
            self.switch();
        }
        let site = &self.sites[self.primary];
        let decrypt = ["write", "-field=plaintext", "transit/decrypt/app", &ciphertext];
        assert_eq!(site.insist(&decrypt), "a2VwdA==");
        site.run(&["secrets", "disable", "transit"]);
    }

    /// Moves the single node from the storage `file` to `postgresql`, or back.
    pub(super) fn migrate(&mut self) {
        let site = &mut self.sites[EAST];
        let node = &site.nodes[0];
        node.end("TERM");
        // The migration still needs the password file of the source.
        let previous = site.store.take();
        println!("  to PostgreSQL: {}", previous.is_none());
        let stanza = if previous.is_none() {
            let url = site.store.insert(Store::create(&self.database, &mut self.random)).url();
            format!("storage \"postgresql\" {{\n connection_url = {url:?}\n ha_enabled = true\n}}")
        } else {
            node.erase();
            format!("storage \"file\" {{\n path = {:?}\n}}", node.data())
        };
        let source =
            node.replace_stanzas("storage", &stanza).replacen("storage", "storage_source", 1);
        let destination = stanza.replacen("storage", "storage_destination", 1);
        let config = node.file("migrate.hcl", &format!("{source}\n{destination}\n"));
        outcome(node.command("", &["operator", "migrate", &format!("-config={config}")])).unwrap();
        site.start(&[0], &[]);
    }
}
