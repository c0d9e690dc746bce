//! Automatic snapshots: the active node saves them when they are due, and deletes old ones.
//!
//! Each schedule has its own task, so a destination that hangs delays no other schedule. The last
//! good snapshot of each schedule is stored, so the next active node knows its age.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    Active,
    background::{StepResult, catch_panic},
};
use jiff::Timestamp;
use logical::{Error, Result, duration, is_ahead};
use metrics::gauge;
use mount::TransactionView;
use parking_lot::Mutex;
use sys::{Fault, Finding};
use tokio::{
    sync::{Notify, watch},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};

use super::{bucket, folder, key_change::LastKeyChange};
use crate::{
    Archives,
    schedule::{SavedSnapshot, ScheduleHistory, ScheduleStatus, SnapshotKind, SnapshotSchedule},
};

/// Time between two checks whether a snapshot is due.
const PERIOD: Duration = Duration::from_secs(5);
/// Time for which the keys must be unchanged before an extra snapshot. One change, such as the
/// removal of a seal, can take several commits.
const KEYS_STABLE_TIME: Duration = Duration::from_secs(5);
/// Pause after a failed attempt to save a scheduled snapshot.
const RETRY: Duration = Duration::from_secs(60);
/// Maximum time for which a new active node waits for the update of its seals before a snapshot.
const SEALS_WAIT_MAX: Duration = Duration::from_secs(30);

/// What an activation knows about the schedules.
#[derive(Default)]
pub struct Schedules {
    states: Mutex<BTreeMap<String, ScheduleState>>,
    /// Signal that a schedule was written or deleted.
    pub changed: Notify,
    /// Whether this activation has updated the seal records as far as it can.
    pub has_updated_seals: watch::Sender<bool>,
    key_change: LastKeyChange,
    /// Start of the last snapshot that was created for a client.
    pub last_download: Mutex<Option<Timestamp>>,
}

#[derive(Clone)]
struct ScheduleState {
    schedule: SnapshotSchedule,
    /// Newer than the stored history while the storage accepts no writes.
    history: ScheduleHistory,
    /// Number of failed attempts since the last one that succeeded.
    errors: u32,
    last_error: String,
    /// Time of the next attempt after a failed one.
    retry: Option<Timestamp>,
}

impl Schedules {
    /// Returns the schedules of an activation.
    pub fn of(active: &Active) -> &Self {
        active.attached()
    }

    /// Returns the names of the running schedules.
    pub fn names(&self) -> Vec<String> {
        self.states.lock().keys().cloned().collect()
    }

    /// Sets the gauges of each schedule. Until the first snapshot, the age is that of the schedule.
    pub fn set_gauges(&self, now: Timestamp) {
        for (name, state) in self.states.lock().iter() {
            let labels = [("config", name.clone())];
            gauge!("vault.autosnapshots.age_seconds", &labels).set(state.age(now));
            let interval = Duration::from_secs(state.schedule.interval);
            gauge!("vault.autosnapshots.interval_seconds", &labels).set(interval);
        }
    }

    /// Returns a condition for each schedule that fails or is overdue.
    pub fn conditions(&self, now: Timestamp) -> Vec<Finding> {
        self.states.lock().iter().filter_map(|(name, state)| state.condition(name, now)).collect()
    }

    /// Stores the state of a task, unless its schedule was changed or deleted in the meantime.
    fn update(&self, name: &str, new: &ScheduleState) {
        let mut states = self.states.lock();
        if let Some(state) = states.get_mut(name).filter(|state| state.schedule == new.schedule) {
            state.clone_from(new);
        }
    }
}

/// Runs one task for each schedule, and restarts the task when its schedule changes.
pub async fn run(active: Arc<Active>, archives: Weak<Archives>) -> Result<StepResult> {
    let mut tasks = Tasks::default();
    loop {
        // The running uploads continue after a failure.
        let pause = match tasks.update(&active, &archives).await {
            Ok(()) => RETRY,
            Err(error) => {
                let error = error.with_cause();
                tracing::error!(error, "cannot read the snapshot schedules, retrying in 5 s");
                PERIOD
            }
        };
        let _ = timeout(pause, Schedules::of(&active).changed.notified()).await;
    }
}

/// The tasks of the schedules. Dropping this value stops them.
#[derive(Default)]
struct Tasks {
    all: JoinSet<()>,
    by_name: BTreeMap<String, Task>,
}

