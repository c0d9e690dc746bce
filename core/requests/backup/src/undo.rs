//! Saves a *safety snapshot* before an operation replaces stored data in bulk, and tells the operator
//! how to undo the operation with it.

pub mod folders;
pub(crate) mod ids;
mod retention;
pub mod window;

use std::{fmt::Display, fs::File, path::Path, sync::Arc};

use activation::{Active, errors::no_longer_active};
use jiff::Timestamp;
use logical::{Error, IfUnsaved, Result, View, keys_below};
use mount::{TransactionView, keys::known_rule};
use serde_json::Value;
use storage::EntryScan;

use self::{
    folders::{SafetyFile, SafetyFolders},
    retention::Snapshot,
};
use super::{Archives, PARALLEL, blocking, folder, foreign::scan_all, stopped::save_scan};
use crate::schedule::SnapshotSchedule;

const DEFAULT_POLICY: &str = "sys/policy/default";
/// What an initialization stores besides private keys: prefixes with their numbers of entries.
const INITIAL: [(&str, usize); 7] = [
    ("core/auth/", 1),
    ("core/mounts/", 3),
    ("core/wrapping/", 1),
    ("sys/policy/", 2),
    ("sys/token/accessor/", 1),
    ("sys/token/id/", 1),
    ("sys/token/salt", 1),
];
/// Number of storage keys from which a cluster certainly has user data.
const INITIAL_KEYS_MAX: usize = 100;

/// The operation before which a safety snapshot is saved.
#[derive(Clone, Copy)]
pub enum Purpose {
    /// All data is replaced, for which the storage needs `room` free bytes.
    Replacement {
        /// Number of bytes that the storage backend is about to need.
        room: u64,
    },
    /// One object is overwritten. These files have their own retention, so they displace no others.
    Recovery,
}

/// What a saved file is known to hold.
#[derive(Clone, Copy)]
enum Content {
    /// All entries of one moment, which a seal opens.
    Verified,
    /// The entries that the storage can still read.
    Readable,
}

/// The places in which a safety snapshot may be saved.
struct Destinations {
    folders: SafetyFolders,
    /// The first schedule with a bucket. It gets a copy of a file in a temporary folder.
    bucket: Option<SnapshotSchedule>,
}

/// A snapshot of the data that an operation is about to replace.
pub struct SafetySnapshot {
    file: SafetyFile,
    /// The copy in a bucket, if the file is in a temporary folder.
    url: Option<String>,
    /// Name of the node that has the file.
    node: String,
}

impl SafetySnapshot {
    /// Returns the instructions for a restore of all data, online or else offline.
    pub fn undo_by_restore(&self) -> String {
        self.undo_or_offline("operator snapshot restore -force -as-original")
    }

    /// Returns the instructions for a restore with `command`, or else offline.
    pub fn undo_or_offline(&self, command: &str) -> String {
        let online = self.undo_by(command);
        format!(
            "{online}\nIf the cluster is sealed or no token may do this, {}",
            self.offline_instructions()
        )
    }

    /// Returns the instructions for a cluster that will accept no restore while it runs.
    pub fn undo_offline(&self) -> String {
        format!("{}\nTo undo, {}", self.describe_location(), self.offline_instructions())
    }

    /// Returns the instructions for a command that takes the file as its last argument.
    pub(crate) fn undo_by(&self, command: &str) -> String {
        let place = self.describe_location();
        format!("{place}\nTo undo, run there with a valid token:{}", self.command_line(command))
    }

    fn offline_instructions(&self) -> String {
        let line = self.command_line("operator snapshot restore -config=SERVER_CONFIG");
        format!("stop all nodes, and run there:{line}")
    }

    fn command_line(&self, command: &str) -> String {
        let path = self.file.path.to_string_lossy();
        // Quoting fails only for a zero byte, which no path has.
        format!("\n    strongroom {command} {}", shlex::try_quote(&path).unwrap_or_default())
    }

    fn advice(&self) -> String {
        match &self.url {
            Some(url) => format!(" (a copy is at {url})"),
            None if self.file.is_temporary => " (the folder is temporary, so copy the file)".into(),
            None => String::new(),
        }
    }

