//! Asks the operator's commands whether a failover or a switch is safe.

use serde_json::Value;

use super::{Drill, in_parallel, require, site::Site, until};
use crate::setup::machine::text;

const JSON: &str = "-format=json";

/// The results on which a report is based.
#[derive(Clone, Copy)]
pub(super) enum Probes {
    /// `operator connectivity` asks each node to repeat its probes.
    Fresh,
    /// The cluster page shows what the nodes have found in the background.
    Routine,
}

/// What a command reports against a failover or a switch.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) is_success: bool,
    objections: Vec<String>,
}

impl Verdict {
    /// Requires that an objection contains this text.
    pub(super) fn require_mention(&self, subject: &str) -> Result<(), String> {
        let is_named = self.objections.iter().any(|it| it.contains(subject));
        require(is_named, || format!("no report names {subject}: {self:?}"))
    }

    fn require_safe(&self) -> Result<(), String> {
        let is_safe = self.is_success && self.objections.iter().all(|it| is_about_auto_unseal(it));
        require(is_safe, || format!("a failover is not reported safe: {self:?}"))
    }

    /// Adds the objections in a part of a report, which describes a node, a link or a cluster.
    fn add(&mut self, part: &Value) {
        let readiness = &part["readiness"];
        let lists = ["Problems", "problems", "warnings"].map(|name| &part[name]);
        let all = lists.into_iter().chain([&readiness["differences"]]).flat_map(items);
        self.objections.extend(all.map(Value::to_string));
        if readiness["state"] == "not-checked" || readiness["reason"].is_string() {
            self.objections.push("a candidate is not checked".to_owned());
        }
    }
}

/// Reports whether a message says that only the primary has auto-unseal. Each site chooses its seal.
pub(super) fn is_about_auto_unseal(message: &str) -> bool {
    message.contains("for auto-unseal")
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl Site {
    /// Asks whether each standby can take over.
    pub(super) fn failover_verdict(&self, probes: Probes) -> Result<Verdict, String> {
        let mut verdict = match probes {
            Probes::Fresh => {
                self.verdict(&["operator", "connectivity", "-wait=0", JSON], "", "Nodes")?
            }
            Probes::Routine => {
                self.verdict(&["read", JSON, "sys/ha-status/connectivity"], "/data", "nodes")?
            }
        };
        if !self.has_ha_lock() {
            verdict.objections.retain(|it| !it.contains("has no HA lock"));
            verdict.is_success = verdict.objections.is_empty();
        }
        Ok(verdict)
    }

    /// Runs `operator replication status`.
    pub(super) fn switch_verdict(&self) -> Result<Verdict, String> {
        self.verdict(&["operator", "replication", "status", JSON], "/dr", "secondaries")
    }

    /// Runs a command whose output has a report at a JSON pointer, with a list of `candidates`.
    fn verdict(&self, words: &[&str], pointer: &str, candidates: &str) -> Result<Verdict, String> {
        let mut command = self.nodes[self.find_active()?].command(&self.token, words);
        let output = command.output().unwrap();
        let printed: Value = serde_json::from_slice(&output.stdout)
            .map_err(|_| format!("{words:?} fails on {}: {}", self.name, text(&output.stderr)))?;
        let report = printed.pointer(pointer).unwrap();
        let mut verdict = Verdict { is_success: output.status.success(), objections: Vec::new() };
        items(&report[candidates]).iter().chain([report]).for_each(|part| verdict.add(part));
        Ok(verdict)
    }
}

impl Drill {
    /// Waits until the commands report that each standby and the secondary can take over.
    pub(super) fn await_safe_verdict(&self, probes: Probes) {
        in_parallel(&self.sites, |site| until(|| site.failover_verdict(probes)?.require_safe()));
        in_parallel(&self.sites, |site| until(|| site.switch_verdict()?.require_safe()));
    }
}
