//! Starts and stops the server: as the unit of the package, or as a process in the background.

use std::{
    env,
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::{fs::OpenOptionsExt, process::CommandExt},
    path::PathBuf,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use plugin_api::bounded;
use rustix::process::{Pid, Signal, kill_process};
use terminal::{Failure, Outcome};

use super::{
    files,
    layout::{self, Layout, SERVICE},
};

/// Time limit for the end of the server. It waits for its requests and for its storage.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
/// Length of the end of the log in which the last message is searched.
const LOG_TAIL_BYTES: u64 = 8 << 10;
/// Variables that would override the configuration, or that the server must not keep, without
/// their prefix.
const IGNORED_VARIABLES: [&str; 8] = [
    "API_ADDR",
    "REDIRECT_ADDR",
    "ADVERTISE_ADDR",
    "CLUSTER_ADDR",
    "RAFT_PATH",
    "RAFT_NODE_ID",
    "SEAL_TYPE",
    "TOKEN",
];

/// The server's process.
pub(super) struct Service<'l> {
    layout: &'l Layout,
}

impl<'l> Service<'l> {
    pub(super) fn new(layout: &'l Layout) -> Self {
        Self { layout }
    }

    /// Reports whether a server that the wizard or systemd has started is running or starting.
    pub(super) fn is_running(&self) -> bool {
        if self.layout.is_packaged() {
            let state = ["show", "--property=SubState", "--value", SERVICE];
            let state = layout::output("systemctl", &state).unwrap_or_default();
            return state == "running" || state == "start" || state.starts_with("reload");
        }
        File::open(self.lock_file()).is_ok_and(|file| file.try_lock().is_err())
    }

    /// Starts the server. With the package, it also starts after each boot.
    pub(super) fn start(&self) -> Outcome {
        if self.layout.is_packaged() {
            // Earlier failures may have used up the starts that the unit allows in a minute.
            layout::output("systemctl", &["reset-failed", SERVICE]);
            systemctl(&["enable", SERVICE])?;
            return systemctl(&["start", SERVICE]).map_err(|_| self.ended());
        }
        let failed =
            |error| files::failed("start the server in", &self.layout.state_folder, &error);
        self.spawn().map_err(failed)
    }

    /// Starts the background process.
    ///
    /// Its standard input is a locked file that contains its process ID. The lock lasts exactly as
    /// long as the process. So a later run recognizes a server that has no PID file yet, and a PID
    /// file without a server.
    fn spawn(&self) -> io::Result<()> {
        let open =
            |path| File::options().read(true).append(true).create(true).mode(0o600).open(path);
        let lock = open(self.lock_file())?;
        let log = open(self.layout.log_file())?;
        lock.try_lock()?;
        lock.set_len(0)?;

        let mut command = Command::new(env::current_exe()?);
        // `-config` splits its value at commas, which an absolute path could contain. So the path
        // is relative to the working directory.
        command.args(["server", "-config=strongroom.hcl"]).current_dir(&self.layout.config_folder);
        command
            .stdin(lock.try_clone()?)
            .stdout(log.try_clone()?)
            .stderr(log)
            .env_remove("NOTIFY_SOCKET");
        for prefix in client::settings::PREFIXES {
            for name in IGNORED_VARIABLES {
                command.env_remove(format!("{prefix}{name}"));
            }
        }

        // A terminal sends Ctrl-C and its hangup only to its foreground process group.
        let id = command.process_group(0).spawn()?.id();
        (&lock).write_all(id.to_string().as_bytes())
    }

    /// Stops the server, and waits for its end. The unit no longer starts after a boot.
    pub(super) fn stop(&self) -> Outcome {
        if self.layout.is_packaged() {
            return systemctl(&["disable", "--now", SERVICE]);
        }

        self.signal(Signal::TERM);
        let start = Instant::now();
        while self.is_running() {
            if start.elapsed() > STOP_TIMEOUT {
                return Err(Failure::Local(format!(
                    "The server in {} does not stop; end it, and run the command again.",
                    self.layout.state_folder.display()
                )));
            }
            thread::sleep(Duration::from_millis(20));
        }
        files::remove(&self.lock_file())
    }

    /// Lets a running server read its files again.
    pub(super) fn reload(&self) -> Outcome {
        if !self.layout.is_packaged() {
            self.signal(Signal::HUP);
        } else if self.is_running() {
            systemctl(&["reload", SERVICE])?;
        }
        Ok(())
    }

    /// Sends a signal to the background process, if it runs.
    fn signal(&self, signal: Signal) {
        // The server writes its PID file late, and a killed wizard may have left the lock empty.
        let read = |path| {
            bounded::read_text(path, bounded::FILE_BYTES_MAX).ok().filter(|text| !text.is_empty())
        };
        let pid = read(self.lock_file()).or_else(|| read(self.layout.pid_file()));
        let pid = pid.and_then(|text| Pid::from_raw(text.parse().ok().filter(|id| *id > 0)?));
        if let Some(pid) = pid.filter(|_| self.is_running()) {
            // The only error is that the process has ended.
            let _ = kill_process(pid, signal);
        }
    }

    /// Returns the error for a server that has ended, with its last message.
    pub(super) fn ended(&self) -> Failure {
        Failure::Local(format!(
            "The server has ended; remove the cause, and run the command again. Its last message \
             is: {}",
            self.last_message()
        ))
    }

    fn last_message(&self) -> String {
        self.last_line(|line| !line.trim().is_empty()).unwrap_or_else(|| "(none)".to_owned())
    }

    /// Returns the last warning or error at the end of the server's log.
    pub(super) fn last_warning(&self) -> Option<String> {
        // Warnings about the limits of the process, such as locked memory, explain no timeout.
        let target = format!("{}:", server::process::LOG_TARGET);
        let is_warning = |line: &str| line.contains(" WARN ") && !line.contains(&target);
        self.last_line(|line| is_warning(line) || line.contains(" ERROR "))
    }

    /// Returns the last matching line at the end of the server's log, from the journal or the log
    /// file.
    fn last_line(&self, matches: impl Fn(&str) -> bool) -> Option<String> {
        let log = match self.layout.is_packaged() {
            true => layout::output("journalctl", &["--output=cat", "-n20", "-t", SERVICE]),
            false => self.log_tail().ok(),
        };
        log?.lines().rfind(|line| matches(line)).map(str::to_owned)
    }

    fn log_tail(&self) -> io::Result<String> {
        let mut file = File::open(self.layout.log_file())?;
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(LOG_TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn lock_file(&self) -> PathBuf {
        self.layout.setup_folder().join("server.lock")
    }
}

fn systemctl(arguments: &[&str]) -> Outcome {
    let problem = match Command::new("systemctl").args(arguments).stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure::Local(format!("\"systemctl {}\" has failed: {problem}", arguments.join(" "))))
}
