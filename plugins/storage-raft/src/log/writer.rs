//! The thread that writes groups of records to the files of the Raft log.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use crate::log::{
    error::LogError,
    queue::Group,
    segment::{Segment, SegmentId},
    shared::SharedLog,
};

/// Pause after each sync while the next Raft log segment is allocated. It leaves the disk free for
/// the log writer.
const ALLOCATION_PAUSE: Duration = Duration::from_millis(4);

/// Background work, such as creating a log file, that must not delay the next write.
pub(super) type Job = Box<dyn FnOnce() + Send>;

/// Writes the queued groups of log records to the files of the log.
pub(super) struct Writer {
    shared: Arc<SharedLog>,
    /// Receiver for the next Raft log segment, which a background job allocates.
    next_segment: Option<mpsc::Receiver<Result<Segment, LogError>>>,
    /// Slows down the allocation of the next Raft log segment. Dropping this sender lets the
    /// allocation run without pauses.
    throttle: Option<mpsc::Sender<()>>,
}

impl Writer {
    pub(super) fn new(shared: Arc<SharedLog>) -> Self {
        Self { shared, next_segment: None, throttle: None }
    }

    /// Writes groups of records until the Raft log is closed or has failed. Returns after all jobs
    /// that create or delete log files have ended.
    pub(super) fn run(mut self) {
        thread::scope(|scope| {
            while let Some(group) = self.shared.next_group() {
                self.process(group, &|job| spawn_job(scope, job));
            }

            // The scope waits for a running allocation, so that must not pause any more.
            self.throttle = None;
        });
    }

    /// Writes a group of log records and calls its callbacks.
    pub(super) fn process(&mut self, group: Group, start_job: &dyn Fn(Job)) {
        let shared = self.shared.clone();
        if let Err(error) = shared.timer.measure(|| self.write(&group, start_job)) {
            return self.shared.fail(&error, group.callbacks);
        }

        let durable = group.end();
        for callback in group.callbacks {
            callback(Ok(()));
        }

        let cache = self.shared.sizes.cache;
        self.shared.with(|log| log.contents.shrink_cache(durable, cache));
        // Only now is the purge durable. Without it, recovery would report the files as missing.
        self.remove_before(group.first_needed_segment, start_job);
    }

    /// Writes and syncs a group, and makes sure that the next segment is being allocated.
    fn write(&mut self, group: &Group, start_job: &dyn Fn(Job)) -> Result<(), LogError> {
        let segment = self.shared.with(|log| log.segments.get(&group.segment.number).cloned());
        debug_assert!(segment.is_some() || group.start == 0, "a new segment begins with a group");
        let segment = match segment {
            Some(segment) => segment,
            None => self.start_segment(group.segment)?,
        };

        if self.next_segment.is_none() {
            self.prepare_next_segment(group.segment, start_job);
        }
        // The next segment must be ready before this one is full. So its allocation stops pausing
        // when three quarters of this segment are used.
        if group.start > self.shared.sizes.segment / 4 * 3 {
            self.throttle = None;
        }

        segment.write(group.start, &group.bytes)
    }

    /// Adds the prepared segment to the log. Waits for its allocation, or repeats a failed one.
    fn start_segment(&mut self, id: SegmentId) -> Result<Arc<Segment>, LogError> {
        self.throttle = None;
        let prepared = self.next_segment.take().and_then(|next| next.recv().ok());
        let segment = match prepared {
            Some(Ok(segment)) => segment,
            // If the disk was full, there may be space now.
            _ => Segment::allocate(&*self.shared.disk, id, self.shared.sizes.segment, || {})?,
        };

        debug_assert_eq!(segment.id, id, "the log uses its segments in their order");
        let segment = Arc::new(segment);
        self.shared.with(|log| log.segments.insert(id.number, segment.clone()));
        Ok(segment)
    }

    /// Starts a job that allocates the Raft log segment after `current`.
    fn prepare_next_segment(&mut self, current: SegmentId, start_job: &dyn Fn(Job)) {
        let next = SegmentId { number: current.number + 1, ..current };
        let (sender, receiver) = mpsc::sync_channel(1);
        self.next_segment = Some(receiver);

        // Nothing is ever sent on this channel. `recv_timeout` sleeps while the sender exists, and
        // returns at once after the sender is dropped.
        let (throttle, throttled) = mpsc::channel();
        self.throttle = Some(throttle);
        let pause = move || throttled.recv_timeout(ALLOCATION_PAUSE).unwrap_or_default();

        let shared = self.shared.clone();
        start_job(Box::new(move || {
            let segment = Segment::allocate(&*shared.disk, next, shared.sizes.segment, pause);
            if let Err(error) = &segment {
                tracing::warn!(
                    "storage \"raft\": cannot prepare the next log file, so writes may fail when \
                     the current one is full; check the disk: {error}"
                );
            }
            sender.send(segment).ok();
        }));
    }

    /// Deletes the Raft log segments before this one. If that fails or a crash prevents it,
    /// recovery ignores their entries.
    fn remove_before(&self, segment: u32, start_job: &dyn Fn(Job)) {
        let obsolete = self.shared.with(|log| log.remove_before(segment));
        if obsolete.is_empty() {
            return;
        }

        let shared = self.shared.clone();
        start_job(Box::new(move || {
            for segment in obsolete.into_values() {
                if let Err(error) = shared.disk.remove(&segment.id.file_name()) {
                    let path = segment.path.display();
                    tracing::warn!(
                        "storage \"raft\": cannot delete the obsolete log file {path}, which still \
                         uses disk space: {error}"
                    );
                }
            }
        }));
    }
}

/// Runs a job on a thread of its own. Drops the job if the thread cannot be started.
fn spawn_job<'scope>(scope: &'scope thread::Scope<'scope, '_>, job: Job) {
    let builder = thread::Builder::new().name("raft-log-files".to_owned());
    if let Err(error) = builder.spawn_scoped(scope, job) {
        tracing::warn!(
            "storage \"raft\": cannot start the thread that creates and deletes log files, so a \
             write may be delayed or old files may remain: {error}"
        );
    }
}
