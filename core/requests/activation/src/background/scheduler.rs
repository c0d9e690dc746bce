//! Concurrent background work with one queue for each destination.
//!
//! A destination whose calls hang fills only its own queue. Each queue may always run one job. Further
//! jobs need shared slots, half of which are reserved for queues whose last job has ended quickly.
//!
//! `fair::KeyedLimiter` does not fit here, because it needs a future for each waiting job.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use tokio::task::{Id, JoinSet};

/// Maximum number of running jobs of one queue.
pub const RUNNING_PER_QUEUE_MAX: usize = 16;

/// Maximum number of running jobs of all queues, besides the first job of each.
const SHARED_MAX: usize = 256;

/// Time from which a job counts as slow. It is below the timeouts of calls to other systems.
const SLOW_TIME: Duration = Duration::from_secs(5);

/// Runs jobs of the type `T` in separate tasks. Dropping the scheduler cancels them.
pub(crate) struct Scheduler<T, R = ()> {
    run: Box<dyn Fn(T) -> BoxFuture<'static, R> + Send + Sync>,
    /// The queues that have running jobs, by name.
    queues: HashMap<String, Queue<T>>,
    /// The waiting jobs of all queues.
    waiting: BTreeSet<T>,
    tasks: JoinSet<R>,
    started: HashMap<Id, StartedJob>,
    slow_time: Duration,
}

struct StartedJob {
    /// Name of the job's queue.
    name: String,
    start: Instant,
}

struct Queue<T> {
    running: usize,
    waiting: VecDeque<T>,
    /// Whether the last job has ended within [`SLOW_TIME`].
    is_quick: bool,
}

impl<T: Clone + Ord, R: Send + 'static> Scheduler<T, R> {
    /// Creates a scheduler that passes each job to `run`.
    pub(crate) fn new<F>(run: impl Fn(T) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = R> + Send + 'static,
    {
        Self {
            run: Box::new(move |job| Box::pin(run(job))),
            queues: HashMap::new(),
            waiting: BTreeSet::new(),
            tasks: JoinSet::new(),
            started: HashMap::new(),
            slow_time: SLOW_TIME,
        }
    }

    /// Adds a job to the queue `name`, unless an equal job waits already.
    pub(crate) fn add(&mut self, name: &str, job: T) {
        if self.waiting.insert(job.clone()) {
            let empty = || Queue { running: 0, waiting: VecDeque::new(), is_quick: false };
            self.queues.entry(name.to_owned()).or_insert_with(empty).waiting.push_back(job);
            self.start_jobs(name);
        }
    }

    /// Waits until a job has ended, and starts the next ones of its queue. Returns the job's result,
    /// or `None` after a panic. Never returns if no job runs. Cancelling this call loses no job.
    pub(crate) async fn advance(&mut self) -> Option<R> {
        let (task, result) = match self.tasks.join_next_with_id().await {
            Some(Ok((task, result))) => (task, Some(result)),
            Some(Err(panic)) => (panic.id(), None),
            None => return std::future::pending().await,
        };

        if let Some(StartedJob { name, start }) = self.started.remove(&task)
            && let Some(queue) = self.queues.get_mut(&name)
        {
            queue.running -= 1;
            queue.is_quick = start.elapsed() < self.slow_time;
            self.start_jobs(&name);
        }
        result
    }

    /// Reports whether all jobs have ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Returns the number of jobs that have not started.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Starts the waiting jobs of a queue, as far as the limits allow. Removes the queue if none
    /// runs.
    fn start_jobs(&mut self, name: &str) {
        // The first job of each queue needs no shared slot. So `tasks.len() - first_jobs` shared
        // slots are in use.
        let first_jobs = self.queues.len();
        let Some(queue) = self.queues.get_mut(name) else { return };
        let shared = if queue.is_quick { SHARED_MAX } else { SHARED_MAX / 2 };

        while queue.running < RUNNING_PER_QUEUE_MAX
            && (queue.running == 0 || self.tasks.len() < first_jobs + shared)
            && let Some(job) = queue.waiting.pop_front()
        {
            self.waiting.remove(&job);
            queue.running += 1;
            let task = self.tasks.spawn((self.run)(job)).id();
            self.started.insert(task, StartedJob { name: name.to_owned(), start: Instant::now() });
        }

        if queue.running == 0 {
            self.queues.remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hanging_queues_are_bounded_and_leave_room_for_quick_ones() {
        for (slow_time, running) in [(Duration::MAX, RUNNING_PER_QUEUE_MAX), (Duration::ZERO, 1)] {
            let mut scheduler = Scheduler::new(|(queue, job): (usize, usize)| async move {
                if queue > 0 {
                    std::future::pending::<()>().await;
                }
                assert_ne!(job, 1, "on purpose");
            });
            scheduler.slow_time = slow_time;
            for queue in (0..=300).rev() {
                for job in (0..50).chain(20..50) {
                    scheduler.add(&queue.to_string(), (queue, job));
                }
            }
            let hanging = 300 + SHARED_MAX / 2;
            assert_eq!(scheduler.tasks.len(), hanging + 1);
            scheduler.advance().await;
            assert_eq!(scheduler.tasks.len(), hanging + running);
            for _ in 1..50 {
                scheduler.advance().await;
            }
            assert_eq!((scheduler.queues.len(), scheduler.waiting()), (300, 300 * 50 - hanging));
        }
    }
}
