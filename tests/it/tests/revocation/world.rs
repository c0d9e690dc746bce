//! The server and the other systems that the cells of a test share.

use std::{
    cell::{Cell, LazyCell},
    fs,
    path::PathBuf,
    process::Command,
};

use client::InitRequest;
use serde_json::Value;
use tempfile::TempDir;
use testkit::postgresql;

use crate::{
    aws_engine::{Moto, no_metadata},
    cluster::clock::{adjustable_clock, jump},
    external::probes,
    import::harness::Api,
    mfa::text,
    support::{INMEM, TestServer, free_address},
};

/// Seconds by which the clock advances. All credentials have a TTL of at most one hour.
const JUMP: i64 = 7200;

pub(super) struct World {
    server: TestServer,
    folder: TempDir,
    cells: Cell<usize>,
    clock_offset: Cell<i64>,
    pub(super) root: Api,
    pub(super) database: LazyCell<postgresql::Server>,
    pub(super) moto: LazyCell<Moto>,
}

impl World {
    pub(super) async fn start(has_plugin: bool) -> Self {
        let folder = TempDir::new().unwrap();
        let path = folder.path();
        let grant = format!("grant \"dir\" \"a\" {{\n path = {path:?}\n writable = true }}");
        let plugins = if has_plugin { probes(&grant) } else { String::new() };
        let config = format!("{INMEM}disable_server_identity_in_namespaces = false\n{plugins}");
        let variables = [adjustable_clock(path), no_metadata()].concat();
        let server = TestServer::launch_at(free_address(), &config, "", variables);
        server.ready().await;
        let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
        server.unseal(&keys).await;
        Self {
            root: Api::of(server.client(Some(&keys.root_token))),
            server,
            folder,
            cells: Cell::new(0),
            clock_offset: Cell::new(0),
            database: LazyCell::new(|| postgresql::Server::start().unwrap()),
            moto: LazyCell::new(Moto::start),
        }
    }

    /// Returns a unique name and an empty folder for a cell.
    pub(super) fn next_cell(&self) -> (String, PathBuf) {
        let name = format!("cell{}", self.cells.replace(self.cells.get() + 1));
        let folder = self.folder.path().join(&name);
        fs::create_dir(&folder).unwrap();
        (name, folder)
    }

    pub(super) async fn advance_clock(&self) {
        self.clock_offset.set(self.clock_offset.get() + JUMP);
        jump(&self.server, self.folder.path(), self.clock_offset.get()).await;
    }

    /// Returns the time of the server, for programs that verify a credential.
    pub(super) fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now() + jiff::SignedDuration::from_secs(self.clock_offset.get())
    }

    /// Sends a signed request to the emulation of AWS, and returns the body of the response.
    pub(super) fn call_aws(&self, key: &Value, service: &str, parameters: &str) -> String {
        let user = format!("{}:{}", text(&key["access_key"]), text(&key["secret_key"]));
        let mut curl = Command::new("curl");
        curl.args(["-q", "-s", "--noproxy", "*", "--user", &user, "--data", parameters]);
        curl.arg("--aws-sigv4").arg(format!("aws:amz:us-east-1:{service}"));
        if let Some(token) = key["security_token"].as_str() {
            curl.arg("-H").arg(format!("X-Amz-Security-Token: {token}"));
        }
        curl.arg(format!("{}/", self.moto.url()));
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        // SIGKILL would leave the shared memory of the adjustable clock behind.
        self.server.stop();
    }
}
