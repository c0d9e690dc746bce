//! The steps of a move after the link exists: the copy, the comparison and the switch.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use client::{ApiRequest, StatusCode};
use serde_json::json;
use terminal::{Failure, Outcome, out, show::text::printable};

use super::{
    super::{
        POLL_INTERVAL, poll, report,
        state::{Comparison, Kind, Mode, Peer, Readiness, Replication},
    },
    join::change,
    note,
    pair::Pair,
};
use crate::progress::Progress;

/// Time between two lines of progress without a terminal.
const REPORT_PERIOD: Duration = Duration::from_secs(5);
/// Maximum number of times that a copy or a comparison starts again without getting further.
const RESTARTS_MAX: u32 = 8;
/// Time for which a move waits for a late result of the readiness check.
const CHECK_TIME: Duration = Duration::from_secs(15);
const RESUME: &str = "Remove the cause, and run the command again.";

/// Waits until the new cluster has all data, and receives each commit.
pub(super) fn copy(pair: &Pair, id: &str) -> Outcome {
    watch(pair, id, |peer| Ok(streams(peer).then_some(())))?;
    note("Copy", "the new cluster has the data, and receives each commit");
    Ok(())
}

/// Lets the new cluster read all its entries, and compare them with those of the old one.
pub(super) fn compare(pair: &Pair, id: &str) -> Outcome {
    // `ask` starts a comparison on the old cluster, whose status then shows the progress.
    let ask = || change(&pair.old, "Error comparing", "primary/compare", json!({ "id": id }));
    ask()?;
    let Comparison { entries, differences, .. } = watch(pair, id, |peer| match peer.comparison {
        _ if !streams(peer) => Ok(None),
        Some(comparison) => Ok(comparison.finished.then_some(comparison)),
        // A failover or a lost connection has interrupted the comparison.
        None => ask().map(|_| None).map_err(|it| it.text().unwrap_or_default().to_owned()),
    })?;
    if differences > 0 {
        return Err(Failure::Remote(format!(
            "{differences} entries differed between the clusters, and the new cluster has written \
             them again. The old cluster still serves. Find out why the new storage has lost or \
             changed data, and then run the command again."
        )));
    }
    note("Compare", &format!("all {entries} entries are equal"));
    Ok(())
}

/// Warns of other secondaries that are disconnected, and of differences in an earlier comparison.
pub(super) fn print_warnings(pair: &Pair, id: &str) -> Outcome {
    let status = pair.old.status().map_err(Failure::Remote)?;
    let others = status.of(Kind::Dr).secondaries.iter().filter(|peer| peer.node_id != id);
    for other in others.filter(|peer| !peer.pending && !peer.is_connected()) {
        out::warning(&format!(
            "WARNING! The DR secondary {0:?} is disconnected. If it is left from an earlier move, \
             run \"strongroom operator replication remove -kind=dr {0}\".",
            printable(&other.node_id)
        ));
    }

    // An interrupted run has not shown this result.
    let earlier = status.of(Kind::Dr).secondary(id).and_then(|peer| peer.comparison);
    if let Some(Comparison { differences: count @ 1.., .. }) = earlier {
        out::warning(&format!(
            "WARNING! In the last comparison, {count} entries differed and were written again. The \
             new storage may lose data."
        ));
    }
    Ok(())
}

/// Runs the checks of the switch. Prints and returns the differences that do not stop it.
pub(super) fn check_switch(pair: &Pair, id: &str) -> Outcome<Vec<String>> {
    request_step(pair, id, "The switch would fail", "primary/check-move")?;

    let is_known = |status: &Replication| {
        status.of(Kind::Dr).readiness_of(Some(id)).is_none_or(Readiness::is_checked)
    };
    let status = poll(&pair.old.session, pair.patience.min(CHECK_TIME), is_known);
    let status = status.map_err(Failure::Remote)?;

    let state = status.of(Kind::Dr);
    let lines = report::differences(state, Some(id), report::Switch::Move);
    let mut warnings: Vec<String> = lines.into_iter().map(|line| line.text).collect();
    if state.mode == Mode::Primary && state.readiness_of(Some(id)).is_none() {
        warnings.push("Not checked: the old cluster cannot compare settings. Upgrade it.".into());
    }

    let result = if warnings.is_empty() {
        "the new cluster can serve, and the old one can relay to it"
    } else {
        "a switch is possible, but the new cluster may not serve as the old one does"
    };
    note("Check", result);
    for line in &warnings {
        out::warning(line);
    }

    // This warning is not returned. Scripts stop if the result has warnings, and a move to fewer
    // nodes must not stop them.
    if let Some(text) = state.secondary(id).and_then(|peer| peer.move_warning.as_deref()) {
        out::warning(&format!("WARNING! After the switch, {}.", printable(text)));
    }
    Ok(warnings)
}

/// Makes the old cluster hand its role over to the new one.
pub(super) fn switch(pair: &Pair, id: &str) -> Outcome {
    request_step(pair, id, "Error switching", "primary/move")
}

/// Sends a request to the old cluster. Its failure does not count if the cluster has switched.
fn request_step(pair: &Pair, id: &str, context: &str, path: &str) -> Outcome {
    let Err(failure) = change(&pair.old, context, path, json!({ "id": id })) else { return Ok(()) };
    // The response may have been lost, or the switch of an interrupted run may have ended.
    match pair.old.status() {
        Ok(status) if status.of(Kind::Dr).relays => Ok(()),
        _ => Err(Failure::Remote(format!("{}\n\n{RESUME}", failure.text().unwrap_or_default()))),
    }
}

