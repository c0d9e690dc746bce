//! Compares the health reports with what clients see, during a fault and after each step.
//!
//! A report may lag behind an event. So each check is repeated until all its parts hold at once.

use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    thread,
    time::{Duration, SystemTime},
};

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{
    Drill,
    answers::Answers,
    clients::can_log_in,
    in_parallel,
    neighbor::Neighbor,
    node::{Node, call, outcome, string},
    require,
    site::{EAST, SCHEDULE, Site, WEST},
    until,
    verdict::{Probes, is_about_auto_unseal},
};

/// Status of `sys/health` on a DR secondary.
const DR_SECONDARY: u16 = 472;
/// The interval of the snapshots, and half of it for their delay.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(90);
/// Chance of a site's cold restart after a step. With 100, no process would live for several steps.
const RESTART_PERCENT: usize = 20;
/// The warnings that the drill causes: its disks are small, and a reload gets a broken seal.
const EXPECTED: [&str; 2] = ["disk-space", "reload"];

impl Drill {
    /// Checks that both sites are whole and say so, and that the clients have lost nothing.
    pub(super) fn check(&self) {
        let (primary, west) = (&self.sites[self.primary], &self.sites[WEST]);
        self.direct_clients();
        self.clients.progress();
        until(|| {
            self.compare_reports(WEST, &[])?;
            for node in &self.sites[self.secondary()].nodes {
                let (status, body) = node.health();
                require(status == DR_SECONDARY, || format!("{} reports {status} {body}", node.id))?;
            }
            // After the upgrade, `check_next_failure` asks for this report.
            if self.is_upgrading() {
                west.attempt(&["operator", "connectivity", "-wait=0"])?;
            }
            self.sites.iter().try_for_each(Site::require_duties)?;
            primary.require_audit()?;
            primary.attempt(&["operator", "replication", "status"])
        });
        self.clients.verify(&primary.clients(&[]), &self.database);
        // A restored static role has an outdated password until its next rotation.
        until(|| primary.end_undo_window());
        until(|| self.static_password());
        self.check_answers();
    }

    /// Checks the neighbor of `east`, and starts it if there is none.
    pub(super) fn check_neighbor(&mut self) {
        let east = &mut self.sites[EAST];
        east.check_neighbor();
        if east.neighbor.is_none() {
            east.neighbor = Some(Neighbor::in_directory(&east.nodes[0].data()));
        }
    }

    /// Checks that the active node of the primary answers as all its predecessors did.
    pub(super) fn check_answers(&self) {
        Answers::of(&self.sites[self.primary]).expect_as(&self.answers);
    }

    /// Checks that the sites, which [`Self::check`] has found healthy, report that a failover is safe,
    /// and do not depend on keys in memory.
    pub(super) fn check_next_failure(&mut self, must_restart: bool) {
        if self.is_upgrading() {
            return;
        }
        let is_chosen = |_: &&Site| must_restart || self.random.percent(RESTART_PERCENT);
        let chosen: Vec<&Site> = self.sites.iter().filter(is_chosen).collect();
        thread::scope(|scope| {
            for site in &self.sites {
                scope.spawn(|| site.require_usable_snapshot().unwrap());
            }
            self.await_safe_verdict(if chosen.is_empty() {
                Probes::Routine
            } else {
                Probes::Fresh
            });
        });
        in_parallel(&chosen, |site| site.restart_cold());
        if !chosen.is_empty() {
            self.check();
        }
    }

    /// Checks the reports and the data while some nodes of a site can store nothing.
    pub(super) fn check_during_fault(&self, site: usize, stalled: &[usize]) {
        until(|| self.compare_reports(site, stalled));
        let excepted = if site == self.primary { stalled } else { &[] };
        let primary = &self.sites[self.primary];
        if primary.survives(excepted) {
            self.clients.progress();
            self.clients.verify(&primary.clients(excepted), &self.database);
            self.check_answers();
        }
    }

    fn compare_reports(&self, site: usize, stalled: &[usize]) -> Result<(), String> {
        let stalled_at = |other| if other == site { stalled } else { &[] };
        let [primary, secondary] = [self.primary, self.secondary()].map(|it| &self.sites[it]);
        let serves = primary.survives(stalled_at(self.primary));
        for (index, node) in primary.nodes.iter().enumerate() {
            let is_stalled = stalled_at(self.primary).contains(&index);
            assert!(
                is_stalled || node.is_running(),
                "{} has ended: {}",
                node.id,
                node.last_message()
            );
            let served = compare_health(node, &primary.token)?;
            if serves && !is_stalled {
                served.map_err(|error| format!("{} does not serve: {error}", node.id))?;
            }
        }
        for node in &secondary.nodes {
            require(node.health().0 != 200, || format!("the secondary {} reports 200", node.id))?;
        }
        if serves {
            compare_link(primary, secondary, secondary.survives(stalled_at(self.secondary())))?;
        }
        let west = &self.sites[WEST];
        if serves && west.survives(stalled_at(WEST)) {
            compare_members(west, stalled_at(WEST))?;
        }
        Ok(())
    }

