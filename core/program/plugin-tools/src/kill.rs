//! Writes to the tested storage in a new process that ends with SIGKILL, for the case `D01`.
//!
//! The case checks that acknowledged writes survive a crash. [`after_writes`] puts the writes into
//! a file, and starts `plugin test` again. That process calls [`run_job`].

use std::{
    env, fs, io,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::ExitStatus,
    time::Duration,
};

use plugin_api::{Op, Write};
use rustix::process::{Signal, getpid, kill_process};
use serde::{Deserialize, Serialize};

use crate::{restart::Restart, subject::Subject};

/// Environment variable with which `plugin test` only runs the [`Job`] in the named file.
const JOB_FILE: &str = "STRONGROOM_STORAGE_WRITES_FILE";
/// Content of the job's file after the last write. It tells the planned kill from any other.
const ACKNOWLEDGED: &str = "acknowledged";
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for the lease of another process to expire.
pub(crate) const LEASE_TIMEOUT: Duration = Duration::from_secs(90);

/// The work of the new process.
#[derive(Deserialize, Serialize)]
struct Job {
    /// Temporary directory of a clustered backend, which the configuration does not name.
    directory: Option<PathBuf>,
    /// Keys with their new values. `None` deletes the key.
    writes: Vec<(String, Option<Vec<u8>>)>,
}

/// Lets a new process apply the writes, and waits for its kill. Close the storage first.
pub(crate) async fn after_writes(
    restart: &Restart,
    subject: &Subject,
    writes: &[Write],
) -> io::Result<()> {
    let directory = subject.temporary_directory().map(Path::to_path_buf);
    let job = Job { directory, writes: writes.iter().map(key_and_value).collect() };
    let job = serde_json::to_string(&job)?;

    let is_killed: fn(&ExitStatus) -> bool = |it| it.signal() == Some(Signal::KILL.as_raw());
    if restart.run(JOB_FILE, &job, is_killed).await? == ACKNOWLEDGED {
        return Ok(());
    }
    Err(io::Error::other("the process was killed before its last write; check the free memory"))
}

fn key_and_value(write: &Write) -> (String, Option<Vec<u8>>) {
    match write {
        Write::Put(key, value) => (key.clone(), Some(value.to_vec())),
        Write::Delete(key) => (key.clone(), None),
    }
}

/// Returns the file of the job, if [`after_writes`] has started this process.
pub(crate) fn job_file() -> Option<PathBuf> {
    env::var_os(JOB_FILE).map(PathBuf::from)
}

/// Applies the writes of a job, and kills this process. Returns only after an error.
pub(crate) async fn run_job(subject: &mut Subject, file: &Path) -> io::Result<()> {
    let job: Job = serde_json::from_slice(&fs::read(file)?)?;
    if let Some(directory) = &job.directory {
        subject.replace_temporary_directory(directory);
    }

    let opened = subject.open_with_retries(LEASE_TIMEOUT).await.map_err(io::Error::other)?;
    let storage = opened.storage.ok_or_else(|| io::Error::other("the provider has no storage"))?;
    for (key, value) in job.writes {
        let op = Op::within(WRITE_TIMEOUT);
        let written = match value {
            Some(value) => storage.put(op, &key, value.into()).await.map(drop),
            None => storage.delete(op, &key).await,
        };
        written.map_err(io::Error::other)?;
    }

    fs::write(file, ACKNOWLEDGED)?;
    // The process kills itself. A signal from the parent would come later, and leave the provider
    // time for a flush in the background.
    kill_process(getpid(), Signal::KILL)?;
    std::future::pending().await
}