/// Waits until the new cluster is the primary, and the old one follows it and relays requests.
pub(super) fn await_relay(pair: &Pair) -> Outcome {
    let is_done = |status: &Replication| status.of(Kind::Dr).follows() && serves(pair);
    let problem = match poll(&pair.old.session, pair.patience, is_done) {
        Ok(status) if is_done(&status) => {
            note("Switch", "the new cluster serves, also through the old address");
            return Ok(());
        }
        Ok(status) if serves(pair) => {
            note("Switch", "the new cluster serves, also through the old address");
            let link = report::obstacles(status.of(Kind::Dr));
            out::warning(&format!("WARNING! A switch back must wait for the link. {link}"));
            return Ok(());
        }
        Ok(status) => report::obstacles(status.of(Kind::Dr)),
        Err(error) => error,
    };

    Err(Failure::Remote(format!(
        "The old cluster has stopped writing, but does not relay requests to the new one yet. \
         {problem}\n\nThe clusters complete the switch as soon as both work. Then run the command \
         again."
    )))
}

/// Reports whether the new cluster is the primary, and answers a request to the old address.
fn serves(pair: &Pair) -> bool {
    let is_primary = pair.new.status().is_ok_and(|it| it.of(Kind::Dr).mode == Mode::Primary);
    // A denial of the token counts too, because that response also comes from the new cluster.
    let is_answer = |status| matches!(status, StatusCode::OK | StatusCode::FORBIDDEN);
    let request = ApiRequest::get("auth/token/lookup-self");
    is_primary && pair.old.session.send_once(&request).is_ok_and(|reply| is_answer(reply.status))
}

fn streams(peer: &Peer) -> bool {
    peer.is_connected() && peer.progress.is_streaming()
}

/// Polls the state of the link until `step` returns a result, and shows the progress.
///
/// `step` runs only while the link has no problem, and returns `None` to keep waiting. Fails if a
/// problem lasts for the time of `-wait` without progress, or if the transfer restarts too often.
fn watch<T>(
    pair: &Pair,
    id: &str,
    step: impl Fn(&Peer) -> Result<Option<T>, String>,
) -> Outcome<T> {
    let progress = Progress::spinner("reading the status");
    let mut last_progress = Instant::now();
    let mut last_report = Instant::now();
    let mut attempts = CopyAttempts::default();

    loop {
        let outcome = read_link(pair, id).and_then(|Link { peer, problems }| {
            if attempts.record(&peer) {
                last_progress = Instant::now();
            }

            let line = match problems.lines().next() {
                // The status keeps the problem of an earlier attempt until the copy has ended. So a
                // running copy shows its progress instead.
                Some(problem) if peer.progress.copy.is_none() => problem.to_owned(),
                _ => report::peer_link(&peer),
            };
            progress.say(&line);
            if last_report.elapsed() > REPORT_PERIOD {
                progress.report(&line);
                last_report = Instant::now();
            }

            if problems.is_empty() { step(&peer) } else { Err(problems) }
        });

        match outcome {
            Ok(Some(result)) => return Ok(result),
            _ if attempts.restarts > RESTARTS_MAX => {
                return Err(stop_failure(
                    "The transfer keeps starting again. The logs of both clusters name the cause.",
                ));
            }
            Ok(None) => last_progress = Instant::now(),
            Err(problem) if last_progress.elapsed() > pair.patience => {
                return Err(stop_failure(&problem));
            }
            Err(_) => {}
        }
        sleep(POLL_INTERVAL);
    }
}

/// Returns the failure for a problem that ends the move before its switch.
fn stop_failure(problem: &str) -> Failure {
    Failure::Remote(format!("{problem}\n\nNothing has switched. {RESUME}"))
}

/// Tracks the attempts of a copy or a comparison, to detect one that keeps starting again.
#[derive(Default)]
struct CopyAttempts {
    /// Number of transferred entries in the previous status. A lower number shows a new attempt.
    last: u64,
    /// Highest number of transferred entries in any attempt.
    most: u64,
    /// Number of attempts that have ended since the last one that got further than all before it.
    restarts: u32,
}

impl CopyAttempts {
    /// Records the number of transferred entries, and reports whether it is higher than ever
    /// before.
    fn record(&mut self, peer: &Peer) -> bool {
        let entries = peer.progress.copy.as_ref().map_or(0, |copy| copy.entries);
        let advances = entries > self.most;
        self.restarts = if advances { 0 } else { self.restarts + u32::from(entries < self.last) };
        self.last = entries;
        self.most = self.most.max(entries);
        advances
    }
}

/// The link to the new cluster, as the old cluster reports it.
struct Link {
    peer: Peer,
    /// One line for each problem.
    problems: String,
}

/// Reads the state of the link to the secondary `id` from the old cluster.
fn read_link(pair: &Pair, id: &str) -> Result<Link, String> {
    let status = pair.old.status()?;
    let state = status.of(Kind::Dr);
    let peer = state.secondary(id).filter(|peer| !peer.pending);
    let peer = peer.ok_or(format!("The old cluster has no secondary {id:?}."))?;

    let problems = state.problems.iter().filter(|it| it.secondary_id.as_deref() == Some(id));
    let lines: Vec<String> = problems.map(|it| report::problem("Problem", it).text).collect();
    Ok(Link { peer: peer.clone(), problems: lines.join("\n") })
}
