//! `run`: starts a program with secrets in its environment.
//!
//! `access` provides the token, and `variables` turns the secrets into an environment. The program
//! then replaces this process, so it gets all signals, and its exit code needs no forwarding. With
//! `-watch`, this process stays: `watch` polls the secrets, and `program` supervises the program.

mod access;
pub(crate) mod launcher;
mod names;
mod program;
mod variables;
mod watch;

use std::{
    os::unix::process::CommandExt,
    process,
    sync::{Arc, atomic::AtomicBool},
    thread,
    time::{Duration, Instant},
};

use signal_hook::consts::{SIGINT, SIGTERM};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, durations, out, warnings,
};

use self::{access::Access, variables::Changes};
use crate::session::cause::Cause;

const INTERVAL_DEFAULT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
const DURATION_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
/// Time between two attempts of `-wait`.
const WAIT_PAUSE: Duration = Duration::from_secs(1);

const FLAGS: &[Flag] = &[
    Flag::text(
        "path",
        "The path of a KV secret. May be repeated; if keys conflict, the last secret wins.",
    ),
    Flag::text("mount", "The mount path. Each -path is then relative to the mount."),
    Flag::text("prefix", "A prefix for each environment variable name."),
    Flag::boolean(
        "upcase",
        "Convert keys to uppercase, and replace anything but ASCII letters and digits with _.",
    ),
    Flag::boolean(
        "pass-token",
        "Also pass your token, server address and namespace to the command.",
    ),
    Flag::text("method", "Log in with this auth method type, as \"login\" does. Stores no token."),
    Flag::text(
        "login",
        "An argument for -method, such as secret_id=@FILE or mount=PATH. May be repeated. \
         \"strongroom auth help TYPE\" lists the arguments.",
    ),
    Flag::duration(
        "wait",
        "How long to wait for a server that is unreachable or sealed. The default is 0.",
    ),
    Flag::boolean("watch", "Restart the command when a secret changes, and keep the login alive."),
    Flag::duration("interval", "With -watch, the time between two reads. The default is 30s."),
    Flag::duration(
        "stop-timeout",
        "With -watch, the time between SIGTERM and SIGKILL at a restart. The default is 30s.",
    ),
];

pub(super) const RUN: Command = Command {
    name: "run",
    summary: "Run a command with secrets in its environment",
    usage: "[options] -path=PATH -- COMMAND [ARGS...]",
    about: "Reads KV secrets, and runs a command with one environment variable for each key. The \
            command gets the signals and sets the exit code. Without -watch, the secrets are read \
            once, and the command replaces this process.\n\n\
            The variables that contain your token and login credentials are removed. If a secret \
            is missing or one of its keys cannot be set, the command does not start.",
    examples: &[
        ("Run an application:", "strongroom run -path=secret/app -- ./server"),
        (
            "Combine two secrets, and turn db-host into DB_HOST:",
            "strongroom run -path=secret/common -path=secret/app -upcase -- ./server",
        ),
        (
            "Log in from a pod, and restart the application when its secret changes:",
            "strongroom run -method=kubernetes -login role=web -watch -path=secret/app -- ./server",
        ),
    ],
    flags: &[FLAGS],
    globals: Globals::Http,
    arguments: Arguments::AtLeast(1),
    run,
};

fn run(args: &Args) -> Outcome {
    check_flags(args)?;
    let wait = duration(args, "wait", Duration::ZERO)?;
    let stop_timeout = duration(args, "stop-timeout", STOP_TIMEOUT_DEFAULT)?;
    let interval = duration(args, "interval", INTERVAL_DEFAULT)?;
    if interval.is_zero() {
        return Err(Failure::local("-interval must be at least 1s"));
    }

    // The first process of a container ignores each signal for which it has no handler.
    let is_starting = Arc::new(AtomicBool::new(true));
    for number in [SIGINT, SIGTERM].into_iter().filter(|_| process::id() == 1) {
        signal_hook::flag::register_conditional_shutdown(number, 128 + number, is_starting.clone())
            .map_err(Failure::of)?;
    }

    let deadline = Instant::now() + wait;
    let access = until_available(deadline, || Access::open(args, !wait.is_zero()))?;
    let mut has_lease = false;
    let changes = until_available(deadline, || {
        let paths = variables::locate(args, &access.session, /* warns */ true)?;
        variables::read(args, &access.session, &paths, &mut has_lease)
    });
    let changes = changes.inspect_err(|_| access.revoke())?;

    // With -method, the credentials in the environment are meant for this command.
    if !args.flags.has("method") {
        variables::warn_of_withheld(&changes, args.flags.is("pass-token"));
    }
    warnings::print();

    if args.flags.is("watch") {
        watch::run(access, changes, watch::Times { interval, stop_timeout }, &is_starting);
    }
    Err(replace_process(args, &access, &changes, has_lease))
}

fn check_flags(args: &Args) -> Outcome {
    let flags = &args.flags;
    let paths = flags.each("path");
    if paths.is_empty() || paths.contains(&"") {
        return Err(Failure::local("Name a secret with each -path, such as -path=secret/app"));
    }
    if flags.has("login") && !flags.has("method") {
        return Err(Failure::local("-login needs -method, such as -method=approle"));
    }
    if (flags.has("interval") || flags.has("stop-timeout")) && !flags.is("watch") {
        return Err(Failure::local("-interval and -stop-timeout need -watch"));
    }
    Ok(())
}

/// Returns the value of a duration flag.
fn duration(args: &Args, name: &str, default: Duration) -> Outcome<Duration> {
    // An empty -wait is an error in every command.
    let given = args.flags.text(name).filter(|text| !text.is_empty() || name == "wait");
    let value = given.map_or(Some(default), |it| durations::parse(it).map(Duration::from_secs));
    value.filter(|it| *it <= DURATION_MAX).ok_or_else(|| {
        Failure::Local(format!("-{name} needs a duration of at most 365d, such as 30s"))
    })
}

/// Repeats a step while the server has an outage, but not after `deadline`.
fn until_available<T>(deadline: Instant, mut step: impl FnMut() -> Outcome<T>) -> Outcome<T> {
    let mut problem = Problem::default();
    loop {
        match step() {
            Err(failure) if Cause::of(&failure) == Cause::Outage && Instant::now() < deadline => {
                problem.report("Waiting for the server.", &failure);
                thread::sleep(WAIT_PAUSE);
            }
            outcome => return outcome,
        }
    }
}

/// The failure that a loop has reported last, as one line for a log.
#[derive(Default)]
struct Problem(Option<String>);

impl Problem {
    /// Prints a failure after the sentence `effect`, unless it repeats the previous failure.
    fn report(&mut self, effect: &str, failure: &Failure) {
        let line = Vec::from_iter(failure.text().unwrap_or_default().split_whitespace()).join(" ");
        if self.0.as_ref() != Some(&line) {
            out::warning(&format!("strongroom run: {effect} {line}"));
        }
        self.0 = Some(line);
    }
}

/// Replaces this process by the program. Returns only if that fails.
fn replace_process(
    args: &Args,
    access: &Access<'_>,
    changes: &Changes,
    has_lease: bool,
) -> Failure {
    // A revocation of the token would also revoke its leases.
    let is_token_needed = has_lease || args.flags.is("pass-token");
    if !is_token_needed {
        access.revoke();
    }

    let mut command = process::Command::new(args.argument(0));
    let error = variables::apply(command.args(args.rest(1)), changes).exec();
    if is_token_needed {
        access.revoke();
    }
    Failure::Exit(launcher::report(args.argument(0), &error))
}
