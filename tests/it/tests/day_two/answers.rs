//! Records how each mount answers, so that a failover, a switch or a move can be compared with it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{Read, Seek, SeekFrom},
    path::Path,
};

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{
    node::{call, send, string},
    site::Site,
    until,
};

/// The files of the audit devices, relative to the directory of a node.
const AUDIT_LOGS: [&str; 2] = ["audit.log", "audit/second.log"];

/// The parts of responses that must not depend on the node, by the path of their request. The names
/// of the audit logs that have recorded a request are keys too.
#[derive(Default)]
pub(super) struct Answers(BTreeMap<String, Value>);

impl Answers {
    /// Asks the active node of the primary. Retries failed requests.
    #[track_caller]
    pub(super) fn of(primary: &Site) -> Self {
        until(|| Self::read(&primary.nodes[primary.find_active()?].client(&primary.token), primary))
    }

    /// Asks through a client, which may address a node that relays to `primary`.
    pub(super) fn read(client: &Client, primary: &Site) -> Result<Self, String> {
        let mut answers = Self::default();
        for (table, prefix) in [("sys/mounts", ""), ("sys/auth", "auth/")] {
            let mounts = call(client, &ApiRequest::get(table))?;
            for (path, mount) in mounts["data"].as_object().unwrap() {
                let (suffix, field) = sample_request(mount);
                answers.ask(
                    client,
                    format!("{prefix}{path}{suffix}"),
                    &[field, "/lease_duration"],
                )?;
                let lifetimes = ["/data/default_lease_ttl", "/data/max_lease_ttl"];
                answers.ask(client, format!("{table}/{path}tune"), &lifetimes)?;
            }
        }
        answers.create_token(client, primary)?;
        Ok(answers)
    }

    /// Reads a path, and records the status and the fields with these JSON pointers.
    fn ask(&mut self, client: &Client, path: String, fields: &[&str]) -> Result<(), String> {
        let (status, body) = send(client, &ApiRequest::get(&path));
        if !matches!(status, 200 | 404) {
            return Err(format!("{path} answers {status} {body}"));
        }
        let values: Vec<_> = fields.iter().map(|field| body.pointer(field)).collect();
        self.0.insert(path, json!([status, values]));
        Ok(())
    }

    /// Records the lifetime of a new token, and the audit logs that have this request.
    fn create_token(&mut self, client: &Client, primary: &Site) -> Result<(), String> {
        let mut logs = Vec::new();
        for node in &primary.nodes {
            for name in AUDIT_LOGS {
                let path = node.machine.dir.join(name);
                logs.push((name, fs::metadata(&path).map_or(0, |it| it.len()), path));
            }
        }
        let (path, body) = ("auth/token/create", json!({"type": "batch", "policies": ["default"]}));
        let reply = call(client, &ApiRequest::put(path, body))?;
        self.0.insert(path.to_owned(), reply["auth"]["lease_duration"].clone());
        let id = string(&reply["request_id"]);
        for (name, size, path) in logs {
            if read_from(&path, size).contains(&id) {
                self.0.insert(name.to_owned(), "has the request".into());
            }
        }
        Ok(())
    }

    /// Checks that these answers include all the earlier ones.
    #[track_caller]
    pub(super) fn expect_as(&self, earlier: &Self) {
        for (subject, expected) in &earlier.0 {
            assert_eq!(self.0.get(subject), Some(expected), "{subject} is not as before");
        }
    }

    /// Reports whether each audit device of the step `drift` has recorded the request.
    pub(super) fn has_all_audit_logs(&self) -> bool {
        AUDIT_LOGS.iter().all(|name| self.0.contains_key(*name))
    }
}

/// Returns a path that the mount's own code serves, and a constant field of the response.
fn sample_request(mount: &Value) -> (&'static str, &'static str) {
    match string(&mount["type"]).as_str() {
        "kv" if mount["options"]["version"] == "2" => ("data/kept", "/data/data"),
        "kv" | "cubbyhole" => ("kept", "/data"),
        "probe" => ("keys/kept", "/data"),
        "database" => ("roles/app", "/data/creation_statements"),
        "transit" => ("keys/app", "/data/keys"),
        "identity" => ("oidc/config", "/data/issuer"),
        "system" => ("policies/acl/operator", "/data/policy"),
        "token" => ("lookup-self", "/data/accessor"),
        other => panic!("the drill has no request for a mount of the type {other}"),
    }
}

/// Returns the text of a file after an offset. A missing file is empty.
fn read_from(path: &Path, offset: u64) -> String {
    let mut bytes = Vec::new();
    if let Ok(mut file) = File::open(path) {
        file.seek(SeekFrom::Start(offset)).unwrap();
        file.read_to_end(&mut bytes).unwrap();
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
