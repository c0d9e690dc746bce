//! The threads that run the functions of a native plugin.
//!
//! Any call may block, so each queued job needs a thread that is not busy with another call.
//! Tokio's blocking pool wakes or starts one for every job, even while threads woken earlier have
//! no job left. With short calls, it therefore grows to its limit and mostly switches between
//! threads.

use std::{
    collections::VecDeque,
    io,
    ops::ControlFlow,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread,
    time::Duration,
};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Nice value that lowers the priority of the plugin's threads. If a plugin loops on many threads,
/// the server's own threads still get the processor at once.
const NICE: i32 = 5;
/// Time without a job after which a thread ends.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// A pool that starts threads on demand, and ends idle ones.
pub(super) struct Threads {
    name: String,
    count_max: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Box<dyn FnOnce() + Send>>,
    /// The sleeping threads. The last one is woken first, because its stack is still in the cache.
    idle: Vec<Arc<Condvar>>,
    /// Number of threads that were woken or started, and have not looked for a job yet.
    waking: usize,
    /// Number of running threads.
    count: usize,
    /// Number of threads that stay although they are idle.
    count_min: usize,
}

impl Threads {
    /// Creates a pool with one thread, so that jobs run even if the system refuses further threads.
    pub(super) fn new(plugin: &str, count_max: usize) -> io::Result<Self> {
        let state = Arc::new(Mutex::new(State { count_min: 1, ..State::default() }));
        let threads = Self { name: format!("plugin-{plugin}"), count_max, state };
        threads.start(&mut threads.state.lock())?;
        Ok(threads)
    }

    /// Lets the last thread end too, because the server has replaced the plugin.
    pub(super) fn retire(&self) {
        self.state.lock().count_min = 0;
    }

    /// Queues a job. It waits for other jobs only if the pool cannot grow.
    pub(super) fn run(&self, job: impl FnOnce() + Send + 'static) {
        let mut state = self.state.lock();
        state.jobs.push_back(Box::new(job));

        // The threads that are waking up suffice for all queued jobs.
        if state.jobs.len() <= state.waking {
            return;
        }

        if let Some(idle) = state.idle.pop() {
            state.waking += 1;
            drop(state);
            idle.notify_one();
            return;
        }

        // Earlier jobs need a thread too if the system has refused theirs.
        while state.waking < state.jobs.len() && state.count < self.count_max {
            if self.start(&mut state).is_err() {
                return;
            }
        }
    }

    /// Starts a thread, which counts as waking until it looks for its first job.
    fn start(&self, state: &mut State) -> io::Result<()> {
        let shared = Arc::clone(&self.state);
        thread::Builder::new().name(self.name.clone()).spawn(move || work(&shared))?;

        state.count += 1;
        state.waking += 1;
        Ok(())
    }
}

/// Runs queued jobs on a thread of the pool, and sleeps while there are none.
fn work(state: &Mutex<State>) {
    let _ = rustix::process::nice(NICE);
    let woken = Arc::new(Condvar::new());

    let mut state = state.lock();
    loop {
        state.waking -= 1;
        while let Some(job) = state.jobs.pop_front() {
            // The panic hook reports a panic. The thread must go on, because the pool counts it.
            MutexGuard::unlocked(&mut state, || _ = catch_unwind(AssertUnwindSafe(job)));
        }

        if wait_for_job(&mut state, &woken).is_break() {
            return;
        }
    }
}

/// Sleeps until [`Threads::run`] wakes this thread for a job. Returns `Break` if the thread has
/// been idle for [`IDLE_MAX`] and must end.
fn wait_for_job(state: &mut MutexGuard<'_, State>, woken: &Arc<Condvar>) -> ControlFlow<()> {
    state.idle.push(Arc::clone(woken));

    loop {
        let has_timed_out = woken.wait_for(state, IDLE_MAX).timed_out();

        // `run` removes a thread from the idle list when it has a job for it. Only that list is
        // reliable, because the notification can arrive just after the timeout.
        let Some(position) = state.idle.iter().position(|it| Arc::ptr_eq(it, woken)) else {
            return ControlFlow::Continue(());
        };
        if has_timed_out && state.count > state.count_min {
            state.idle.remove(position);
            state.count -= 1;
            return ControlFlow::Break(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, time::Duration};

    use super::Threads;

    fn check_next_job_runs(threads: &Threads) {
        let (sender, done) = mpsc::channel();
        threads.run(move || sender.send(()).unwrap());
        done.recv_timeout(Duration::from_secs(60)).unwrap();
    }

    #[test]
    fn a_thread_survives_a_panic() {
        let threads = Threads::new("panicking", 1).unwrap();
        threads.run(|| panic!("a fault of the host"));
        check_next_job_runs(&threads);
    }

    #[test]
    fn no_job_waits_once_the_pool_can_grow_again() {
        let mut threads = Threads::new("limited", 1).unwrap();
        let mut senders = Vec::new();
        for _ in 0..3 {
            let (sender, end) = mpsc::channel::<()>();
            senders.push(sender);
            threads.run(move || _ = end.recv());
        }

        threads.count_max = senders.len() + 1;
        check_next_job_runs(&threads);
    }
}
