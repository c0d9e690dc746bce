//! Measures the resources of this process on Linux.

use std::fs;

use crate::case::{Verdict, ensure};

/// Leak test's tolerance for an increase of open files.
const FILES_SLACK: usize = 16;
/// Leak test's tolerance for an increase of threads.
const THREADS_SLACK: usize = 16;
/// Leak test's tolerance for an increase of memory, in bytes.
const MEMORY_SLACK: usize = 64 << 20;

/// The open files, threads and memory that this process uses.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    files: usize,
    threads: usize,
    memory_bytes: usize,
}

impl Usage {
    /// Measures the process's resource usage. Returns `None` if the system does not report it.
    pub(super) fn now() -> Option<Self> {
        let entries = |folder: &str| Some(fs::read_dir(folder).ok()?.count());
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        let kilobytes: usize = line.trim().trim_end_matches("kB").trim().parse().ok()?;
        Some(Self {
            files: entries("/proc/self/fd")?,
            threads: entries("/proc/self/task")?,
            memory_bytes: kilobytes << 10,
        })
    }

    /// Fails the conformance case if the process's open files, threads or memory have increased by
    /// more than the tolerated amount.
    pub(super) fn ensure_no_growth(&self, before: &Self) -> Verdict {
        let pairs = [
            ("open files", self.files, before.files, FILES_SLACK),
            ("threads", self.threads, before.threads, THREADS_SLACK),
            ("bytes of memory", self.memory_bytes, before.memory_bytes, MEMORY_SLACK),
        ];
        for (what, after, before, slack) in pairs {
            ensure(after <= before + slack, || {
                format!("{what} increased from {before} to {after}")
            })?;
        }
        Ok(())
    }
}