/// The task of one schedule.
struct Task {
    /// The settings with which the task was started.
    schedule: SnapshotSchedule,
    handle: AbortHandle,
}

impl Tasks {
    /// Stops and starts tasks, so that they match the stored schedules.
    async fn update(&mut self, active: &Arc<Active>, archives: &Weak<Archives>) -> Result<()> {
        while self.all.try_join_next().is_some() {}
        let schedules = SnapshotSchedule::read_all(&TransactionView(&active.begin())).await?;

        self.by_name.retain(|name, task| {
            let is_current = schedules.get(name) == Some(&task.schedule);
            if !is_current {
                task.handle.abort();
            }
            is_current
        });
        Schedules::of(active).states.lock().retain(|name, _| schedules.contains_key(name));

        for (name, schedule) in schedules {
            let Entry::Vacant(entry) = self.by_name.entry(name.clone()) else { continue };
            let state = load(active, &name, &schedule).await?;
            Schedules::of(active).states.lock().insert(name.clone(), state.clone());

            let task = run_schedule(Arc::clone(active), archives.clone(), name, state);
            let active = Arc::clone(active);
            let task = async move { drop(active.while_leading(task).await) };
            entry.insert(Task { schedule, handle: self.all.spawn(task) });
        }
        Ok(())
    }
}

/// Returns the state in which the task of a schedule begins.
async fn load(active: &Active, name: &str, schedule: &SnapshotSchedule) -> Result<ScheduleState> {
    let known = Schedules::of(active).states.lock().get(name).cloned();
    if let Some(state) = known.filter(|state| state.schedule == *schedule) {
        return Ok(state);
    }

    let stored = ScheduleHistory::read(&TransactionView(&active.begin()), name).await?;
    // Earlier releases have stored no history.
    let history = stored.unwrap_or_else(|| ScheduleHistory::new(active.clock.now()));
    let schedule = schedule.clone();
    Ok(ScheduleState { schedule, history, errors: 0, last_error: String::new(), retry: None })
}

/// Returns the status of a snapshot schedule: its last snapshot and the time of the next one.
pub async fn status(
    active: &Active,
    name: &str,
    schedule: &SnapshotSchedule,
) -> Result<ScheduleStatus> {
    let state = load(active, name, schedule).await?;
    let now = active.clock.now();
    let regular = state.last(SnapshotKind::Regular, now).await;
    let next = state.retry_time(now).or(regular.as_ref().map(|last| state.next_after(last)));

    let extra = state.last(SnapshotKind::Extra, now).await;
    let last = regular.into_iter().chain(extra).max_by_key(|saved| saved.time);
    Ok(ScheduleStatus { last, next, errors: state.errors, last_error: state.last_error })
}

/// Saves the snapshots of one schedule, until the task is stopped.
async fn run_schedule(
    active: Arc<Active>,
    archives: Weak<Archives>,
    name: String,
    mut state: ScheduleState,
) {
    state.adopt_newest_file(&active, &name).await;
    active.hold().work_released().await;

    // After an emergency unseal or a restore, the stored seal records may not open a snapshot until
    // the node has updated them.
    let mut updated = Schedules::of(&active).has_updated_seals.subscribe();
    drop(timeout(SEALS_WAIT_MAX, updated.wait_for(|is_done| *is_done)).await);

    loop {
        // A primary can be superseded at any time.
        active.hold().work_released().await;

        let Some(archives) = archives.upgrade() else { return };
        if let Some(kind) = state.due(&archives, &active).await {
            state.attempt(&archives, &active, &name, kind).await;
        }

        drop(archives);
        sleep(PERIOD).await;
    }
}

/// Describes a failed attempt. The text of a seal's failure has its cause and its own remedy.
fn with_remedy(error: &Error) -> String {
    match error.chain::<seal::Error>().next() {
        Some(_) => error.to_string(),
        None => format!("{}; {}", error.with_cause(), Fault::BACKUP.remedy),
    }
}

impl ScheduleState {
    /// Returns the age of the last regular snapshot in whole seconds, or else that of the schedule.
    fn age(&self, now: Timestamp) -> Duration {
        let last = self.history.last.as_ref().map_or(self.history.since, |last| last.time);
        Duration::from_secs(now.duration_since(last).as_secs().try_into().unwrap_or_default())
    }

