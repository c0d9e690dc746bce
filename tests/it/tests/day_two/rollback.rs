//! The steps that restore a PostgreSQL dump under running nodes.

use std::time::{Duration, Instant};

use client::ApiRequest;
use conformance::Random;
use serde_json::json;
use testkit::postgresql;

use super::{
    Drill,
    checks::{has_problem, probe},
    node::{call, send},
    require,
    site::{EAST, Site},
    store::Store,
    until, within,
};

const PROBLEM: &str = "storage-rollback";
/// Time in which all nodes must report a rollback, also on a busy machine.
const DETECTION_TIME_MAX: Duration = Duration::from_secs(30);

/// The changes since a dump, which its restore undoes.
struct Changes {
    /// The path of the new mount, if there is one. No other step uses this name.
    name: String,
    has_mount: bool,
    revoked_token: String,
}

impl Changes {
    /// Saves a dump of `site`. Then revokes a token, and adds a mount, an encryption key or both.
    fn after_dump(site: &Site, primary: &Site, random: &mut Random) -> Self {
        let name = format!("late-{:x}", random.next_u64());
        let revoked_token = primary.run(&["token", "create", "-policy=default", "-field=token"]);
        let [with_lock, mounts, rotates] = [50, 70, 70].map(|chance| random.percent(chance));
        println!("  with the HA lock: {with_lock}, new mount: {mounts}, new key: {rotates}");
        if site.name != primary.name {
            // The dump of a secondary must have the token.
            primary.insist(&["operator", "replication", "status", "-wait=60s"]);
        }
        site.store.as_ref().unwrap().dump(with_lock);
        primary.run(&["token", "revoke", &revoked_token]);
        if mounts {
            primary.run(&["secrets", "enable", &format!("-path={name}"), "kv"]);
        }
        if rotates {
            site.run(&["write", "-force", "sys/rotate"]);
        }
        Self { name, has_mount: mounts, revoked_token }
    }

    #[track_caller]
    fn expect_token_status(&self, site: &Site, expected: u16) {
        let holder = site.nodes[site.active()].client(&self.revoked_token);
        until(|| {
            let (status, body) = send(&holder, &ApiRequest::get("auth/token/lookup-self"));
            require(status == expected, || format!("the revoked token gets {status} {body}"))
        });
    }
}

impl Drill {
    /// Rolls back the storage backend of `east`, in its present role.
    pub(super) fn roll_back(&mut self) {
        if self.sites[EAST].store.is_none() {
            self.migrate();
            self.check();
        }
        println!("  east is the primary: {}", self.primary == EAST);
        let (site, dumped) = (&self.sites[EAST], Instant::now());
        let changes = Changes::after_dump(site, &self.sites[self.primary], &mut self.random);
        self.clients.progress();
        self.catch_up();
        site.store.as_ref().unwrap().restore();
        if self.primary == EAST {
            self.clients.may_have_lost(dumped);
            site.write_after_rollback(&changes);
            site.acknowledge_rollback();
            return self.update_primary(false);
        }
        within(DETECTION_TIME_MAX, || site.require_rollback_report(true)).unwrap();
        site.restart_cold();
        site.acknowledge_rollback();
        // A secondary must get the lost commits again. Clients can check that only after a switch.
        self.check();
        self.switch();
        changes.expect_token_status(&self.sites[EAST], 403);
        let mounts = self.sites[EAST].insist(&["secrets", "list"]);
        assert_eq!(mounts.contains(&changes.name), changes.has_mount, "{mounts}");
        self.sites[EAST].insist(&["secrets", "disable", &changes.name]);
    }

    /// Rolls back a temporary cluster with a standby. Unlike both sites, it has no replication, so
    /// its commits run concurrently and check no log record.
    pub(super) fn roll_back_pair(&mut self) {
        // Together with the pool of `east`, these nodes could leave no connection for the dump.
        let database = postgresql::Server::start().unwrap();
        let store = Store::create(&database, &mut self.random);
        let site = Site::pair(&self.sites[EAST].logs, &mut self.random, store);
        site.run(&["secrets", "enable", "-path=probe", "kv"]);
        let changes = Changes::after_dump(&site, &site, &mut self.random);
        let is_idle = self.random.percent(30);
        println!("  without clients: {is_idle}");
        self.clients.progress();
        site.store.as_ref().unwrap().restore();
        if is_idle {
            within(DETECTION_TIME_MAX, || site.require_rollback_report(true)).unwrap();
        }
        site.write_after_rollback(&changes);
        site.acknowledge_rollback();
        site.require_usable_snapshot().unwrap();
    }
}

impl Site {
    /// Writes to an old mount and to the lost one until all nodes report the rollback and serve.
    /// Each acknowledged write must survive a restart.
    fn write_after_rollback(&self, changes: &Changes) {
        let (clients, mut acknowledged) = (self.clients(&[]), Vec::new());
        let reported = within(DETECTION_TIME_MAX, || {
            let reported = self.require_rollback_report(true);
            for client in &clients {
                for prefix in ["", "probe/"] {
                    let path = format!("{prefix}{}/{}", changes.name, acknowledged.len());
                    let write = call(client, &ApiRequest::put(&path, json!({ "path": path })));
                    acknowledged.extend(write.map(|_| path));
                }
            }
            reported?;
            require(!acknowledged.is_empty(), || "no write is acknowledged".to_owned())
        });
        self.restart_cold();
        let client = &clients[self.active()];
        until(|| probe(client));
        for path in acknowledged {
            let (status, body) = send(client, &ApiRequest::get(&path));
            assert_eq!(
                body["data"]["path"], path,
                "an acknowledged write is lost: {status} {body}"
            );
        }
        changes.expect_token_status(self, 200);
        reported.expect("a revoked token is valid again");
    }

    /// Checks that the report lasts until the operator acknowledges it.
    fn acknowledge_rollback(&self) {
        until(|| self.require_rollback_report(true));
        let report = self.attempt(&["operator", "connectivity", "-wait=0"]).unwrap_err();
        assert!(report.contains("exit status: 2"), "{report}");
        self.run(&["write", "-force", "sys/storage/rollback/acknowledge"]);
        until(|| self.require_rollback_report(false));
    }

    fn require_rollback_report(&self, is_expected: bool) -> Result<(), String> {
        self.nodes.iter().try_for_each(|node| {
            let (status, health) = node.health();
            let fits = has_problem(&health, PROBLEM) == is_expected;
            require(fits && (200..500).contains(&status), || {
                format!("after a rollback, {} reports {status} {health}", node.id)
            })
        })
    }
}
