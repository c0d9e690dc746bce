//! `debug`: records the state of a server for some time, in an archive with Vault's layout.
//!
//! A *target* is one kind of data to record, such as the metrics or the log.

mod bundle;
mod capture;

use std::{path::PathBuf, time::Duration};

use client::ApiRequest;
use config::LogFormat;
use jiff::Timestamp;
use serde_json::json;
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, durations, out};

use self::{
    bundle::Bundle,
    capture::{Plan, TARGETS},
};
use super::monitor;
use crate::session::Session;

/// Maximum duration and interval of a recording, in seconds.
const SECONDS_MAX: u64 = 12 * 3600;
/// Targets of Vault for which this server has no endpoint.
const UNSUPPORTED: [&str; 2] = ["pprof", "replication-status"];

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "debug",
    summary: "Record the state of a server for troubleshooting",
    usage: "[options]",
    about: "Records a server's configuration, host information, metrics, status, in-flight \
            requests and log, and writes them into an archive. Ctrl-C ends the recording early and \
            keeps the data. A target that fails is listed in the archive's index.json.\n\n\
            The archive contains addresses and request paths. Review it before you share it.",
    examples: &[
        ("Record everything for two minutes:", "strongroom debug"),
        ("Record only the metrics:", "strongroom debug -target=metrics -duration=10m"),
    ],
    flags: &[&[
        Flag::text("duration", "Duration of the recording. The default is 2m."),
        Flag::text(
            "interval",
            "Time between samples of host, requests and server-status. The default is 30s.",
        ),
        Flag::text("metrics-interval", "Time between samples of the metrics. The default is 10s."),
        Flag::list(
            "target",
            "What to record: config, host, log, metrics, requests or server-status. May be repeated. \
             The default is all.",
        ),
        Flag::text("output", "Path of the archive, which must not exist."),
        Flag::boolean("compress", "With -compress=false, the output is a directory."),
        monitor::LOG_FORMAT,
    ]],
    globals: Globals::Http,
    arguments: Arguments::Exactly(0),
    run,
}];

fn run(args: &Args) -> Outcome {
    let plan = plan(args)?;
    let start = Timestamp::now();

    let session = Session::open(args)?.without_wrapping();
    session.refuse_printing("debug")?;
    let status =
        session.request("Error reaching the server", &ApiRequest::get("sys/seal-status"))?;

    let compress = args.flags.boolean("compress").unwrap_or(true);
    let output = match args.flags.non_empty("output") {
        Some(output) => output.to_owned(),
        None => format!("strongroom-debug-{}", start.strftime("%Y-%m-%dT%H-%M-%SZ")),
    };
    let bundle = Bundle::create(PathBuf::from(output), compress)?;

    let address = &session.client().settings().address;
    let seconds = plan.duration.as_secs();
    out::line(&format!("Recording {} of {address} for {seconds}s...", plan.targets.join(", ")));
    let recorded = session.block_on(capture::run(session.client(), &plan, &bundle))?;

    let index = json!({
        "version": 1,
        "vault_address": address,
        "client_version": env!("CARGO_PKG_VERSION"),
        "server_version": status.member("version"),
        "timestamp": start,
        "duration_seconds": recorded.duration.as_secs(),
        "interval_seconds": plan.interval.as_secs(),
        "metrics_interval_seconds": plan.metrics_interval.as_secs(),
        "compress": compress,
        "targets": plan.targets,
        "output": { "files": bundle.files()? },
        "errors": recorded.errors,
    });

    if !recorded.errors.is_empty() {
        out::warning("WARNING! Some targets have failed; index.json lists the errors.");
    }
    out::line(&format!("Success! Bundle written to: {}", bundle.finish(&index)?.display()));
    Ok(())
}

/// Returns the targets that `-target` selects, or all of them.
fn targets(args: &Args) -> Outcome<Vec<&'static str>> {
    let given = args.flags.list("target");
    for target in given.iter().filter(|target| !TARGETS.contains(target)) {
        if !UNSUPPORTED.contains(target) {
            return Err(Failure::Local(format!(
                "-target: {target:?} is none of {}",
                TARGETS.join(", ")
            )));
        }
        out::warning(&format!("WARNING! This command skips the target {target}."));
    }

    let targets = TARGETS.into_iter().filter(|target| given.is_empty() || given.contains(target));
    let targets: Vec<_> = targets.collect();
    if targets.is_empty() {
        return Err(Failure::Local(format!("-target: name one of {}", TARGETS.join(", "))));
    }
    Ok(targets)
}

fn plan(args: &Args) -> Outcome<Plan> {
    let targets = targets(args)?;

    let format = args.flags.non_empty("log-format").map(LogFormat::parse).transpose();
    format.map_err(|problem| Failure::Local(format!("-log-format: {problem}")))?;

    let duration = duration(args, "duration", "2m")?;
    Ok(Plan {
        targets,
        duration,
        interval: self::duration(args, "interval", "30s")?.min(duration),
        metrics_interval: self::duration(args, "metrics-interval", "10s")?.min(duration),
        log: monitor::log_request(args, "trace"),
    })
}

fn duration(args: &Args, flag: &str, default: &str) -> Outcome<Duration> {
    let seconds = durations::parse(args.flags.text(flag).unwrap_or(default));
    let seconds = seconds.filter(|seconds| (1..=SECONDS_MAX).contains(seconds));
    let wrong = || Failure::Local(format!("-{flag}: must be a duration from 1s to 12h"));
    seconds.map(Duration::from_secs).ok_or_else(wrong)
}