    /// Returns the password of the static role if the database accepts it.
    pub(super) fn static_password(&self) -> Result<String, String> {
        let data = &self.sites[self.primary].get("database/static-creds/billing")?;
        require(can_log_in(&self.database, data), || format!("the database refuses {data}"))?;
        Ok(string(&data["password"]))
    }
}

impl Site {
    pub(super) fn check_neighbor(&mut self) {
        self.neighbor.iter_mut().for_each(Neighbor::check);
    }

    /// Ends the undo window of a restore, as an operator does who has checked the data.
    fn end_undo_window(&self) -> Result<(), String> {
        let index = self.find_active()?;
        if self.get("sys/hold")?["undo_window_end"].is_string() {
            self.attempt_on(index, &["operator", "hold", "end-undo-window"])?;
        }
        Ok(())
    }

    /// Reports whether the site must work without these nodes.
    fn survives(&self, stalled: &[usize]) -> bool {
        stalled.len() * 2 < self.nodes.len()
    }

    /// Reports whether no node names a problem in `sys/health`.
    pub(super) fn is_green(&self) -> bool {
        self.nodes.iter().map(Node::health).all(|(status, health)| {
            matches!(status, 200 | DR_SECONDARY)
                && health["seal_healthy"] != false
                && health["problems"].as_array().is_none_or(Vec::is_empty)
        })
    }

    /// Saves a snapshot of a healthy site, and requires that a new process unseals and decrypts it.
    pub(super) fn require_usable_snapshot(&self) -> Result<(), String> {
        let file = self.nodes[0].machine.home().join("latest.snap").display().to_string();
        let saved = self.attempt(&["operator", "snapshot", "save", &file]);
        saved.and_then(|_| self.verify_snapshot(&file)).map_err(|error| {
            format!("{} reports no problem, but has no usable snapshot: {error}", self.name)
        })
    }

    /// Opens a snapshot with the unseal key, or with the seal in the configuration file.
    pub(super) fn verify_snapshot(&self, file: &str) -> Result<(), String> {
        let node = &self.nodes[0];
        let keys = match self.seal {
            Some(_) => format!("-config={}", node.config().display()),
            None => format!("-keys-file={}", node.file("key", &self.key)),
        };
        outcome(node.command("", &["operator", "snapshot", "verify", &keys, file])).map(drop)
    }

    /// Requires a recent scheduled snapshot, and that no node has an unexpected condition.
    pub(super) fn require_duties(&self) -> Result<(), String> {
        self.get(SCHEDULE)?;
        let mut files = fs::read_dir(self.snapshots.path()).unwrap().flatten();
        let is_saved = files.any(|file| {
            let path = file.path();
            let is_scheduled = !file.file_name().to_string_lossy().starts_with("before-restore");
            is_scheduled
                && path.extension().is_some_and(|it| it == "snap")
                && is_newer(&path, SNAPSHOT_AGE_MAX)
        });
        require(is_saved, || format!("{} has no recent snapshot", self.name))?;
        let report = self.connectivity()?;
        let address = format!("https://{}", self.nodes[0].machine.address);
        let listed = report["nodes"].as_array().into_iter().flatten();
        let count = listed.filter(|it| it["api_address"] == address).count();
        assert!(count < 2, "a node is its own standby: {report}");
        let conditions = conditions(&report);
        let is_harmless = |it: &Value| {
            EXPECTED.iter().any(|code| it["code"] == *code)
                || (self.is_mixed && it["code"] == "standby-reads")
                || (it["code"] == "secondary-differs" && is_about_auto_unseal(&it.to_string()))
        };
        require(conditions.iter().all(is_harmless), || {
            format!("{} reports {conditions:?}", self.name)
        })?;
        let is_connected = report["connected"] != false || !self.has_ha_lock();
        require(is_connected, || format!("{} reports {report}", self.name))
    }

    /// Requires that the active node logs a request, if its configuration has an audit log.
    fn require_audit(&self) -> Result<(), String> {
        let node = &self.nodes[self.find_active()?];
        let config = fs::read_to_string(node.machine.dir.join("strongroom.hcl")).unwrap();
        let size = || fs::metadata(node.machine.dir.join("audit.log")).map_or(0, |it| it.len());
        let before = size();
        probe(&node.client(&self.token))?;
        require(size() > before || !config.contains("audit \"file\""), || {
            format!("the audit log of {} does not grow", node.id)
        })
    }