    fn describe_location(&self) -> String {
        let advice = self.advice();
        let node = format!("The active node {}", self.node);
        format!("{} has saved the previous data as {:?}{advice}.", node.trim_end(), self.file.path)
    }
}

/// Handles a failed safety snapshot. Returns the error that stops the operation, or a warning if
/// the operator lets it continue.
pub fn not_saved(error: &dyn Display, if_unsaved: IfUnsaved) -> Result<String> {
    match if_unsaved {
        IfUnsaved::Reject => Err(Error::invalid(format!(
            "{error}; nothing was changed. To continue although an undo may be impossible, pass \
             -allow-unsaved (allow_unsaved=true in the API), without -reject-losses"
        ))),
        IfUnsaved::Warn => Ok(format!("An undo may be impossible: {error}.")),
    }
}

impl Archives {
    /// Saves and verifies a snapshot of all data, unless the cluster has no user data. The caller has
    /// stopped the writes to what it replaces, and logs the undo instructions as a warning.
    pub async fn save_first(
        &self,
        active: &Active,
        purpose: Purpose,
    ) -> Result<Option<SafetySnapshot>> {
        // Incomplete listings may hide the user data.
        if !has_user_data(active).await && scan_all(&self.storage).await.is_ok() {
            return Ok(None);
        }

        report("Saving the present data first.".to_owned());
        let error = match Box::pin(self.save_anywhere(active, purpose, Content::Verified)).await {
            Ok(saved) => {
                tracing::info!("{}", saved.describe_location());
                return Ok(Some(saved));
            }
            Err(error) => error,
        };

        // One corrupt entry or a KMS outage must not cost all other data.
        let mut public = format!("the present data could not be saved ({error})");
        if let Ok(rest) = Box::pin(self.save_anywhere(active, purpose, Content::Readable)).await {
            let advice = rest.advice();
            let path = rest.file.path;
            let node = format!("the active node {}", rest.node);
            public += &format!(
                "; {} has an unverified and possibly incomplete copy of the readable entries at \
                 {path:?}{advice}; check it with \"operator snapshot verify -force\" before you \
                 restore it",
                node.trim_end()
            );
        }

        tracing::warn!(cause = ?error.source, "{public}");
        Err(Error { public: public.into(), ..error })
    }

    /// Writes a snapshot to an empty file. Stops as soon as the node is sealed or steps down.
    async fn write(&self, active: &Active, file: File, content: Content) -> Result<File> {
        let writing = async {
            match content {
                Content::Verified => self.create_snapshot(active, file).await,
                Content::Readable => {
                    let scan = EntryScan::new(Arc::clone(&self.storage), PARALLEL);
                    save_scan(scan.tolerating_faults(), file).await
                }
            }
        };

        tokio::select! {
            biased;
            () = active.leader_lease.ended() => Err(no_longer_active()),
            written = writing => written,
        }
    }

    /// Returns the folders of the schedules, then those of the node, and the first bucket.
    async fn destinations(&self, active: &Active) -> Destinations {
        let mut folders = self.safety_folders.clone();
        let mut bucket = None;
        for schedule in schedules(active).await.into_iter().rev() {
            if !schedule.is_local() {
                bucket = Some(schedule);
            } else if folder::refuse_temporary(&schedule).await.is_ok() {
                folders.durable.insert(0, schedule.path_prefix.into());
            }
        }
        Destinations { folders, bucket }
    }

