//! The keys that change between a snapshot and a slip.

use conformance::Random;

use crate::day_two::{backups::Backup, node::string, site::Site};

const SEAL: &str = "emergency";

/// The keys of a site's emergency seal. A site without auto-unseal has none.
pub(super) struct EmergencyKeys {
    current: Option<String>,
    retired: Option<String>,
}

impl EmergencyKeys {
    pub(super) fn create(site: &Site) -> Self {
        Self { current: site.seal.is_some().then(|| create_seal(site)), retired: None }
    }

    pub(super) fn replace(&mut self, site: &Site) {
        if self.current.is_some() {
            site.run(&["operator", "seals", "delete", SEAL]);
            self.retired = self.current.replace(create_seal(site));
        }
    }

    /// Checks that only the current key opens a new snapshot, and deletes the seal.
    pub(super) fn check_and_delete(self, site: &Site) {
        let Some((current, retired)) = self.current.zip(self.retired) else { return };
        let backup = Backup::save(site, false);
        let seal = format!("-seal={SEAL}");
        let open = |key: &str| {
            let keys = format!("-keys-file={}", site.nodes[0].file(SEAL, key));
            site.attempt_on(0, &["operator", "snapshot", "verify", &seal, &keys, &backup.file()])
        };

        open(&current).expect("the emergency key is lost");
        open(&retired).expect_err("a deleted emergency key works again");
        site.run(&["operator", "seals", "delete", SEAL]);
    }
}

fn create_seal(site: &Site) -> String {
    let created = site.json(&["operator", "seals", "create", "-n=1", "-t=1", SEAL]);
    string(&created["data"]["keys_base64"][0])
}

impl Site {
    /// Replaces the unseal or recovery key, the encryption key, both or neither.
    pub(super) fn change_keys(&mut self, random: &mut Random) {
        if random.percent(60) {
            println!("  after a rekey");
            self.rekey();
        }

        if random.percent(50) {
            println!("  after a key rotation");
            self.run(&["write", "-force", "sys/rotate"]);
        }
    }
}
