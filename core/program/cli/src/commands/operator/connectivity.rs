//! `operator connectivity`: tests all nodes of a cluster, and says whether all is well.

mod report;

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use client::ApiRequest;
use serde_json::{Value, json};
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, show};

use self::report::Report;
use crate::{progress::Progress, session::Session};

/// Default of `-wait`. Autopilot promotes a new member after about 12 seconds.
const WAIT: Duration = Duration::from_secs(30);
/// Pause between two tests while the command waits.
const PAUSE: Duration = Duration::from_millis(500);
const CONTEXT: &str = "Error testing the connections of the cluster";

pub(super) const COMMAND: Command = Command {
    name: "operator connectivity",
    summary: "Test connectivity between the cluster's nodes",
    usage: "[options]",
    about: "Prints each node's role, round-trip time, clock skew and replication lag. Then it \
            prints each problem with a suggested fix, and which failures the cluster can tolerate. \
            The list includes nodes that are down, and nodes that retry_join names but that have \
            never joined.\n\n\
            You can send the command to any node. If no node is active, that node reports what it \
            can reach.\n\n\
            The last line is \"Connected\" and the exit code is 0 if all is well. Otherwise the \
            exit code is 2. A sealed node is a problem, unless it is a witness. A warning, such as \
            low disk space, does not change the exit code.",
    examples: &[
        ("Test the cluster:", "strongroom operator connectivity"),
        ("Test it once, for monitoring:", "strongroom operator connectivity -wait=0 -format=json"),
    ],
    flags: &[&[
        Flag::duration(
            "wait",
            "How long to wait for transient problems to clear, such as a new member that is not a \
             voter yet. The default is 30s.",
        ),
        Flag::text(
            "forget",
            "The name or address of a decommissioned node, in a cluster on a shared storage \
             backend. The cluster no longer expects this node.",
        ),
    ]],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run,
};

fn run(args: &Args) -> Outcome {
    let wait = super::replication::wait_time(args, WAIT)?;
    let session = Session::open(args)?.without_wrapping();

    if let Some(address) = args.flags.text("forget") {
        let request = ApiRequest::put("sys/ha-status/forget", json!({ "address": address }));
        session.request("Error forgetting the node", &request)?;
    }

    let start = Instant::now();
    let progress = Progress::spinner("Testing the nodes");
    let mut is_first = true;
    let report = loop {
        // Only the first request makes the nodes repeat their probes, because probes contact other
        // systems.
        let report = request_report(args, &session, is_first)?;
        is_first = false;
        if !report.is_pending() || start.elapsed() >= wait {
            break report;
        }
        progress.say("Waiting for nodes that are not ready yet");
        sleep(PAUSE);
    };
    drop(progress);

    show::output(args, &report.text(), &report.document());
    if report.is_connected() { Ok(()) } else { Err(Failure::Exit(2)) }
}

/// Requests one report. With `is_fresh`, the nodes run their probes again.
///
/// A node that reaches no active node sends its report with an error status, so the data is read
/// before the status is checked.
fn request_report(args: &Args, session: &Session, is_fresh: bool) -> Outcome<Report> {
    let request = ApiRequest::get("sys/ha-status/connectivity")
        .query("fresh", if is_fresh { "true" } else { "false" });
    let is_printed = args.prints_requests();
    let reply = if is_printed { session.send(&request)? } else { session.send_once(&request) };

    let failed = |error: client::Error| Failure::request(CONTEXT, &error);
    let reply = reply.map_err(failed)?;
    if let Some(data) = reply.member("data").and_then(Value::as_object) {
        return Ok(Report::new(data));
    }
    reply.check().map_err(failed)?;
    Err(Failure::remote(format!("{CONTEXT}: the response has no report; check the address")))
}
