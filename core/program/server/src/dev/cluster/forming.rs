//! Forms a development cluster: initializes the first node, and waits until the others vote.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use client::{Client, InitRequest, Token};
use plugin_api::Secret;
use serde_json::{Value, json};

use super::{DevCluster, DevNode, DevNodeState, processes::Processes, watch};
use crate::{
    dev,
    error::{Error, Result},
    options::DevOptions,
};

/// Time limit of each step of the start.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// Time between two checks whether a step is complete.
const PERIOD: Duration = Duration::from_millis(100);
/// Path of the entry that the supervisor writes and deletes at the end of the start.
const PROBE_PATH: &str = "cubbyhole/dev-cluster";

/// Starts the nodes, and returns when the cluster survives the loss of any one of them.
pub(super) async fn form(
    nodes: Vec<DevNode>,
    ca_file: Option<PathBuf>,
    options: &DevOptions,
    processes: &mut Processes<'_>,
) -> Result<DevCluster> {
    let (first, others) = nodes.split_first().ok_or_else(|| Error::new("there is no node"))?;
    let client = first.client(ca_file.as_deref(), STEP_TIMEOUT)?;
    processes.start(first)?;
    let responds = async || client.seal_status().await.ok();
    wait(processes, &format!("{} does not respond", first.name), responds).await?;

    let request =
        InitRequest { recovery_shares: Some(1), recovery_threshold: Some(1), ..<_>::default() };
    let keys = client.init(&request).await.map_err(failed)?;
    let is_active = async || (watch::state(&client).await == DevNodeState::Active).then_some(());
    wait(processes, &format!("{} is not active", first.name), is_active).await?;
    let root_token = prepare(&client, keys.root_token, options).await.map_err(failed)?;

    // The other nodes start now, so that their first attempt to join succeeds.
    others.iter().try_for_each(|node| processes.start(node))?;
    for node in others {
        let client = node.client(ca_file.as_deref(), STEP_TIMEOUT)?;
        let has_joined = async || is_member(&client).await.then_some(());
        wait(processes, &format!("{} has not joined", node.name), has_joined).await?;
    }

    let root = client.with_token(Token::parse(root_token.expose()));
    let all_vote = async || leader_if_all_vote(&root, nodes.len()).await;
    let active = wait(processes, "not all nodes vote", all_vote).await?;

    // The leader lists a voter before the other nodes know of that change. A committed write that
    // follows the change shows that a majority has it.
    let commits = async || {
        root.write(PROBE_PATH, &json!({ "ready": true })).await.ok()?;
        root.delete(PROBE_PATH).await.ok()
    };
    wait(processes, "the cluster accepts no writes", commits).await?;

    let recovery_key = keys.recovery_keys_base64.into_iter().next().unwrap_or_default();
    Ok(DevCluster { nodes, active, ca_file, recovery_key: Secret::new(recovery_key), root_token })
}

/// Reports whether a node has joined the cluster, and is unsealed.
async fn is_member(client: &Client) -> bool {
    matches!(watch::state(client).await, DevNodeState::Standby | DevNodeState::Active)
}

/// Creates the requested root token and mounts `secret/`. Returns the root token.
async fn prepare(
    client: &Client,
    mut token: String,
    options: &DevOptions,
) -> client::Result<Secret<String>> {
    if let Some(id) = &options.root_token {
        let initial = client.with_token(Token::parse(&token));
        initial.write("auth/token/create", &dev::root_token_request(id)).await?;
        initial.write("auth/token/revoke-self", &json!({})).await?;
        token.clone_from(id);
    }
    if let Some(mount) = dev::mount_request(options.kv) {
        client.with_token(Token::parse(&token)).write("sys/mounts/secret", &mount).await?;
    }
    Ok(Secret::new(token))
}

/// Returns the name of the leader if the cluster has `count` voters.
async fn leader_if_all_vote(root: &Client, count: usize) -> Option<String> {
    let reply = root.read("sys/storage/raft/configuration").await.ok()??;
    let servers = reply.data()?.pointer("/config/servers")?.as_array()?;
    let is = |server: &Value, field: &str| server.get(field) == Some(&Value::Bool(true));
    let voters = servers.iter().filter(|server| is(server, "voter")).count();
    let leader = servers.iter().find(|server| is(server, "leader"))?.get("node_id")?.as_str()?;
    (voters == count).then(|| leader.to_owned())
}

/// Repeats `attempt` until it returns a value. Fails if a node ends, or with `problem` after the
/// time limit.
async fn wait<T>(
    processes: &mut Processes<'_>,
    problem: &str,
    attempt: impl AsyncFn() -> Option<T>,
) -> Result<T> {
    let start = Instant::now();
    while start.elapsed() < STEP_TIMEOUT {
        let outcome = attempt().await;
        processes.check()?;
        if let Some(value) = outcome {
            return Ok(value);
        }
        tokio::time::sleep(PERIOD).await;
    }
    Err(Error::new(format!(
        "cannot start the development cluster: {problem} after {STEP_TIMEOUT:?}; check the load of \
         this machine, and the free space in its temporary folder"
    )))
}

fn failed(error: client::Error) -> Error {
    let reason = match error.errors() {
        [] => error.to_string(),
        errors => errors.join(", "),
    };
    Error::new(format!("cannot prepare the development cluster: {reason}"))
}
