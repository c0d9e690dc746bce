//! Detects that a file or directory which a confined plugin may read was replaced.
//!
//! A Landlock rule belongs to an inode, and a process can never get further rules. A rule for the
//! parent directory would expose the siblings. So only a new process can read a renewed file.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

use crate::launcher::{Confinement, RESOLVER_FILES, RESOLVER_FOLDERS};

/// Maximum number of threads that a hanging file system can block for one process.
const CHECKS_MAX: usize = 8;
/// Time after which a call goes on without the result of its check.
const CHECK_TIME_MAX: Duration = Duration::from_secs(5);

/// The device, the number and the creation time of an inode. File systems reuse the numbers.
#[derive(Clone, Copy, PartialEq)]
struct Inode {
    device: u64,
    number: u64,
    created: Option<SystemTime>,
}

/// The paths that a process may use, with their inodes before its start.
pub(crate) struct GrantedPaths {
    rules: Arc<[Rule]>,
    /// Limits the concurrent checks to [`CHECKS_MAX`].
    checks: Arc<Semaphore>,
    /// Whether the latest check has timed out.
    has_timed_out: AtomicBool,
}

/// A path that has a Landlock rule.
struct Rule {
    path: PathBuf,
    is_writable: bool,
    /// The inode before the start of the process, or `None` if the path did not exist.
    inode: Option<Inode>,
}

impl GrantedPaths {
    /// Reads the present inodes. A trusted plugin has no confinement, and so no paths.
    pub(crate) async fn read(confinement: Option<&Confinement>) -> Result<Self, String> {
        let mut paths = confinement.map(|it| it.folders.clone()).unwrap_or_default();
        if confinement.is_some_and(Confinement::has_network) {
            let resolver = RESOLVER_FILES.into_iter().chain(RESOLVER_FOLDERS);
            paths.extend(resolver.map(|path| (PathBuf::from(path), false)));
        }

        let rule =
            |(path, is_writable): (PathBuf, bool)| Rule { inode: inode(&path), path, is_writable };
        let rules = spawn_blocking(move || paths.into_iter().map(rule).collect::<Arc<[Rule]>>());
        let rules = rules.await.map_err(|error| error.to_string())?;

        let checks = Arc::new(Semaphore::new(CHECKS_MAX));
        Ok(Self { rules, checks, has_timed_out: AtomicBool::new(false) })
    }

    /// Reports whether a granted path did not exist at the start.
    pub(crate) fn was_missing(&self, path: &Path) -> bool {
        self.rules.iter().any(|rule| rule.path == path && rule.inode.is_none())
    }

    /// Returns a path that exists, but that the rules of the process no longer cover. Also returns
    /// `None` if the check times out or is skipped.
    pub(crate) async fn replaced(&self) -> Option<PathBuf> {
        // The file system still hangs if the last check has timed out and a check is still running.
        // That must not delay each call, because the plugin may not need the path.
        let hangs =
            self.has_timed_out.load(Relaxed) && self.checks.available_permits() < CHECKS_MAX;
        if self.rules.is_empty() || hangs {
            return None;
        }

        let check = async {
            let permit = Arc::clone(&self.checks).acquire_owned().await;
            let rules = Arc::clone(&self.rules);
            let find = move || {
                let _permit = permit;
                rules.iter().find(|rule| rule.is_uncovered(&rules)).map(|rule| rule.path.clone())
            };
            spawn_blocking(find).await
        };

        let result = timeout(CHECK_TIME_MAX, check).await;
        self.has_timed_out.store(result.is_err(), Relaxed);
        result.ok()?.ok()?
    }
}

impl Rule {
    /// Reports whether the path now leads to another inode, which no rule in `all` covers with the
    /// same rights. A path that does not exist needs no rule.
    fn is_uncovered(&self, all: &[Self]) -> bool {
        if inode(&self.path).is_none_or(|now| Some(now) == self.inode) {
            return false;
        }

        // The rule of a directory also covers the later files in it.
        let has_rule = |found: Inode| {
            all.iter().any(|it| it.inode == Some(found) && (it.is_writable || !self.is_writable))
        };
        self.path.canonicalize().is_ok_and(|path| !path.ancestors().filter_map(inode).any(has_rule))
    }
}

fn inode(path: &Path) -> Option<Inode> {
    let metadata = path.metadata().ok()?;
    Some(Inode { device: metadata.dev(), number: metadata.ino(), created: metadata.created().ok() })
}
