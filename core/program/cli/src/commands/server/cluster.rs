//! `server -dev-nodes`: starts a development cluster, and prints how to try a takeover.

use std::{env, ffi::OsString, path::Path};

use server::{DevCluster, DevClusterEvent, DevClusterOptions, DevNode, DevNodeState};
use terminal::{Args, Failure, Outcome, out, stdout};

use super::{dev_options, export_hint, log_flags, store_token, ui_paragraph};

/// Runs a development cluster of `nodes` nodes until a signal stops it.
pub(super) fn run(args: &Args, nodes: i64) -> Outcome {
    if let Some(flag) = ["config", "dev-plugin-dir"].into_iter().find(|it| args.flags.has(it)) {
        return Err(Failure::Local(format!(
            "-dev-nodes cannot be used with -{flag}, because it generates the configuration of \
             each node; remove one of the two flags"
        )));
    }
    if log_flags(args)?.log_file != config::LogFileSettings::default() {
        return Err(Failure::local(
            "-dev-nodes cannot be used with -log-file or -log-rotate-*, because each node has a log \
             file in its own folder; remove these flags",
        ));
    }

    let program = env::current_exe().map_err(|error| {
        Failure::Local(format!("-dev-nodes: cannot find the file of this program: {error}"))
    })?;
    let given = |flag| Some(OsString::from(format!("-{flag}={}", args.flags.text(flag)?)));
    let log: Vec<_> = ["log-level", "log-format"].into_iter().filter_map(given).collect();
    // Each node is a process of this program, which gets these arguments.
    let arguments = Box::new(move |node: &DevNode| {
        let start = ["server".into(), "-dev-node-dir".into(), node.folder.clone().into()];
        start.into_iter().chain(log.iter().cloned()).collect()
    });

    let options = DevClusterOptions { nodes, dev: dev_options(args), program, arguments };
    let report = |event: DevClusterEvent<'_>| match event {
        DevClusterEvent::Starting => out::line(&format!("Starting {nodes} nodes...")),
        DevClusterEvent::Ready(cluster) => announce(args, cluster, &options.program),
        DevClusterEvent::Changed(node, state) => out::line(&state_line(node, state)),
    };
    Ok(server::run_dev_cluster(&options, &report)?)
}

/// Stores the root token of a cluster that is ready, and prints how to use the cluster.
fn announce(args: &Args, cluster: &DevCluster, program: &Path) {
    if let Some(node) = cluster.nodes.first()
        && !args.flags.is("dev-no-store-token")
    {
        store_token(&node.url, cluster.root_token.expose());
    }

    out::line(&welcome(cluster, program).unwrap_or_default());
    drop(stdout::finish());
}

fn state_line(node: &DevNode, state: DevNodeState) -> String {
    let state = match state {
        DevNodeState::Active => "is active",
        DevNodeState::Standby => "is a standby",
        DevNodeState::Sealed => "is sealed",
        DevNodeState::Down => "is down",
    };
    format!("{} {} {state}", jiff::Timestamp::now().strftime("%H:%M:%S%.3fZ"), node.name)
}

/// Returns the instructions for a cluster. Every ready cluster has an active node and a standby.
fn welcome(cluster: &DevCluster, program: &Path) -> Option<String> {
    let active = cluster.nodes.iter().find(|node| node.name == cluster.active)?;
    let standby = cluster.nodes.iter().find(|node| node.name != cluster.active)?;
    let row = |node: &DevNode| {
        let role = if node.name == active.name { "active " } else { "standby" };
        format!("    {}  {}  {role}  log: {}\n", node.name, node.url, node.log_file().display())
    };

    Some(format!(
        "\n\
         Strongroom in dev mode: {count} Raft nodes that are initialized and unseal themselves.\n\
         Ctrl-C ends all nodes and removes their data.\n\
         \n\
         {rows}\
         \n\
         In another terminal (a standby forwards requests to the active node):\n\
         \n{exports}\n\
         \n\
         Stop the active node, and watch the takeover here or in the list of nodes:\n\
         \n    $ kill $(cat {pid_file})\
         \n    $ strongroom operator raft list-peers\n\
         \n\
         Start the node again:\n\
         \n    $ {program} server -dev-node-dir={folder}\n\
         \n\
         {ui}\
         Recovery Key: {recovery_key}\n\
         Root Token: {root_token}\n\
         \n\
         Never use a development server for real secrets.\n",
        count = cluster.nodes.len(),
        rows = cluster.nodes.iter().map(row).collect::<String>(),
        exports = export_hint(&standby.url, cluster.ca_file.as_deref()),
        ui = ui_paragraph(&standby.url),
        pid_file = shell_word(&active.pid_file()),
        program = shell_word(program),
        folder = shell_word(&active.folder),
        recovery_key = cluster.recovery_key.expose(),
        root_token = cluster.root_token.expose(),
    ))
}

/// Returns a path as one word of a shell command, in quotes if it needs them.
fn shell_word(path: &Path) -> String {
    terminal::show::text::shell_word(&path.to_string_lossy())
}
