//! Tests of external plugins: programs that are built with Vault's SDK.

mod catalog;
mod clusters;
mod confinement;
pub(crate) mod databases;
mod diagnosis;
mod faults;
#[cfg(target_os = "linux")]
mod kernels;
mod protocol;
mod published;
mod raw;
mod renewals;
mod requests;
pub(crate) mod seals;
mod standbys;
mod vault;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use client::{ApiRequest, Client, Reply};
use serde_json::{Value, json};

use crate::support::{INMEM, TestServer};

/// The plugin in `external/probe`.
pub(crate) const PROBE: &str = "vault-plugin-probe";

/// Returns the path and the digest of a program in `PATH`.
pub(crate) fn program(name: &str) -> (PathBuf, String) {
    // If a stand-in has the place of the program, this call leaves the test out.
    Command::new(name).output().expect("`tests/run tools` builds the plugins");
    let folders = std::env::var_os("PATH").unwrap();
    let mut paths = std::env::split_paths(&folders).map(|folder| folder.join(name));
    let path = paths.find(|path| path.exists()).unwrap().canonicalize().unwrap();
    let digest = digest(&path);
    (path, digest)
}

fn digest(path: &Path) -> String {
    hex::encode(crypto::sha256(&fs::read(path).unwrap()))
}

/// Returns a stanza that declares a program, with further lines.
fn stanza(kind: &str, name: &str, file: &str, lines: &str) -> String {
    let (path, sha256) = program(file);
    format!("plugin {kind:?} {name:?} {{\n path = {path:?}\n sha256 = {sha256:?}\n {lines}\n}}\n")
}

/// Returns the stanzas of the probe as an engine, with further lines, and as an auth method.
pub(crate) fn probes(lines: &str) -> String {
    stanza("secret", "probe", PROBE, lines) + &stanza("auth", "probe", PROBE, "args = [\"auth\"]")
}

/// Starts a server with the probe at `probe/`. `lines` are added to its stanza.
async fn start(lines: &str) -> (TestServer, Client) {
    let (server, root, _) = TestServer::unsealed(&format!("{INMEM}{}", probes(lines))).await;
    mount(&root, "probe").await;
    (server, root)
}

async fn mount(root: &Client, path: &str) {
    root.write(&format!("sys/mounts/{path}"), &json!({"type": "probe"})).await.unwrap();
}

async fn get(client: &Client, path: &str) -> Reply {
    client.send(&ApiRequest::get(path)).await.unwrap()
}

async fn put(client: &Client, path: &str, body: Value) -> Reply {
    client.send(&ApiRequest::put(path, body)).await.unwrap()
}

/// Returns the data of a successful read.
async fn data(client: &Client, path: &str) -> Value {
    let reply = get(client, path).await;
    reply.data().unwrap_or_else(|| panic!("{path}: {} {}", reply.status, reply.text)).clone()
}

#[track_caller]
fn assert_error(reply: &Reply, status: u16, fragment: &str) {
    let text = &reply.text;
    assert!(reply.status == status && text.contains(fragment), "{}: {text}", reply.status);
}

/// Returns the subject and the message of each condition `plugin`, in lines.
async fn problems(client: &Client) -> String {
    let report = data(client, "sys/ha-status/connectivity").await;
    let all = report["conditions"].as_array().into_iter().flatten();
    let own = all.filter(|it| it["code"] == "plugin");
    own.map(|it| [&it["subject"], &it["message"]].map(|it| it.as_str().unwrap()).join(": ") + "\n")
        .collect()
}

/// Returns the process ID of a mount's plugin, as soon as it answers.
async fn process_of(client: &Client, mount: &str) -> u64 {
    testkit::poll::retry_async(async || {
        let reply = get(client, &format!("{mount}/echo")).await;
        reply.data().and_then(|data| data["pid"].as_u64()).ok_or(reply.text)
    })
    .await
}

/// Returns the letter for the state of a process, or `None` if it has ended.
fn state_of(process: u64) -> Option<char> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.split_once("State:")?.1.trim_start().chars().next().filter(|state| *state != 'Z')
}

async fn ended(process: u64) {
    testkit::poll::until("the plugin ends", async || state_of(process).is_none()).await;
}
