//! Stops, kills and starts the service of a provider with the shell commands of its author.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _},
    os::unix::process::CommandExt as _,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use plugin_api::{Error, ErrorKind, Result};
use tokio::time::sleep;

/// Time limit for a shell command, and for the service to work again after its start.
const TIME_MAX: Duration = Duration::from_secs(60);
/// Time for which a provider may still work after the command that ends its service.
const STOP_TIME_MAX: Duration = Duration::from_secs(10);
/// Number of failed calls in a row that show that the service has ended. A single one may only have
/// found an old connection.
const FAILURES_MIN: usize = 3;
/// Time between two calls that show whether the service has ended.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two checks of a command or of the provider.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum length of a failed command's output in its error, in bytes.
const OUTPUT_BYTES_MAX: u64 = 2_000;

/// A shell command, and the flag that has named it.
#[derive(Clone, Copy)]
pub(crate) struct ShellCommand<'a> {
    pub(crate) flag: &'static str,
    pub(crate) line: &'a str,
}

/// Ends the service and starts it again. `probe` makes a call that needs the service. It shows that
/// each command has had its effect, because a test with a running service would prove nothing.
pub(crate) async fn cause<F: Future<Output = Result<()>>>(
    end: ShellCommand<'_>,
    start: ShellCommand<'_>,
    probe: impl Fn() -> F,
) -> Result<()> {
    end.run().await?;
    let ended = Instant::now();
    let mut failures = 0;
    while failures < FAILURES_MIN {
        failures = if probe().await.is_ok() { 0 } else { failures + 1 };
        if failures == 0 && ended.elapsed() > STOP_TIME_MAX {
            return Err(
                end.error("has succeeded, but the provider still works; it must end the service")
            );
        }
        sleep(PROBE_INTERVAL).await;
    }

    start.run().await?;
    let started = Instant::now();
    while let Err(error) = probe().await {
        if started.elapsed() > TIME_MAX {
            let problem =
                format!("has succeeded, but the provider fails {TIME_MAX:?} later: {error}");
            return Err(start.error(&problem));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

impl ShellCommand<'_> {
    /// Runs the command, and waits for its end.
    pub(crate) async fn run(self) -> Result<()> {
        let cannot_run = |error: io::Error| self.error(&format!("cannot be run: {error}"));
        // The output goes to a file. A service that the command starts in the background would keep
        // a pipe open.
        let mut output = tempfile::tempfile().map_err(cannot_run)?;
        let copy = || output.try_clone().map_err(cannot_run);

        let mut command = Command::new("sh");
        command.args(["-c", self.line]).stdin(Stdio::null()).stdout(copy()?).stderr(copy()?);
        // Ctrl-C must not end the service that the command has started.
        let mut child = command.process_group(0).spawn().map_err(cannot_run)?;

        let start = Instant::now();
        loop {
            match child.try_wait().map_err(cannot_run)? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => {
                    let text = beginning(&mut output).unwrap_or_default();
                    return Err(self.error(&format!("has failed ({status}): {}", text.trim())));
                }
                None if start.elapsed() > TIME_MAX => {
                    return Err(self.error(&format!(
                        "has not ended after {TIME_MAX:?}, and keeps running; add \" &\" if it runs the service itself"
                    )));
                }
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns an error that names the flag. The command line may contain a password.
    fn error(self, problem: &str) -> Error {
        Error::new(ErrorKind::InvalidArgument, format!("-{} {problem}", self.flag))
    }
}

/// Returns the beginning of the output of a process.
pub(crate) fn beginning(output: &mut File) -> io::Result<String> {
    let mut bytes = Vec::new();
    output.rewind()?;
    output.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
