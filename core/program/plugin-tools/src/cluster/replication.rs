//! The cases `N03` and `N04`: each member of a clustered backend gets a complete copy of the data.

use std::{
    fs::File,
    io::{self, Seek as _},
    ops::Range,
};

use client::{ApiRequest, Method, Transfer};
use serde_json::{Value, json};

use super::nodes::{NODES, Nodes};
use crate::error::{Error, Result};

const SNAPSHOT: &str = "sys/storage/raft/snapshot";
/// Number of secrets in a generation. Together they exceed one batch of an `EntryStream`.
const SECRETS: usize = 24;
const SECRET_BYTES: usize = 64 << 10;
/// Number of secrets that a generation deletes, and that it adds. It overwrites the others.
const REPLACED: usize = 4;

/// A numbered state of the test's secrets. Each generation deletes some secrets of the previous
/// one, adds as many, and overwrites the rest.
#[derive(Clone, Copy)]
struct Generation(usize);

/// Restores a snapshot over newer data, while one member is down.
pub(super) async fn restore(nodes: &mut Nodes) -> Result<()> {
    let saved = Generation(0);
    saved.write(nodes).await?;
    let snapshot = save_snapshot(nodes).await?;

    let newer = Generation(1);
    newer.write(nodes).await?;
    newer.ensure_stored(nodes, "before the restore").await?;

    let absent = nodes.standby().await?;
    nodes.node(absent)?.kill();
    restore_snapshot(nodes, snapshot).await?;
    nodes.node(absent)?.start()?;
    nodes.until_serving().await?;

    // Each member becomes active in turn, so that the reads come from its own copy.
    let first = nodes.active().await?;
    for number in (first..first + NODES).map(|number| number % NODES) {
        nodes.activate(number).await?;
        saved.ensure_stored(nodes, "after the restore").await?;
    }

    nodes.restart_all()?;
    nodes.until_serving().await?;
    saved.ensure_stored(nodes, "after the restore and a kill of all nodes").await
}

/// Checks the data of a member that has missed writes, and of one that has joined after them.
pub(super) async fn catch_up(nodes: &mut Nodes) -> Result<()> {
    Generation(0).write(nodes).await?;

    let late = nodes.standby().await?;
    let missed = Generation(1);
    nodes.node(late)?.kill();
    missed.write(nodes).await?;
    nodes.node(late)?.start()?;
    nodes.until_serving().await?;

    nodes.activate(late).await?;
    missed.ensure_stored(nodes, "after it was down").await?;

    let new = nodes.standby().await?;
    nodes.replace(new).await?;
    nodes.activate(new).await?;
    missed.ensure_stored(nodes, "after it has joined").await
}

/// Saves a snapshot in a temporary file.
pub(super) async fn save_snapshot(nodes: &mut Nodes) -> Result<File> {
    let snapshot = tempfile::tempfile().map_err(file_error)?;
    transfer(nodes, Method::GET, Transfer::Download(&snapshot)).await?;
    Ok(snapshot)
}

pub(super) async fn restore_snapshot(nodes: &mut Nodes, mut snapshot: File) -> Result<()> {
    snapshot.rewind().map_err(file_error)?;
    transfer(nodes, Method::POST, Transfer::Upload(&snapshot)).await
}

/// Saves or restores a snapshot.
async fn transfer(nodes: &mut Nodes, method: Method, file: Transfer<'_>) -> Result<()> {
    let action = if method == Method::GET { "save" } else { "restore" };
    let active = nodes.active().await?;

    let reply = nodes.node(active)?.client.transfer(&ApiRequest::new(method, SNAPSHOT), file).await;
    let reply = reply.and_then(client::Reply::check);
    reply.map(drop).map_err(|error| Error::new(format!("cannot {action} a snapshot: {error}")))
}

fn file_error(error: io::Error) -> Error {
    Error::new(format!("cannot use a temporary file for the snapshot: {error}"))
}

impl Generation {
    /// Returns the numbers of the secrets that exist.
    const fn numbers(self) -> Range<usize> {
        let first = self.0 * REPLACED;
        first..first + SECRETS
    }

    fn secret(self, number: usize) -> Value {
        json!({"generation": self.0, "number": number, "filler": "x".repeat(SECRET_BYTES)})
    }

    /// Replaces the secrets of the previous generation.
    async fn write(self, nodes: &mut Nodes) -> Result<()> {
        for number in 0..self.numbers().start {
            let path = format!("kv/metadata/{number:02}");
            nodes.request("delete a secret", async |client| client.delete(&path).await).await?;
        }

        for number in self.numbers() {
            let path = format!("kv/data/{number:02}");
            let body = json!({"data": self.secret(number)});
            nodes
                .request("write a secret", async |client| client.write(&path, &body).await)
                .await?;
        }
        Ok(())
    }

    /// Fails unless the active node has exactly these secrets.
    async fn ensure_stored(self, nodes: &mut Nodes, when: &str) -> Result<()> {
        let active = nodes.active().await?;
        let wrong = |problem: String| Error::new(format!("{when}, node {active} {problem}"));

        let wanted: Vec<String> = self.numbers().map(|number| format!("{number:02}")).collect();
        let names = nodes.request("list secrets", async |it| it.list("kv/metadata/").await).await?;
        if names != wanted {
            return Err(wrong(format!("lists the secrets {names:?}, want {wanted:?}")));
        }

        for number in self.numbers() {
            let path = format!("kv/data/{number:02}");
            let reply = nodes.request("read a secret", async |it| it.read(&path).await).await?;
            if reply.as_ref().and_then(|it| it.data()?.get("data")) != Some(&self.secret(number)) {
                return Err(wrong(format!("returns a wrong value for {path}, or none")));
            }
        }
        Ok(())
    }
}
