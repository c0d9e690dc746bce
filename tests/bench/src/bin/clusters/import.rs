//! Measures `operator import` of a snapshot of the peer, and the peer's restore of this snapshot.

use std::{fs, path::Path, process::Command, time::Duration};

use bench::{
    Args, Error, HttpTarget, Result,
    process::{ServerProcess, free_address, resident},
    target::{request, secret},
};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::{
    VALUE,
    cluster::{Cluster, child_command, retry},
    logins::text,
    table::print,
};

const TOKEN: &str = r#"{"policies": ["reader"], "ttl": "24h"}"#;
const POLICY: &str = r#"{"policy": "path \"kv/*\" { capabilities = [\"read\"] }"}"#;
/// Time between two samples of a process's memory.
const SAMPLE: Duration = Duration::from_millis(20);
const CONFIG: &str = "strongroom.hcl";
/// On a slow machine, a large restore can exceed the default of 90 seconds.
const PEER_SETTINGS: &str = "default_max_request_duration = \"1h\"\n";

/// The duration of a step in seconds, and its peak memory in MiB.
struct Cost {
    seconds: f64,
    memory: f64,
}

/// Measures a tenth of `--entries` and then all of them, and prints one table.
pub(crate) async fn run(args: &Args) -> Result<()> {
    let program =
        |name| fs::canonicalize(args.required(name)?).map_err(Error::io("finding a program"));
    let (binary, peer) = (program("binary")?, program("peer")?);
    let entries: usize = args.number("entries", 100_000)?;
    print(
        "| secrets, and tokens | snapshot | import | its memory | restore by the peer | its memory |",
    )?;
    print("|--:|--:|--:|--:|--:|--:|")?;
    for count in [entries / 10, entries] {
        measure(&binary, &peer, count.max(1)).await?;
    }
    Ok(())
}

async fn measure(binary: &Path, peer: &Path, count: usize) -> Result<()> {
    let folder = tempfile::tempdir().map_err(Error::io("making a folder"))?;
    let folder = folder.path();
    let source = Cluster::start_any_server_with(peer, 1, PEER_SETTINGS).await?;
    let token = fill(&source, count).await?;
    complete(snapshot_command(peer, &source, "save")?, folder).await?;
    let size = fs::metadata(folder.join("backup.snap")).map_err(Error::io("saving a snapshot"))?;
    let last = format!("/v1/kv/data/s{}", count - 1);
    let restored = restore(peer, &source, folder, &last).await?;
    let unseal_body = source.unseal_body.clone();
    drop(source);

    let target = configure(folder, &unseal_body)?;
    let mut command = child_command(binary);
    command.args(["operator", "import", "-from=backup.snap", "-keys-file=keys", "-config", CONFIG]);
    command.arg("-as-original");
    let imported = complete(command, folder).await?;

    let mut command = child_command(binary);
    command.args(["server", "-config", CONFIG]).current_dir(folder).env("HOME", folder);
    let server = ServerProcess::start(command, target, &folder.join("log")).await?;
    retry(&server, async || server.request("PUT", "/v1/sys/unseal", "", &unseal_body).await)
        .await?;
    retry(&server, async || server.request("GET", &last, &token, "").await).await?;
    let cells = |cost: Cost| format!("{:.1} s | {:.0} MiB", cost.seconds, cost.memory);
    let (imported, restored) = (cells(imported), cells(restored));
    print(&format!("| {count} | {} MiB | {imported} | {restored} |", size.len() >> 20))
}

/// Writes the secrets and creates the tokens. Returns one of the tokens.
async fn fill(source: &Cluster, count: usize) -> Result<String> {
    source.write("/v1/sys/policies/acl/reader", POLICY).await?;
    let (root, body) = (source.token.clone(), secret(VALUE));
    source.fill(count, move |n| request("PUT", &format!("/v1/kv/data/s{n}"), &root, &body)).await?;
    let (path, root) = ("/v1/auth/token/create", source.token.clone());
    source.fill(count - 1, move |_| request("POST", path, &root, TOKEN)).await?;
    let created = source.active()?.json("POST", path, &source.token, TOKEN).await?;
    text(&created, "/auth/client_token")
}

/// Returns the peer's command that saves or restores `backup.snap`.
fn snapshot_command(peer: &Path, source: &Cluster, verb: &str) -> Result<Command> {
    let HttpTarget { address, ca } = &source.active()?.target;
    let mut command = child_command(peer);
    command.args(["operator", "raft", "snapshot", verb, "-tls-server-name=localhost"]);
    command.arg(format!("-address=https://{address}")).arg("backup.snap");
    command.env("VAULT_TOKEN", &source.token).env("VAULT_CLIENT_TIMEOUT", "1h");
    command.envs(ca.iter().map(|file| ("VAULT_CACERT", file)));
    Ok(command)
}

/// Deletes a secret, and measures the restore until the peer serves this secret again. The command
/// ends earlier, because the server reloads its state afterwards.
async fn restore(peer: &Path, source: &Cluster, folder: &Path, path: &str) -> Result<Cost> {
    let node = source.active()?;
    node.request("DELETE", path, &source.token, "").await?;
    let (start, mut memory) = (Instant::now(), 0.0_f64);
    let work = async {
        complete(snapshot_command(peer, source, "restore")?, folder).await?;
        retry(node, async || node.request("GET", path, &source.token, "").await).await
    };
    tokio::pin!(work);
    loop {
        memory = memory.max(node.resident()?);
        if let Ok(done) = tokio::time::timeout(SAMPLE, &mut work).await {
            return done.map(|()| Cost { seconds: start.elapsed().as_secs_f64(), memory });
        }
    }
}

/// Writes the unseal key and the configuration of the destination. Returns its listener.
fn configure(folder: &Path, unseal_body: &str) -> Result<HttpTarget> {
    let body: Value = serde_json::from_str(unseal_body).map_err(Error::unexpected)?;
    let (address, cluster) = (free_address()?, free_address()?);
    let config = format!(
        "storage \"raft\" {{\n path = \"{}/data\"\n node_id = \"one\"\n}}\n\
         listener \"tcp\" {{\n address = \"{address}\"\n cluster_address = \"{cluster}\"\n \
         tls_disable = true\n}}\n\
         api_addr = \"http://{address}\"\ncluster_addr = \"https://{cluster}\"\n",
        folder.display()
    );
    for (name, content) in [("keys", text(&body, "/key")?), (CONFIG, config)] {
        fs::write(folder.join(name), content).map_err(Error::io("writing a file"))?;
    }
    Ok(HttpTarget { address, ca: None })
}

/// Runs a command in a folder until it has succeeded.
async fn complete(mut command: Command, folder: &Path) -> Result<Cost> {
    let log = folder.join("log");
    let file = fs::File::create(&log).map_err(Error::io("making a log file"))?;
    let copy = file.try_clone().map_err(Error::io("making a log file"))?;
    command.current_dir(folder).env("HOME", folder).stdout(file).stderr(copy);
    let (start, mut memory) = (Instant::now(), 0.0_f64);
    let mut child = command.spawn().map_err(Error::io("starting a command"))?;
    loop {
        match child.try_wait().map_err(Error::io("waiting for a command"))? {
            Some(status) if status.success() => {
                return Ok(Cost { seconds: start.elapsed().as_secs_f64(), memory });
            }
            Some(_) => return Err(Error::Unexpected(fs::read_to_string(log).unwrap_or_default())),
            None => memory = memory.max(resident(child.id()).unwrap_or_default()),
        }
        sleep(SAMPLE).await;
    }
}