    /// Returns the report of `operator connectivity`, without the wait for new probes.
    pub(super) fn connectivity(&self) -> Result<Value, String> {
        // The report waits for members that are behind, longer than a client of the drill does.
        let printed = self.attempt(&["read", "-format=json", "sys/ha-status/connectivity"])?;
        Ok(serde_json::from_str::<Value>(&printed).unwrap()["data"].take())
    }

    /// Returns the status of DR replication.
    pub(super) fn replication(&self) -> Result<Value, String> {
        self.get("sys/replication/dr/status")
    }

    /// Reads a path from the active node, and returns the `data` of the response.
    fn get(&self, path: &str) -> Result<Value, String> {
        let client = self.nodes[self.find_active()?].client(&self.token);
        Ok(call(&client, &ApiRequest::get(path))?["data"].take())
    }
}

/// Returns the conditions of a cluster and of its nodes.
pub(super) fn conditions(report: &Value) -> Vec<Value> {
    let owners = report["nodes"].as_array().into_iter().flatten().chain([report]);
    owners.filter_map(|it| it["conditions"].as_array()).flatten().cloned().collect()
}

/// Reports whether a response of `sys/health` names this problem.
pub(super) fn has_problem(health: &Value, code: &str) -> bool {
    health["problems"].as_array().is_some_and(|codes| codes.contains(&json!(code)))
}

fn is_newer(file: &Path, age: Duration) -> bool {
    let written = fs::metadata(file).and_then(|it| it.modified());
    written.is_ok_and(|time| time + age > SystemTime::now())
}

/// Writes a secret through a node, and reads it again.
pub(super) fn probe(client: &Client) -> Result<(), String> {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let number = LAST.fetch_add(1, SeqCst);
    // A write that has timed out can still take effect, so the next probes use other paths.
    let (path, secret) = (format!("probe/{}", number % 64), json!({ "number": number }));
    call(client, &ApiRequest::put(&path, secret.clone()))?;
    let read = call(client, &ApiRequest::get(&path))?;
    assert_eq!(read["data"], secret, "{} returns an old secret", client.settings().address);
    Ok(())
}

/// Requires that a load balancer gets 200 exactly if the node serves. Returns the result of the probe.
fn compare_health(node: &Node, token: &str) -> Result<Result<(), String>, String> {
    let served = probe(&node.client(token));
    let (status, body) = node.health();
    // An active node that names its storage as a problem promises only reads.
    let problems = body["problems"].as_array();
    let is_read_only = status == 200 && has_problem(&body, "storage");
    let lookup = || call(&node.client(token), &ApiRequest::get("auth/token/lookup-self"));
    require((status == 200) == served.is_ok() || (is_read_only && lookup().is_ok()), || {
        format!("{} reports {status} {body}, but a client gets {served:?}", node.id)
    })?;
    let is_explained = body["sealed"] == true || problems.is_some_and(|it| !it.is_empty());
    require(status != 503 || is_explained, || format!("{} names no problem: {body}", node.id))?;
    Ok(served)
}

/// Requires that the link counts as healthy only if the secondary gets new commits.
fn compare_link(primary: &Site, secondary: &Site, must_progress: bool) -> Result<(), String> {
    let head = primary.replication()?["last_wal"].as_u64().ok_or("the primary has no last_wal")?;
    let report = primary.attempt(&["operator", "replication", "status"]);
    let status = secondary.replication();
    let reached = status.as_ref().ok().and_then(|status| status["last_remote_wal"].as_u64());
    require(reached >= Some(head) || (report.is_err() && !must_progress), || {
        format!(
            "{} lacks commit {head:?}: {status:?}\nthe primary reports {report:?}",
            secondary.name
        )
    })
}

/// Requires that exactly the members that apply new entries count as healthy.
fn compare_members(site: &Site, stalled: &[usize]) -> Result<(), String> {
    let index = |node: &Node, name: &str| node.get("sys/leader").1[name].as_u64();
    let head = index(&site.nodes[site.find_active()?], "raft_committed_index");
    let head = head.ok_or("the active node names no committed index")?;
    let state = site.get("sys/storage/raft/autopilot/state")?;
    for (number, node) in site.nodes.iter().enumerate() {
        let (applied, works) = (index(node, "raft_applied_index"), !stalled.contains(&number));
        let is_healthy = state["servers"][&node.id]["healthy"] == true;
        require(is_healthy == works && (!works || applied >= Some(head)), || {
            format!("{} has applied {applied:?} of {head:?}; autopilot reports {state}", node.id)
        })?;
    }
    let tolerance = u64::from(stalled.is_empty());
    require(state["failure_tolerance"] == tolerance, || format!("autopilot reports {state}"))?;
    // This command comes last, because it waits several seconds for a stalled member.
    if !stalled.is_empty() {
        let report = site.attempt(&["operator", "connectivity", "-wait=0"]);
        require(report.is_err(), || format!("a member stores nothing, but: {report:?}"))?;
    }
    Ok(())
}
