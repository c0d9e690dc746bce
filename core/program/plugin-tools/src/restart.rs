//! Runs the tested provider in a new process, for example to take a sample of a seal.
//!
//! A second copy of a library still shares the state of the C library, such as that of `rand`. A
//! linked provider keeps all its static variables. Only a new process shows what a restart resets.

use std::{
    env,
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

use conformance::{Class, Options, Report, seal::Sample};
use plugin_api::{Error, ErrorKind, Result};
use tempfile::NamedTempFile;

use crate::{
    outage,
    subject::{Subject, Target},
};

/// Environment variable with which `plugin test` only writes a sample to the named file.
const SAMPLE_FILE: &str = "STRONGROOM_SEAL_SAMPLE_FILE";
/// Time between two checks of the process. Tokio's wait would install a signal handler, for which
/// the case A06 would blame the plugin.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The arguments with which a new process opens the tested provider.
pub(crate) struct Restart {
    arguments: Vec<OsString>,
    /// Whether a new process can read the configuration again.
    pub(crate) is_possible: bool,
}

/// A process that ends when its case times out.
struct KillOnDrop(Child);

impl Restart {
    pub(crate) fn of(target: &Target) -> Self {
        let mut arguments: Vec<OsString> = vec!["plugin".into(), "test".into()];
        if let Some(config) = &target.config {
            arguments.push("-config".into());
            arguments.push(config.into());
        }
        arguments.push(target.name.as_str().into());
        Self { arguments, is_possible: target.config.as_deref().is_none_or(can_be_read_again) }
    }

    /// Starts this binary again, and returns the sample of its seal: the first blobs of a new
    /// instance.
    pub(crate) async fn sample(&self) -> Result<Sample> {
        let text = self.run(SAMPLE_FILE, "", ExitStatus::success).await.map_err(|error| {
            Error::new(
                ErrorKind::Internal,
                format!("cannot use the seal in a new process: {error}"),
            )
        })?;
        Sample::decode(&text)
    }

    /// Starts this binary again, with the path of a file that contains `input` in an environment
    /// variable. Returns the content of the file after the process has ended as expected.
    pub(crate) async fn run(
        &self,
        variable: &str,
        input: &str,
        is_expected: fn(&ExitStatus) -> bool,
    ) -> io::Result<String> {
        let file = NamedTempFile::new()?;
        let mut output = tempfile::tempfile()?;
        fs::write(file.path(), input)?;

        let mut command = Command::new(env::current_exe()?);
        command.args(&self.arguments).env(variable, file.path()).stdin(Stdio::null());
        command.stdout(output.try_clone()?).stderr(output.try_clone()?);
        let mut child = KillOnDrop(command.spawn()?);

        loop {
            match child.0.try_wait()? {
                Some(status) if is_expected(&status) => return fs::read_to_string(file.path()),
                Some(status) => {
                    let text = outage::beginning(&mut output)?;
                    return Err(io::Error::other(format!("{status}: {}", text.trim())));
                }
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Reports whether a path is neither a pipe nor a file descriptor of this process.
fn can_be_read_again(path: &Path) -> bool {
    let descriptors = ["/dev/stdin", "/dev/fd", "/proc/self/fd"];
    (path.is_file() || path.is_dir()) && !descriptors.iter().any(|it| path.starts_with(it))
}

/// Returns the file for the sample, if [`Restart::sample`] has started this process.
pub(crate) fn sample_file() -> Option<PathBuf> {
    env::var_os(SAMPLE_FILE).map(PathBuf::from)
}

/// Opens the seal and writes its sample to a file.
pub(crate) async fn write_sample(subject: &Subject, file: &Path) -> Report {
    let body = async {
        let opened = subject.open(&[]).await.map_err(|error| error.to_string())?;
        let seal = opened.seal.ok_or_else(|| "the provider has no seal".to_owned())?;
        let sample = Sample::of(&*seal).await.map_err(|error| error.to_string())?;
        fs::write(file, sample.encode())
            .map_err(|error| format!("cannot write the sample {}: {error}", file.display()))
    };
    conformance::run_case(&Options::of(Class::Quick), "K19", "a new process wraps", body).await
}