    /// Returns the condition of a schedule that fails or is overdue.
    fn condition(&self, name: &str, now: Timestamp) -> Option<Finding> {
        let subject = format!("Schedule {name}");
        if self.errors > 0 {
            let message = format!("the last attempt has failed: {}", self.last_error);
            return Some(Fault::BACKUP.about(subject, message));
        }

        let age = self.age(now);
        let interval = self.schedule.interval;
        // A snapshot is overdue if it is late by more than half an interval, and more than `RETRY`.
        let grace = (interval / 2).max(RETRY.as_secs());
        if age.as_secs() <= interval.saturating_add(grace) {
            return None;
        }

        let message = format!("the last snapshot is {} old", duration::text(age));
        Some(Fault::BACKUP_OVERDUE.about(subject, message))
    }

    /// Updates the history from the destination. The last snapshot of an earlier release is known
    /// only from its file.
    async fn adopt_newest_file(&mut self, active: &Active, name: &str) {
        let found = self.last(SnapshotKind::Regular, active.clock.now()).await;
        let found_time = found.as_ref().map(|snapshot| snapshot.time);
        let stored_time = self.history.last.as_ref().map(|snapshot| snapshot.time);

        if stored_time.is_none() || stored_time < found_time {
            self.history.last = found;
            self.store(active, name).await;
        }
    }

    /// Makes one attempt to save a snapshot, and records its result.
    async fn attempt(
        &mut self,
        archives: &Archives,
        active: &Active,
        name: &str,
        kind: SnapshotKind,
    ) {
        self.retry = Some(after(active.clock.now(), RETRY));
        match catch_panic(self.save(archives, active, name, kind)).await {
            Ok(()) => {
                self.errors = 0;
                self.last_error = String::new();
            }
            Err(error) => self.note_failure(name, &error),
        }
        Schedules::of(active).update(name, self);
    }

    fn note_failure(&mut self, schedule: &str, error: &Error) {
        let error = with_remedy(error);
        // `save` has cleared `retry` if only the deletion has failed.
        if self.retry.is_some() {
            tracing::error!(schedule, error, "cannot save a snapshot, retrying in 1 min");
        } else {
            tracing::error!(schedule, error, "cannot delete old snapshots");
        }

        self.errors = self.errors.saturating_add(1);
        self.last_error = error;
    }

    /// Returns the newest snapshot of a kind at the destination. Each node has its own folder, so
    /// there only the files count.
    async fn last(&self, kind: SnapshotKind, now: Timestamp) -> Option<SavedSnapshot> {
        if self.schedule.is_local() {
            folder::newest(&self.schedule, kind, now).await
        } else {
            last_in_bucket(&self.history, kind, now)
        }
    }

    fn next_after(&self, regular: &SavedSnapshot) -> Timestamp {
        after(regular.time, Duration::from_secs(self.schedule.interval))
    }

    fn retry_time(&self, now: Timestamp) -> Option<Timestamp> {
        self.retry.map(|retry| if is_ahead(retry, now) { now } else { retry })
    }

    /// Returns the kind of snapshot that is due, if any. An extra one is due if the destination has
    /// none with the present keys.
    async fn due(&self, archives: &Archives, active: &Active) -> Option<SnapshotKind> {
        // The time of the last key change is read before `now`, so that a new snapshot is dated
        // after the change that it contains. An error is ignored, because other health conditions
        // report a failing storage.
        let changed =
            Schedules::of(active).key_change.time(active, &archives.protection).await.ok();
        let now = active.clock.now();
        if self.retry_time(now).is_some_and(|retry| retry > now) {
            return None;
        }

        let regular = self.last(SnapshotKind::Regular, now).await;
        let Some(regular) = regular.filter(|last| self.next_after(last) > now) else {
            return Some(SnapshotKind::Regular);
        };
        // The last attempt has failed, but no regular snapshot is due. Only a success clears the
        // error, so an extra snapshot is saved.
        if self.retry.is_some() {
            return Some(SnapshotKind::Extra);
        }

        let changed =
            changed.filter(|time| regular.time < *time && after(*time, KEYS_STABLE_TIME) <= now)?;
        match self.last(SnapshotKind::Extra, now).await {
            Some(extra) if extra.time >= changed => None,
            _ => Some(SnapshotKind::Extra),
        }
    }

