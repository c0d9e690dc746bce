//! Another cluster, whose storage path lies below that of a site. Nothing may change its data.

use std::path::Path;

use client::{ApiRequest, InitResult};
use serde_json::json;

use super::{
    node::{RUNTIME, call},
    until,
};
use crate::support::TestServer;

/// The last segment of the neighbor's storage path.
pub(super) const FOLDER: &str = "staging";
const SECRET: &str = "cubbyhole/checks";

pub(super) struct Neighbor {
    server: TestServer,
    keys: InitResult,
    /// The value of the secret. Each check raises it, which reveals a return to older data.
    checks: u64,
}

impl Neighbor {
    /// Starts a cluster inside the directory of a `file` backend.
    pub(super) fn in_directory(parent: &Path) -> Self {
        Self::start(&format!("storage \"file\" {{ path = {:?} }}\n", parent.join(FOLDER)))
    }

    /// Starts a cluster below the default path of the `etcd` backend.
    pub(super) fn in_etcd(url: &str) -> Self {
        let settings = format!(" address = {url:?}\n path = \"/vault/{FOLDER}/\"");
        Self::start(&format!("storage \"etcd\" {{\n{settings}\n}}\n"))
    }

    fn start(stanza: &str) -> Self {
        let (server, _, keys) = RUNTIME.block_on(TestServer::unsealed(stanza));
        let mut neighbor = Self { server, keys, checks: 0 };
        neighbor.write_secret();
        neighbor
    }

    /// Kills the server. The next check starts it again.
    pub(super) fn kill(&mut self) {
        self.server.signal("KILL");
        self.server.ended();
    }

    /// Checks that a new process, whose cache is empty, unseals and has the last write.
    pub(super) fn check(&mut self) {
        // After a kill, the journal of the `file` backend would bring deleted files back.
        if self.server.exit_status().is_err() {
            self.server.stop();
        }
        RUNTIME.block_on(self.server.start_again());

        let client = self.server.client(Some(&self.keys.root_token));
        let status = call(&client, &ApiRequest::get("sys/seal-status")).unwrap();
        assert_eq!(status["initialized"], true, "the neighbor is erased");
        RUNTIME.block_on(self.server.unseal(&self.keys));

        let secret = until(|| call(&client, &ApiRequest::get(SECRET)));
        assert_eq!(secret["data"]["checks"], self.checks, "the neighbor has older data");
        self.write_secret();
    }

    fn write_secret(&mut self) {
        self.checks += 1;
        let client = self.server.client(Some(&self.keys.root_token));
        until(|| call(&client, &ApiRequest::put(SECRET, json!({ "checks": self.checks }))));
    }
}
