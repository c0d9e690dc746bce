//! `operator diagnose`: checks a configuration without starting a server.

use std::{path::PathBuf, time::Duration};

use client::{Client, ClientSettings};
use offline::checks::{self, Check, CheckResult, DiagnoseOptions, Severity};
use serde_json::{Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, durations, globals,
    node_file::NodeFile,
    out,
    show::{self, Document},
};

use crate::progress::Progress;

/// Maximum time limit of a check, in seconds.
const TIMEOUT_SECONDS_MAX: u64 = 3600;
/// Time limit of the request that finds out whether the local node runs.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// Width at which the lines of the report are wrapped.
const COLUMNS: usize = 80;

const FLAGS: &[Flag] = &[
    Flag::list(
        "config",
        "A configuration file, or a directory of them, as for \"server\". May be repeated. The \
         default is the node that \"operator setup\" has created on this machine.",
    ),
    Flag::list(
        "skip",
        "A check to skip: system, storage, disk, lock, cluster, autounseal, listener, tls or \
         confinement. May be repeated.",
    ),
    Flag::text(
        "ca-cert",
        "The CA file that clients use. The listener certificates must chain to it.",
    ),
    Flag::text("timeout", "The timeout for each check. The default is 30s."),
    Flag::boolean("debug", "Also print the duration of each check."),
];

pub(crate) const COMMAND: Command = Command {
    name: "operator diagnose",
    summary: "Check a configuration without starting the server",
    usage: "[options]",
    about: "Checks the storage backend, its disk, the HA lock, the seals, the addresses and the \
            certificates of a configuration, and starts each external plugin once. It changes no \
            data, so the server may be running. Run it as the server's user, with the server's \
            environment variables.\n\n\
            The exit code is 0 if all is well, 1 after a failure, 2 after a warning, 3 for a usage \
            error, and 4 if the configuration cannot be loaded.",
    examples: &[
        ("Check a configuration:", "strongroom operator diagnose -config=server.hcl"),
        (
            "Check the configuration of a running server:",
            "strongroom operator diagnose -config=server.hcl -skip=listener",
        ),
    ],
    flags: &[FLAGS, globals::FORMAT],
    globals: Globals::None,
    arguments: Arguments::Exactly(0),
    run,
};

/// Prints the error in a command line, and returns Vault's exit code for it. The usual code 1 means
/// a failed check here.
pub(crate) fn wrong_usage(failure: Failure) -> Failure {
    if let Some(text) = failure.text() {
        out::error(text);
    }
    Failure::Exit(3)
}

fn run(args: &Args) -> Outcome {
    let options = options(args).map_err(wrong_usage)?;
    let progress = Progress::spinner(Check::Configuration.name());
    let results = checks::diagnose(&options, &|check| progress.say(check.name()));
    drop(progress);

    let worst = results.iter().map(|it| it.finding.severity).max().unwrap_or(Severity::Note);
    let debug = args.flags.is("debug");
    let mut lines: Vec<_> = results.iter().map(|result| paragraph(result, debug)).collect();
    lines.push(summary(&results));

    let children: Vec<_> = results.iter().map(|result| as_json(result, debug)).collect();
    let report = json!({ "name": "Strongroom Diagnose", "status": json_status(worst), "children": children });
    show::output(args, &lines.join("\n"), &Document::Leaf(report));

    let is_unloaded =
        |it: &CheckResult| it.check == Check::Configuration && it.finding.is_failure();
    match worst {
        Severity::Skipped | Severity::Note => Ok(()),
        Severity::Warning => Err(Failure::Exit(2)),
        _ if results.iter().any(is_unloaded) => Err(Failure::Exit(4)),
        _ => Err(Failure::Exit(1)),
    }
}

