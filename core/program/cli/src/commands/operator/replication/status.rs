//! `operator replication status`: prints the roles of a cluster and the state of its links.

use std::{cell::OnceCell, time::Duration};

use client::ApiRequest;
use serde_json::{Map, Value};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome,
    show::{self, Document},
};

use super::{
    DR_TOKEN, chosen_kind, poll, report, session,
    state::{self, Kind, Replication, State},
    wait_time,
};

/// Exit code if a link is down, copies or has a problem.
const UNHEALTHY: u8 = 2;
/// Exit code if the cluster has no role.
const DISABLED: u8 = 3;

pub(super) const COMMAND: Command = Command {
    name: "operator replication status",
    summary: "Print the replication status and lag",
    usage: "[options]",
    about: "Prints the state of each replication link, its lag in commits and seconds, and the \
            progress of a full sync. A token is only required to see the causes of problems.\n\n\
            The exit code is 0 if all links are streaming, 2 if one is down, is syncing or has a \
            problem, 3 if replication is disabled, and 1 if the cluster returns no status.",
    examples: &[
        ("Print the status:", "strongroom operator replication status"),
        (
            "On a primary, wait until the secondaries have caught up:",
            "strongroom operator replication status -wait=1m",
        ),
    ],
    flags: &[&[
        Flag::text("kind", "Show only one kind: dr or performance."),
        Flag::text(
            "wait",
            "Wait this long for all links to be streaming. On a primary, also wait until the \
             secondaries have all commits from before the command.",
        ),
        DR_TOKEN,
    ]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: status,
};

fn status(args: &Args) -> Outcome {
    let chosen = chosen_kind(args)?;
    let time = wait_time(args, Duration::ZERO)?;
    let session = session(args)?;

    // With `-wait`, the secondaries must reach the last commits of the first status. The command
    // does not wait for a lag of 0, which may never occur under load.
    let target_commits = OnceCell::new();
    let is_done = |status: &Replication| {
        let target_commits =
            target_commits.get_or_init(|| Kind::ALL.map(|kind| (kind, status.of(kind).last_wal)));
        let has_delivered = |kind: Kind, state: &State| {
            time.is_zero()
                || target_commits.iter().all(|(of, last)| *of != kind || state.has_delivered(*last))
        };
        let states = shown(status, chosen);
        states.into_iter().all(|(kind, state)| state.is_healthy() && has_delivered(kind, state))
    };

    let status = match Replication::parse(session.send(&ApiRequest::get(state::PATH))?) {
        Ok(status) if is_done(&status) => Ok(status),
        first if time.is_zero() => first,
        _ => poll(&session, time, is_done),
    };

    let status = status.map_err(Failure::Local)?;
    print(args, &status, chosen);
    match shown(&status, chosen).as_slice() {
        [] => Err(Failure::Exit(DISABLED)),
        _ if is_done(&status) => Ok(()),
        _ => Err(Failure::Exit(UNHEALTHY)),
    }
}

/// Returns the enabled kinds that `-kind` does not exclude.
fn shown(status: &Replication, chosen: Option<Kind>) -> Vec<(Kind, &State)> {
    status.enabled().filter(|(kind, _)| chosen.is_none_or(|chosen| chosen == *kind)).collect()
}

fn print(args: &Args, status: &Replication, chosen: Option<Kind>) {
    let texts = shown(status, chosen).into_iter().map(|(kind, state)| report::text(kind, state));
    let mut text = texts.collect::<Vec<_>>().join("\n\n");
    if text.is_empty()
        && status.enabled().next().is_some()
        && let Some(kind) = chosen
    {
        text = format!("This cluster has no role in {} replication.", kind.word());
    } else if text.is_empty() {
        let kind = chosen.map(|kind| format!(" -kind={}", kind.name())).unwrap_or_default();
        text = format!(
            "Replication is disabled. To make this cluster a primary and add a secondary, run:\n\n    \
             strongroom operator replication add{kind} ID"
        );
    }

    let member = |kind: Kind| (kind.name().to_owned(), status.of(kind).json.clone());
    let json = match chosen {
        Some(kind) => status.of(kind).json.clone(),
        None => Value::Object(Kind::ALL.into_iter().map(member).collect::<Map<_, _>>()),
    };
    show::output(args, &text, &Document::Leaf(json));
}
