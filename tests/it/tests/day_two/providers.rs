//! The steps in which a seal or a storage backend loses its key or its credentials.

use std::thread;

use super::{
    Drill, TIMEOUT,
    checks::has_problem,
    keys::{AutoSeal, CHECK_INTERVAL},
    require,
    site::{EAST, Site},
    until, within,
};

impl Drill {
    /// Loses the key of a transit seal twice. After a migration, the KMS has wrapped a data key.
    /// After the first rewrap, it has wrapped the root key itself, as in a new cluster.
    pub(super) fn lose_seal_key(&mut self) {
        let index = self.any_site();
        let key = self.ensure_transit_seal(index);
        let is_at_once = self.random.percent(50);
        self.backups[index] = None;
        let site = &self.sites[index];
        self.replace_seal_key(site, &key, is_at_once);
        self.replace_seal_key(site, &key, !is_at_once);
        site.restart_cold();
        self.await_schedules();
    }

    /// Deletes a key in the KMS, creates a key with the same name, and rewraps the root key.
    fn replace_seal_key(&self, site: &Site, key: &str, is_at_once: bool) {
        println!("  the key is replaced at once: {is_at_once}");
        self.kms.delete_key(key);
        if !is_at_once {
            site.await_seal_health(false);
        }
        self.kms.create_key(key);
        // The report must outlast several checks in which the new key wraps and unwraps.
        thread::sleep(3 * CHECK_INTERVAL);
        until(|| if site.is_green() { site.require_usable_snapshot() } else { Ok(()) });
        site.expect_lost_key();
        self.clients.progress();

        site.run(&["operator", "seals", "rewrap"]);
        site.await_seal_health(true);
        site.run(&["operator", "verify"]);
        site.require_usable_snapshot().unwrap();
    }

    /// Replaces the token and the certificate of the KMS, and the password of a storage backend.
    /// Each file changes only after the nodes have failed with its old content. No node restarts.
    pub(super) fn rotate_credentials(&mut self) {
        let index = self.any_site();
        self.ensure_transit_seal(index);
        let site = &self.sites[index];
        site.await_seal_health(true);
        self.kms.revoke_token();
        site.await_seal_health(false);
        self.kms.publish_token();
        site.await_seal_health(true);

        self.kms.replace_certificate();
        if self.kms.has_tls() {
            site.await_seal_health(false);
        }
        self.kms.publish_certificate();
        site.await_seal_health(true);

        let east = &self.sites[EAST];
        if let Some(store) = &east.store {
            println!("  and the password of east's storage backend");
            let password = hex::encode(self.random.bytes(8));
            let write = ["write", "-force", "sys/rotate"];
            store.change_password(&self.database, &password);
            until(|| {
                store.close_sessions(&self.database);
                require(east.attempt(&write).is_err(), || "the old password works".to_owned())
            });
            store.publish_password(&password);
            east.insist(&write);
        }
        self.await_schedules();
    }

    /// Migrates a site to a transit seal unless it has one. Returns the name of the key.
    pub(super) fn ensure_transit_seal(&mut self, site: usize) -> String {
        let site = &mut self.sites[site];
        if site.seal_kind() != self.kms.provider.label {
            site.migrate_seal(Some(AutoSeal::transit(&self.kms, &mut self.random)));
        }
        // The previous seal still opens the data until a second commit removes it.
        let seal = site.seal.as_ref().unwrap();
        site.await_seals(&[seal]);
        seal.name.clone()
    }

    /// Waits for the retry of a scheduled snapshot that has failed, which comes after a minute.
    pub(super) fn await_schedules(&self) {
        within(2 * TIMEOUT, || self.sites.iter().try_for_each(Site::require_duties)).unwrap();
    }
}

impl Site {
    #[track_caller]
    fn await_seal_health(&self, is_healthy: bool) {
        for node in &self.nodes {
            until(|| {
                let (_, health) = node.health();
                let fits = (health["seal_healthy"] != false) == is_healthy;
                require(fits && health["sealed"] == false, || {
                    format!("{} reports {health}", node.id)
                })
            });
        }
    }

    /// Checks that all nodes name the remedy and stay in the load balancer, and that no check passes.
    fn expect_lost_key(&self) {
        for node in &self.nodes {
            until(|| {
                let (status, health) = node.health();
                let warnings = health["warnings"].to_string();
                let advice = ["do not restart", "strongroom operator seals rewrap"];
                let is_reported = health["seal_healthy"] == false
                    && has_problem(&health, "seal")
                    && advice.iter().all(|text| warnings.contains(text));
                require(is_reported && status < 500, || {
                    format!("{} reports {status} {health}", node.id)
                })
            });
        }
        let report = self.attempt(&["operator", "verify"]).unwrap_err();
        assert!(report.contains("exit status: 3"), "{report}");
        let error = self.attempt(&["operator", "snapshot", "save", "useless.snap"]).unwrap_err();
        assert!(error.contains("seal"), "{error}");
    }
}
