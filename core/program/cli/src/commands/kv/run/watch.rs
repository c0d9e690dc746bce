//! `run -watch`: a second thread polls the secrets, so that a slow server never delays a signal.

use std::{
    process,
    sync::{
        atomic::AtomicBool,
        mpsc::{self, Sender},
    },
    thread,
    time::{Duration, Instant},
};

use terminal::{Outcome, out};
use tokio::{sync::Notify, time::timeout};

use super::{
    Problem,
    access::Access,
    launcher,
    program::{self, Event},
    variables::{self, Changes},
};
use crate::{commands::kv::bulk::signals::end_by_signal, session::cause::Cause};

/// Longest time between two attempts to renew or replace the token.
const RENEWAL_RETRY: Duration = Duration::from_secs(10);
/// Time for the revocation of the token after the program has ended.
const REVOCATION_WAIT_MAX: Duration = Duration::from_secs(3);

/// The values of `-interval` and `-stop-timeout`.
#[derive(Clone, Copy)]
pub(super) struct Times {
    pub(super) interval: Duration,
    pub(super) stop_timeout: Duration,
}

/// Runs the program until it ends by itself or by a signal, and ends this process in the same way.
#[expect(clippy::exit, reason = "the polling thread may be blocked in a request")]
pub(super) fn run(access: Access<'_>, first: Changes, times: Times, is_starting: &AtomicBool) -> ! {
    let args = access.args;
    let (sender, events) = mpsc::channel();
    let (polling, polling_ended) = mpsc::channel::<()>();
    let stop = &Notify::new();

    thread::scope(|scope| {
        let (changed, known) = (sender.clone(), first.clone());
        scope.spawn(move || {
            poll(access, known, times.interval, &changed, stop);
            drop(polling);
        });

        let status = program::prepare(sender, is_starting)
            .and_then(|()| program::supervise(args, first, &events, times.stop_timeout));
        stop.notify_one();
        let _ = polling_ended.recv_timeout(REVOCATION_WAIT_MAX);

        match status.map(|status| (status.terminating_signal(), status.exit_status())) {
            Ok((Some(number), _)) => end_by_signal(number),
            Ok((None, code)) => process::exit(code.unwrap_or(1)),
            Err(error) => process::exit(launcher::report(args.argument(0), &error).into()),
        }
    })
}

/// Reports each new environment until `stop` is notified, and then releases the token.
fn poll(
    mut access: Access<'_>,
    mut known: Changes,
    interval: Duration,
    events: &Sender<Event>,
    stop: &Notify,
) {
    let mut problem = Problem::default();
    // The loop repeats and reports a renewal that fails here.
    drop(access.keep_alive());

    // The pause runs in the session's runtime, which then notices closed connections.
    let is_stopped = async |time: Duration| timeout(time, stop.notified()).await.is_ok();
    while !access.session.block_on(is_stopped(pause(&access, interval))) {
        let login = access.keep_alive();
        let read = read(&mut access).map(|changes| {
            if changes != known {
                known.clone_from(&changes);
                drop(events.send(Event::Changed(changes)));
            }
        });

        match read.and(login) {
            Err(failure) => problem.report("The program keeps running.", &failure),
            Ok(()) if problem.0.take().is_some() => out::note("strongroom run: Watching again."),
            Ok(()) => {}
        }
    }
    access.release();
}

/// Returns the time until the next read or renewal.
fn pause(access: &Access<'_>, interval: Duration) -> Duration {
    let left = |time: Instant| time.checked_duration_since(Instant::now()).unwrap_or(RENEWAL_RETRY);
    access.renew_at.map_or(interval, left).min(interval)
}

/// Reads the secrets, with a new token if the current one has ended.
fn read(access: &mut Access<'_>) -> Outcome<Changes> {
    // A mount can change to KV version 2, so each read looks it up again.
    let once = |access: &Access<'_>| {
        let paths = variables::locate(access.args, &access.session, /* warns */ false)?;
        variables::read(access.args, &access.session, &paths, &mut false)
    };

    match once(access) {
        Err(failure) if Cause::of(&failure) == Cause::InvalidToken => {
            access.renew_at = None;
            access.replace()?;
            access.keep_alive()?;
            once(access)
        }
        outcome => outcome,
    }
}
