//! Reads the entries of a stopped node for a migration, without changing its folder.
//!
//! The log is applied as at a start, but all changes of files stay in memory. That is correct only
//! for the only voter of a cluster, which commits every entry of its log. Any other node cannot
//! know whether it has all committed entries, or whether the other nodes still run.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use openraft::storage::RaftLogReader as _;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Settings, Storage, Version,
    Write, async_trait,
};

use crate::{
    disk::{self, Disk},
    folder::{NodeFolder, ReadOnlyFolder},
    log::{LogError, LogStore, Salvaged},
    lost_entries::LostEntries,
    node::corrupt,
    repair,
    settings::RaftSettings,
    state::{State, StateError, with_full_path},
    types::{self, Membership, SnapshotMeta},
};

/// The data of a stopped node. It refuses writes.
struct StoppedNode {
    state: State,
    /// Lock that keeps a server from starting on the folder.
    _lock: Option<File>,
}

/// Opens the data of a stopped node for reading. Blocks the thread while it reads the log.
///
/// Fails with `conflict` if a server uses the folder. Fails with `invalid_argument` only if the
/// cluster has other voters, because `operator import` recognizes that case by this kind.
pub async fn open_stopped(settings: Settings) -> Result<Arc<dyn Storage>> {
    let settings = RaftSettings::read(settings)?;
    NodeFolder::inspect(&settings.path, settings.node_id.as_deref())?;
    let ReadOnlyFolder { folder, lock } = NodeFolder::open_unchanged(&settings.path)?;

    let failed = |error: StateError| with_full_path(error.into(), folder.path());
    let state = State::open_unchanged(folder.path()).map_err(failed)?;
    if LostEntries::load(folder.clone())?.has_loss() {
        return Err(repair::refusal("the Raft log of this node has lost writes"));
    }

    let disk = Arc::new(UnchangedFolder(folder.log_path()?));
    match LogStore::open_without_writer(disk.clone()) {
        Ok(log) => apply_log(log, &state, &folder).await?,
        Err(damage) if damage.is_damage() => {
            let entries = salvage_entries(&*disk, &state, &damage)?;
            state.apply(entries).await.map_err(failed)?;
        }
        Err(error) => return Err(corrupt(error)),
    }

    let SnapshotMeta { last_membership, .. } = state.position().into();
    check_only_voter(last_membership.membership(), &folder.stored_node_id()?, folder.path())?;
    Ok(Arc::new(StoppedNode { state, _lock: lock }))
}

/// Returns the entries of a damaged log that the state lacks. Fails if any of them may be lost.
fn salvage_entries(disk: &dyn Disk, state: &State, damage: &LogError) -> Result<Vec<types::Entry>> {
    let salvaged = Salvaged::read(disk, state.position().applied).map_err(corrupt)?;
    if !salvaged.is_complete() {
        return Err(repair::refusal(damage));
    }
    Ok(salvaged.entries.into_iter().map(Into::into).collect())
}

/// Applies all entries of the log that the state lacks.
async fn apply_log(mut log: LogStore, state: &State, folder: &NodeFolder) -> Result<()> {
    let failed = |error: StateError| with_full_path(error.into(), folder.path());
    let end = log.last_log_id().map_or(0, |last| last.index + 1);

    loop {
        let next = state.position().applied.map_or(0, |applied| applied.index + 1);
        if next >= end {
            return Ok(());
        }

        let entries = log.limited_get_log_entries(next, end).await.map_err(corrupt)?;
        if entries.first().is_none_or(|first| first.log_id.index != next) {
            let folder = folder.path().display();
            let problem = format!("the log in {folder} lacks the entry {next}; restore a backup");
            return Err(corrupt(problem));
        }
        state.apply(entries).await.map_err(failed)?;
    }
}

/// Fails if the cluster has a voter besides the node with the name `own`.
fn check_only_voter(members: &Membership, own: &str, folder: &Path) -> Result<()> {
    let names = members.voter_ids().filter_map(|id| Some(members.get_node(&id)?.name.as_str()));
    let others: Vec<_> = names.filter(|name| *name != own).collect();
    if others.is_empty() {
        return Ok(());
    }

    let problem = format!(
        "the node in {} has other voters in its cluster ({}), so it may lack the last writes; \
         remove them with \"strongroom operator raft remove-peer\" until one node is left, or move \
         the data with a snapshot",
        folder.display(),
        others.join(", ")
    );
    Err(Error::new(ErrorKind::InvalidArgument, problem))
}

#[async_trait]
impl Storage for StoppedNode {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
    }

    async fn get(&self, _: Op, key: &str) -> Result<Option<Entry>> {
        Ok(self.state.get(key)?)
    }

    async fn list(&self, _: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        Ok(self.state.list(prefix, after, limit)?)
    }

    async fn apply(&self, _: Op, _: &[Check], _: &[Write]) -> Result<Vec<Version>> {
        Err(Error::unsupported("writing to a stopped node"))
    }
}

/// A log folder that ignores the repairs after a crash. They only remove what was never
/// acknowledged or is not needed any more, so reading does not depend on them.
struct UnchangedFolder(PathBuf);

/// A log file that is read from the disk, and ignores all writes.
struct UnchangedSegment(File);

impl Disk for UnchangedFolder {
    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        disk::file_names(&self.0)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn disk::File>> {
        Ok(Box::new(UnchangedSegment(File::open(self.path(name))?)))
    }

    fn create(&self, _: &str) -> io::Result<Box<dyn disk::File>> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn free_space(&self) -> io::Result<u64> {
        Ok(0)
    }
}

impl disk::File for UnchangedSegment {
    fn size(&self) -> io::Result<u64> {
        disk::File::size(&self.0)
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        disk::File::read(&self.0, offset, length)
    }

    fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
