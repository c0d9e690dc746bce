//! A bounded queue of log lines, and the thread that writes them to one output.
//!
//! A write blocks while nobody reads a pipe, or while a disk hangs. Then only this thread waits.

use std::{
    collections::VecDeque,
    io, mem,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use parking_lot::{Condvar, Mutex};

/// Size of the waiting lines from which an output drops further ones.
const QUEUED_BYTES_MAX: usize = 4 << 20;

/// Number of lines that all queues have dropped.
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Returns the number of lines that standard error and the log file did not take in time.
pub(crate) fn dropped_lines() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// The sending end of a queue. After its drop, the thread writes the remaining lines and ends.
pub(super) struct Queue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    has_work: Condvar,
    is_idle: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// Size of `lines`.
    bytes: usize,
    /// Number of lines that were dropped after the last queued line. Dropping continues until half
    /// of the queue is free, so that a slow reader sees few gaps in the log.
    dropped: u64,
    /// Whether a line waits or is being written.
    is_busy: bool,
    /// Whether the [`Queue`] was dropped, so that the thread ends after the last line.
    is_closed: bool,
}

impl Queue {
    /// Starts a thread that passes each line to `write`. `output` is the name of the destination.
    pub(super) fn start(
        output: &'static str,
        mut write: impl FnMut(&[u8]) + Send + 'static,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let queue = Self(Arc::clone(&shared));
        thread::Builder::new().name("log".to_owned()).spawn(move || {
            while let Some((line, dropped)) = shared.next() {
                if dropped > 0 {
                    tracing::error!(
                        "dropped {dropped} log lines, because {output} did not take them in time; \
                         check the reader or the disk of the log, or lower the log level"
                    );
                }
                write(&line);
            }
        })?;
        Ok(queue)
    }

    /// Queues a line, or drops it if the queue is full. Never waits for the output.
    pub(super) fn push(&self, line: &[u8]) {
        let mut state = self.0.state.lock();
        if state.dropped > 0 || state.bytes >= QUEUED_BYTES_MAX {
            state.dropped += 1;
            DROPPED.fetch_add(1, Ordering::Relaxed);
            return;
        }

        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        state.is_busy = true;
        drop(state);
        self.0.has_work.notify_one();
    }

    /// Blocks until all lines are written, but at most for `limit`.
    pub(super) fn flush(&self, limit: Duration) {
        self.0.is_idle.wait_while_for(&mut self.0.state.lock(), |state| state.is_busy, limit);
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
        self.0.has_work.notify_one();
    }
}

impl Shared {
    /// Waits for the next line. Returns `None` when the queue is closed and empty.
    ///
    /// The number is that of the dropped lines if the queue accepts lines again from now on, and
    /// otherwise zero.
    fn next(&self) -> Option<(Vec<u8>, u64)> {
        let mut state = self.state.lock();
        if state.lines.is_empty() {
            state.is_busy = false;
            self.is_idle.notify_all();
        }

        self.has_work.wait_while(&mut state, |state| state.lines.is_empty() && !state.is_closed);
        let line = state.lines.pop_front()?;
        state.bytes -= line.len();
        let has_room = state.bytes <= QUEUED_BYTES_MAX / 2;
        Some((line, if has_room { mem::take(&mut state.dropped) } else { 0 }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_stalled_output_gets_the_oldest_lines_in_order() {
        let (sender, written) = mpsc::sync_channel(0);
        let queue = Queue::start("a test", move |line| sender.send(line[0]).unwrap()).unwrap();
        queue.push(&[0]);
        testkit::poll::block_until("the first write", || queue.0.state.lock().lines.is_empty());
        (1..=7).for_each(|number| queue.push(&vec![number; QUEUED_BYTES_MAX / 4]));
        queue.flush(Duration::from_millis(1));
        assert_eq!(queue.0.state.lock().dropped, 3);
        assert_eq!(written.iter().take(4).collect::<Vec<_>>(), [0, 1, 2, 3]);
        queue.push(&[8]);
        drop(queue);
        assert_eq!(written.iter().collect::<Vec<_>>(), [4, 8]);
    }
}