/// Reads the flags. Without a configuration, checks the node that `operator setup` has created on
/// this machine.
fn options(args: &Args) -> Outcome<DiagnoseOptions> {
    let mut config: Vec<_> = args.flags.list("config").into_iter().map(PathBuf::from).collect();
    let mut skip: Vec<_> =
        args.flags.list("skip").into_iter().map(parse_skipped_check).collect::<Outcome<_>>()?;

    if config.is_empty() && client::settings::variable("CONFIG_PATH").is_none() {
        let missing = || Failure::local("Must specify a configuration file using -config.");
        let node = NodeFile::read()?.ok_or_else(missing)?;
        // For root, this may replace the process with one that runs as the server's user.
        super::unit_user::switch(&node, args.flags.text("ca-cert"));
        // A running server occupies its ports, so the check of the listeners would fail.
        if responds(&node) {
            skip.push(Check::Listener);
        }
        config.push(node.config);
    }

    let timeout = match args.flags.text("timeout") {
        None => checks::TIMEOUT,
        Some(text) => durations::parse(text)
            .filter(|seconds| (1..=TIMEOUT_SECONDS_MAX).contains(seconds))
            .map(Duration::from_secs)
            .ok_or_else(|| Failure::local("-timeout: must be a duration from 1s to 1h"))?,
    };

    let ca_file = args.flags.text("ca-cert").map(PathBuf::from);
    Ok(DiagnoseOptions { providers: args.providers.clone(), config, skip, ca_file, timeout })
}

/// Reports whether the server of a node answers with a valid certificate.
fn responds(node: &NodeFile) -> bool {
    let mut settings =
        ClientSettings { max_retries: 0, timeout: NODE_TIMEOUT, ..ClientSettings::default() };
    node.apply(&mut settings);

    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
        return false;
    };
    Client::from_settings(settings)
        .is_ok_and(|client| runtime.block_on(client.seal_status()).is_ok())
}

/// Returns the check for its short word or, as in Vault, for its name in the report.
fn parse_skipped_check(text: &str) -> Outcome<Check> {
    let is_meant = |check: &Check| {
        text.eq_ignore_ascii_case(check.code()) || text.eq_ignore_ascii_case(check.name())
    };
    Check::SKIPPABLE.into_iter().find(is_meant).ok_or_else(|| {
        let words = Check::SKIPPABLE.map(Check::code).join(", ");
        Failure::Local(format!("-skip: {text:?} is none of {words}"))
    })
}

/// Returns Vault's word for a status in the text.
fn text_status(status: Severity) -> &'static str {
    match status {
        Severity::Skipped => "skipped",
        Severity::Note => "success",
        Severity::Warning => "warning",
        Severity::Problem | Severity::Outage => "failure",
    }
}

/// Returns Vault's word for a status in JSON.
fn json_status(status: Severity) -> &'static str {
    match status {
        Severity::Skipped => "skipped",
        Severity::Note => "ok",
        Severity::Warning => "warn",
        Severity::Problem | Severity::Outage => "fail",
    }
}

/// Returns a result as wrapped text. Further lines are indented to the name of the check.
fn paragraph(result: &CheckResult, debug: bool) -> String {
    let CheckResult { check, finding, duration } = result;
    let mut text = format!("[ {} ]", text_status(finding.severity));
    let indent = text.len();
    let duration = if debug { format!(" ({duration:.1?})") } else { String::new() };

    let mut column = indent;
    for word in format!("{}{duration}: {}", check.name(), finding.message()).split(' ') {
        let width = 1 + word.chars().count();
        if column + width > COLUMNS && column > indent {
            text.push_str(&format!("\n{:indent$}", ""));
            column = indent;
        }
        text.push_str(&format!(" {word}"));
        column += width;
    }
    text
}

fn summary(results: &[CheckResult]) -> String {
    let count = |status| results.iter().filter(|it| it.finding.severity == status).count();
    let failures = count(Severity::Problem);
    let warnings = count(Severity::Warning);
    format!("\nFailures: {failures}, warnings: {warnings}")
}

fn as_json(result: &CheckResult, debug: bool) -> Value {
    let CheckResult { check, finding, duration } = result;
    let mut value = json!({
        "name": check.name(),
        "status": json_status(finding.severity),
        "message": finding.message(),
        "code": finding.code,
        "cause": finding.cause,
        "remedy": finding.remedy,
    });
    if debug && let Some(members) = value.as_object_mut() {
        members.insert("duration_seconds".to_owned(), duration.as_secs_f64().into());
    }
    value
}
