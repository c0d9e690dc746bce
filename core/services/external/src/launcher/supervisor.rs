//! The parent of a plugin. It enforces the deadlines of the server and the limit on memory.

use std::{
    fs,
    io::{self, BufRead, Write},
    os::unix::process::CommandExt,
    process::{self, Child, Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};

use super::{LAUNCHER, LaunchOrder, OWN_PROGRAM, REFUSED, now};

/// Time between two checks of the plugin.
const PERIOD: Duration = Duration::from_millis(100);

/// Runs a plugin until it ends. The error is the cause of the end.
pub(super) fn run() -> Result<(), String> {
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(|error| error.to_string())?;
    let order: LaunchOrder = serde_json::from_str(&line)
        .map_err(|_| "only the server can use this command".to_owned())?;
    let result = supervise(&order, &line);
    // The server may have been killed. A folder that stays holds no secret of the server.
    let _ = fs::remove_dir_all(&order.folder);
    result
}

/// Starts the child that becomes the plugin, and kills it when [`watch`] returns. `line` is the
/// order as JSON, which the child reads too.
fn supervise(order: &LaunchOrder, line: &str) -> Result<(), String> {
    let failed = |error: io::Error| format!("cannot start a process: {error}");
    let deadlines = read_deadlines().map_err(failed)?;

    let mut command = Command::new(OWN_PROGRAM);
    command.arg0("strongroom").arg(LAUNCHER).arg(process::id().to_string());
    let mut plugin = command.stdin(Stdio::piped()).process_group(0).spawn().map_err(failed)?;
    if let Some(mut input) = plugin.stdin.take() {
        // If this fails, the child has ended, and its status tells why.
        let _ = input.write_all(line.as_bytes());
    }

    let watched = watch(&mut plugin, &deadlines, order);
    signal(&plugin, Signal::KILL);
    // A trusted plugin can leave its process group.
    let _ = plugin.kill();
    let status = plugin.wait().map_err(failed)?;
    watched?;

    // With this code, the child has reported the cause itself.
    if status.code() == Some(REFUSED.into()) {
        return Ok(());
    }
    Err(format!("its process has ended ({status})"))
}

/// Starts a thread that reads the deadlines from the input. The channel closes when the input ends.
fn read_deadlines() -> io::Result<Receiver<Duration>> {
    let (sender, deadlines) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        let mut lines = io::stdin().lock().lines().map_while(|line| line.ok()?.parse().ok());
        lines.try_for_each(|nanos| sender.send(Duration::from_nanos(nanos)))
    })?;
    Ok(deadlines)
}

/// Returns when the plugin has ended or the server has closed the input. Fails if the plugin
/// exceeds its memory limit. Freezes the plugin while its latest deadline is in the past.
fn watch(
    plugin: &mut Child,
    deadlines: &Receiver<Duration>,
    order: &LaunchOrder,
) -> Result<(), String> {
    let mut deadline = now() + PERIOD;
    let mut is_frozen = false;
    let program_bytes = order.path.metadata().map_or(0, |it| it.len());

    while matches!(plugin.try_wait(), Ok(None)) {
        let left = deadline.saturating_sub(now());
        if is_frozen != left.is_zero() {
            is_frozen = left.is_zero();
            signal(plugin, if is_frozen { Signal::STOP } else { Signal::CONT });
        }

        match deadlines.recv_timeout(if is_frozen { PERIOD } else { left.min(PERIOD) }) {
            Ok(next) => deadline = next,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }

        if memory_in_use(plugin, program_bytes).is_some_and(|bytes| bytes > order.memory_bytes) {
            let mib = order.memory_bytes >> 20;
            return Err(format!("it has used more than {mib} MiB; raise the limit memory"));
        }
    }
    Ok(())
}

fn signal(plugin: &Child, signal: Signal) {
    // This fails only if the processes have ended.
    let _ = kill_process_group(Pid::from_child(plugin), signal);
}

/// Returns the bytes that a process has in memory and in the swap space, apart from its program.
fn memory_in_use(plugin: &Child, program_bytes: u64) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", plugin.id())).ok()?;
    let kib = |name: &str| -> Option<u64> {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse().ok()
    };
    // The program runs from a copy in memory, which Linux counts as shared memory.
    let shared = (kib("RssShmem:")? << 10).saturating_sub(program_bytes);
    Some(shared + ((kib("RssAnon:")? + kib("VmSwap:").unwrap_or_default()) << 10))
}