    /// Saves a snapshot in the first folder that takes it.
    async fn save_anywhere(
        &self,
        active: &Active,
        purpose: Purpose,
        content: Content,
    ) -> Result<SafetySnapshot> {
        let Destinations { folders, bucket } = self.destinations(active).await;
        let file_prefix = file_prefix(active, purpose, content);
        let room = match purpose {
            Purpose::Replacement { room } => room,
            Purpose::Recovery => 0,
        };

        // Each file gets a later time than the previous one, and so another name.
        let mut last = self.last_safety_snapshot.lock().await;
        let next = last.checked_add(jiff::SignedDuration::from_nanos(1)).unwrap_or(*last);
        let now = active.clock.now().max(next);
        *last = now;
        let file =
            folders.save(&file_prefix, now, room, |file| self.write(active, file, content)).await?;

        let mut url = None;
        if file.is_temporary
            && let Some(schedule) = bucket
        {
            let schedule = SnapshotSchedule { file_prefix, ..schedule };
            match self.copy_to_bucket(&schedule, &file.path, now).await {
                Ok(copy) => url = Some(copy),
                Err(error) => tracing::warn!(%error, "cannot copy the safety snapshot to a bucket"),
            }
        }
        Ok(SafetySnapshot { file, url, node: self.node_name.clone() })
    }

    /// Uploads a saved file, and deletes old copies. Returns the URL of the new one.
    async fn copy_to_bucket(
        &self,
        schedule: &SnapshotSchedule,
        path: &Path,
        now: Timestamp,
    ) -> Result<String> {
        report("Copying the saved data to a bucket.".to_owned());
        let path = path.to_owned();
        let file = blocking(move || Ok(File::open(path)?)).await?;
        let bucket = self.open_bucket(schedule).await?;
        let url = bucket.upload(&schedule.file_name(now), file).await?;

        let names = bucket.names().await?;
        let times = names.iter().filter_map(|name| schedule.time_of_file(name));
        let times = times.filter(|time| *time <= now);
        // In a bucket, only the number of snapshots is limited.
        let mut all = Vec::from_iter(times.map(|time| Snapshot { time, bytes: 0 }));
        all.sort_by_key(|snapshot| snapshot.time);
        for time in retention::expired(&all, u64::MAX) {
            bucket.delete(&schedule.file_name(time)).await?;
        }
        Ok(url)
    }
}

/// Returns the start of the name of a safety snapshot.
fn file_prefix(active: &Active, purpose: Purpose, content: Content) -> String {
    // With this prefix, neither a schedule nor an unrelated cluster deletes the file.
    let id: String = active.cluster.id.chars().filter(char::is_ascii_hexdigit).collect();
    let mut prefix = format!("before-restore-{id:.8}");

    if matches!(purpose, Purpose::Recovery) {
        prefix += "-recover";
    }
    // These files must not displace verified ones.
    if matches!(content, Content::Readable) {
        prefix += "-unverified";
    }
    prefix
}

/// Returns the schedules whose destinations may take a safety snapshot.
async fn schedules(active: &Active) -> Vec<SnapshotSchedule> {
    // The schedules of a copy name the destinations of its original.
    if active.hold().closes_links() {
        return Vec::new();
    }

    // Unreadable schedules leave the folders of the node.
    let schedules = SnapshotSchedule::read_all(&TransactionView(&active.begin())).await;
    schedules.unwrap_or_default().into_values().collect()
}

/// Reports whether the storage may have more than an initialization writes.
pub(super) async fn has_user_data(active: &Active) -> bool {
    let transaction = active.barrier.begin().without_read_checks();
    let view: &dyn View = &TransactionView(&transaction);
    let Ok(mut keys) = keys_below(view, "", INITIAL_KEYS_MAX).await else { return true };
    if keys.len() == INITIAL_KEYS_MAX {
        return true;
    }

    keys.retain(|key| known_rule(key).is_none_or(|rule| rule.class != barrier::Class::Private));
    keys.retain(|key| key != window::UNDO_WINDOW_END);

    // Each key beyond the numbers in `INITIAL` is user data, and so is a changed default policy.
    let mut initial_keys = 0;
    for (prefix, most) in INITIAL {
        initial_keys += keys.iter().filter(|key| key.starts_with(prefix)).count().min(most);
    }
    if keys.len() > initial_keys {
        return true;
    }

    let Ok(Some(default)) = view.peek(DEFAULT_POLICY).await else { return true };
    let default: Value = serde_json::from_slice(&default).unwrap_or_default();
    default.get("text").and_then(Value::as_str) != Some(policy::DEFAULT)
}

fn report(progress: String) {
    tracing::info!("{progress}");
    logical::report_progress(progress);
}
