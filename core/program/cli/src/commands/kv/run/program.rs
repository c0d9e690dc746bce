//! Supervises the program of `run -watch`: forwards signals, restarts it, and reaps its processes.
//!
//! The program stays in our process group, so it can use the terminal. On Linux, the processes that
//! it leaves behind become our children, and end before the next start. Only the main thread reaps
//! and signals processes, so no other process can have got the ID of a child that it signals.

use std::{
    fs, io,
    sync::{
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc::{Receiver, Sender},
    },
    thread,
    time::{Duration, Instant},
};

use rustix::process::{
    self as os, Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, kill_process,
};
use signal_hook::{
    consts::{SIGALRM, SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH},
    iterator::{SignalsInfo, exfiltrator::WithRawSiginfo},
};
use terminal::{Args, out, pairs};

use super::{launcher, variables::Changes};
use crate::commands::kv::bulk::signals::is_ignored;

const FORWARDED: [i32; 8] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH];
/// Signals that a terminal sends to its whole foreground process group.
const OF_TERMINAL: [i32; 3] = [SIGINT, SIGQUIT, SIGWINCH];
/// The `si_code` of a signal that Linux itself has sent.
const SI_KERNEL: i32 = 0x80;
/// Time between two searches for leftover processes, because no signal announces them.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

/// A reason for the supervisor to act.
pub(super) enum Event {
    Signal { number: i32, is_from_kernel: bool },
    Changed(Changes),
}

/// Makes this process the supervisor of its descendants, and sends its signals to `events`.
pub(super) fn prepare(events: Sender<Event>, is_starting: &AtomicBool) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        os::set_child_subreaper(Some(os::getpid()))?;
        // The program has our user, and could otherwise read the token in our environment or memory.
        os::set_dumpable_behavior(os::DumpableBehavior::NotDumpable)?;
    }

    // The program inherits an ignored signal only if it has no handler here, which `nohup` needs.
    let numbers = FORWARDED.into_iter().filter(|&number| is_ignored(number) != Some(true));
    let mut signals = SignalsInfo::<WithRawSiginfo>::new(numbers.chain([SIGCHLD]))?;
    is_starting.store(false, SeqCst);

    thread::Builder::new().spawn(move || {
        for info in signals.forever() {
            let is_from_kernel = info.si_code == SI_KERNEL;
            drop(events.send(Event::Signal { number: info.si_signo, is_from_kernel }));
        }
    })?;
    Ok(())
}

/// Runs the program, and restarts it for each new environment. Returns the status of its last run.
pub(super) fn supervise(
    args: &Args,
    environment: Changes,
    events: &Receiver<Event>,
    stop_timeout: Duration,
) -> io::Result<WaitStatus> {
    let inherited = children();
    let state = State::Running;
    let mut it = Supervisor { args, environment, inherited, state, program: None, status: None };

    loop {
        it.program = Some(launcher::start(args, &it.environment)?);
        it.state = State::Running;
        while it.program.is_some() && it.state != State::Restarting {
            it.handle(events.recv().map_err(io::Error::other)?);
        }

        it.stop(events, stop_timeout);
        events.try_iter().for_each(|event| it.handle(event));
        if let Some(status) = it.status.filter(|_| it.state != State::Restarting) {
            return Ok(status);
        }
    }
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum State {
    Running,
    /// The program is being stopped, and then starts again.
    Restarting,
    /// The program has ended by itself, or the user has asked it to end. It never starts again.
    Ending,
}

struct Supervisor<'a> {
    args: &'a Args,
    /// The newest usable environment.
    environment: Changes,
    /// Children that are older than the program, such as background jobs of a script that `exec`s.
    inherited: Vec<Pid>,
    state: State,
    /// The program's process, until it is reaped.
    program: Option<Pid>,
    status: Option<WaitStatus>,
}

impl Supervisor<'_> {
    fn handle(&mut self, event: Event) {
        self.reap();
        match event {
            Event::Signal { number: SIGCHLD, .. } => {}
            Event::Signal { number, is_from_kernel } => self.forward(number, is_from_kernel),
            Event::Changed(new) if new == self.environment => {}
            Event::Changed(_) if self.state == State::Ending => out::warning(
                "strongroom run: The environment has changed. The program is not restarted, \
                 because it has ended or a signal has asked it to end.",
            ),
            Event::Changed(new) => match launcher::try_out(self.args, &new) {
                Ok(()) => {
                    out::note(
                        "strongroom run: The environment has changed. Restarting the program.",
                    );
                    self.environment = new;
                    self.state = State::Restarting;
                }
                Err(error) => out::warning(&format!(
                    "strongroom run: The program keeps running. It cannot start with the new \
                     values: {}",
                    pairs::cause(&error)
                )),
            },
        }
    }

    fn forward(&mut self, number: i32, is_from_kernel: bool) {
        // Nothing tells a slow shutdown from a program that carries on, and a restart would undo
        // the user's request. A SIGHUP from another process asks for a reload.
        let is_hangup = number == SIGHUP && is_from_kernel;
        if matches!(number, SIGINT | SIGQUIT | SIGTERM) || is_hangup {
            self.state = State::Ending;
        }

        let Some((program, signal)) = self.program.zip(Signal::from_named_raw(number)) else {
            return;
        };
        let has_got_it = is_from_kernel
            && OF_TERMINAL.contains(&number)
            && os::getpgid(Some(program)) == Ok(os::getpgrp());
        if !has_got_it {
            send(program, signal);
        }
    }

    /// Collects the status of each child that has ended.
    fn reap(&mut self) {
        while let Ok(Some((id, status))) = os::wait(WaitOptions::NOHANG) {
            self.inherited.retain(|it| *it != id);
            if self.program == Some(id) {
                self.program = None;
                self.status = Some(status);
            }
        }
        if self.program.is_none() && self.state == State::Running {
            self.state = State::Ending;
        }
    }

    /// Ends the program and all its descendants, with SIGTERM and after `timeout` with SIGKILL.
    fn stop(&mut self, events: &Receiver<Event>, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut sent = Vec::new();
        loop {
            self.reap();
            let mut left = children();
            left.retain(|id| !self.inherited.contains(id));
            left.extend(self.program);
            if left.is_empty() {
                return;
            }

            let signal = if Instant::now() < deadline { Signal::TERM } else { Signal::KILL };
            for id in left {
                if sent.contains(&(id, signal)) {
                    continue;
                }
                if signal == Signal::KILL {
                    out::warning(&format!(
                        "strongroom run: Killing process {id} after -stop-timeout."
                    ));
                }
                sent.push((id, signal));
                send(id, signal);
            }

            if let Ok(event) = events.recv_timeout(SEARCH_PAUSE) {
                self.handle(event);
            }
        }
    }
}

fn send(id: Pid, signal: Signal) {
    if let Err(error) = kill_process(id, signal) {
        out::warning(&format!("strongroom run: Cannot send a signal to process {id}: {error}"));
    }
}

/// Returns the children of this process that are not reaped yet. Finds none without `/proc`.
fn children() -> Vec<Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?));

    // This call fails unless the process is our child, and leaves its status in place.
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    ids.filter(|id| os::waitid(WaitId::Pid(*id), options).is_ok()).collect()
}