    /// Saves a snapshot and deletes old ones. Clears `retry` once the snapshot is saved.
    async fn save(
        &mut self,
        archives: &Archives,
        active: &Active,
        name: &str,
        kind: SnapshotKind,
    ) -> Result<()> {
        let schedule = &self.schedule;
        let bucket =
            if schedule.is_local() { None } else { Some(archives.open_bucket(schedule).await?) };
        let saved = match &bucket {
            Some(bucket) => {
                archives.save_in_bucket(active, schedule, kind, bucket.as_ref()).await?
            }
            None => archives.save_in_folder(active, schedule, kind).await?,
        };

        let time = saved.time;
        match SnapshotKind::of(time) {
            SnapshotKind::Regular => self.history = with_snapshot(&self.history, saved),
            SnapshotKind::Extra => {
                tracing::info!(
                    schedule = name,
                    url = saved.url,
                    "saved an extra snapshot with the current keys"
                );
                self.history.extra = Some(saved);
            }
        }
        self.retry = None;
        self.store(active, name).await;

        let Some(bucket) = bucket else { return Ok(()) };
        bucket::delete_old(bucket.as_ref(), schedule, self.history.since, time).await
    }

    /// Stores the history, unless the schedule was changed or deleted in the meantime.
    async fn store(&self, active: &Active, name: &str) {
        let stored = async {
            let transaction = active.begin();
            let view = TransactionView(&transaction);
            if SnapshotSchedule::read(&view, name).await?.as_ref() == Some(&self.schedule) {
                self.history.store(&view, name)?;
            }
            active.commit(transaction).await
        };
        if let Err(error) = stored.await {
            tracing::warn!(
                schedule = name,
                error = error.with_cause(),
                "cannot store the time of the last snapshot; the next active node may save one early"
            );
        }
        Schedules::of(active).update(name, self);
    }
}

/// Returns the last snapshot at the present destination, unless a wrong clock has dated it.
fn last_in_bucket(
    history: &ScheduleHistory,
    kind: SnapshotKind,
    now: Timestamp,
) -> Option<SavedSnapshot> {
    let last = if kind == SnapshotKind::Extra { &history.extra } else { &history.last };
    let last = last.as_ref()?;

    let is_at_destination = last.time >= history.since || is_ahead(history.since, now);
    if !is_at_destination || is_ahead(last.time, now) {
        return None;
    }
    Some(last.clone())
}

/// Returns the history after a regular snapshot.
///
/// If the snapshot is slightly older than `since`, the clocks of two nodes differ, and `since`
/// moves back. It never moves far, because it protects the older objects of other servers from
/// deletion.
fn with_snapshot(history: &ScheduleHistory, saved: SavedSnapshot) -> ScheduleHistory {
    let since = history.since;
    let since = if is_ahead(since, saved.time) { since } else { since.min(saved.time) };
    ScheduleHistory { since, last: Some(saved), extra: None }
}

fn after(time: Timestamp, pause: Duration) -> Timestamp {
    time.saturating_add(pause).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::{
        SavedSnapshot, ScheduleHistory, ScheduleState, Schedules, SnapshotKind::Regular,
        SnapshotSchedule, Timestamp, last_in_bucket, with_snapshot,
    };

    #[test]
    fn a_schedule_is_overdue_after_half_an_interval_more() {
        let schedules = Schedules::default();
        let state = ScheduleState {
            schedule: SnapshotSchedule { interval: 3600, ..SnapshotSchedule::default() },
            history: ScheduleHistory::new(Timestamp::UNIX_EPOCH),
            errors: 0,
            last_error: String::new(),
            retry: None,
        };
        schedules.states.lock().insert("hourly".to_owned(), state);
        let at = |second| schedules.conditions(Timestamp::from_second(second).unwrap());
        assert_eq!(at(5400), []);
        assert_eq!(at(5401)[0].code, "backup-overdue");
    }

    #[test]
    fn a_wrong_clock_neither_stops_a_schedule_nor_lets_it_delete_older_objects() {
        let at = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        let mut history = ScheduleHistory::new(at(1000));
        for (now, since) in [(999, 999), (10, 999), (1100, 999)] {
            assert!(
                last_in_bucket(&history, Regular, at(now)).is_none(),
                "nothing is due at {now}"
            );
            history = with_snapshot(&history, SavedSnapshot { url: String::new(), time: at(now) });
            assert_eq!(history.since, at(since));
            assert!(
                last_in_bucket(&history, Regular, at(now)).is_some(),
                "a second one is due at {now}"
            );
        }
    }
}
