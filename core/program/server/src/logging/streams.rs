//! The queues of the clients that follow the log through `sys/monitor`.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use bytes::Bytes;
use node::LogQuery;
use serde_json::json;
use tokio::sync::mpsc;
use tracing::{Level, level_filters::LevelFilter};

/// Maximum number of clients that follow the log.
const STREAMS_MAX: usize = 16;
/// Maximum number of lines that wait for one client.
const QUEUED_LINES_MAX: usize = 512;
/// Maximum size of a line for a client. A longer line counts as dropped.
const LINE_BYTES_MAX: usize = 16 << 10;

/// The sending ends of all queues, the oldest first.
pub(super) struct Streams(Vec<Sender>);

struct Sender {
    query: LogQuery,
    /// Each line has the number of lines that were dropped directly before it.
    lines: mpsc::Sender<(u64, Bytes)>,
    /// Number of lines that were dropped after the last queued one.
    dropped: Arc<AtomicU64>,
}

/// The receiving end of a client's queue.
pub(super) struct Receiver {
    is_json: bool,
    lines: mpsc::Receiver<(u64, Bytes)>,
    dropped: Arc<AtomicU64>,
    /// Whether the client has got the notice that its stream ends.
    has_ended: bool,
}

impl Streams {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Adds a queue. At the limit, the oldest queue ends. Refusing the new one could lock operators
    /// out, because the server notices a closed HTTP/1 connection only when it writes a line.
    pub(super) fn add(&mut self, query: LogQuery) -> Receiver {
        if self.0.len() >= STREAMS_MAX {
            self.0.remove(0);
        }

        let (sender, lines) = mpsc::channel(QUEUED_LINES_MAX);
        let dropped = Arc::default();
        self.0.push(Sender { query, lines: sender, dropped: Arc::clone(&dropped) });
        Receiver { is_json: query.is_json, lines, dropped, has_ended: false }
    }

    /// Removes the queue of a client. The counter that both ends share identifies the queue.
    pub(super) fn remove(&mut self, receiver: &Receiver) {
        self.0.retain(|sender| !Arc::ptr_eq(&sender.dropped, &receiver.dropped));
    }

    /// Returns the most detailed level that a client wants in this format.
    pub(super) fn level(&self, is_json: bool) -> LevelFilter {
        let queries = self.0.iter().map(|sender| sender.query).filter(|it| it.is_json == is_json);
        queries.map(|query| query.level).max().unwrap_or(LevelFilter::OFF)
    }

    /// Queues a line for each client that wants it. Never waits for a client.
    pub(super) fn send(&self, level: Level, is_json: bool, line: &[u8]) {
        let line = Bytes::copy_from_slice(line);
        for sender in
            self.0.iter().filter(|it| it.query.is_json == is_json && level <= it.query.level)
        {
            match sender.lines.try_reserve() {
                Ok(slot) if line.len() <= LINE_BYTES_MAX => {
                    slot.send((sender.dropped.swap(0, Ordering::Relaxed), line.clone()));
                }
                _ => _ = sender.dropped.fetch_add(1, Ordering::Relaxed),
            }
        }
    }
}

impl Receiver {
    /// Returns the next line, with a notice in the place of dropped lines.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let (dropped, line) = match self.lines.poll_recv(context) {
            Poll::Ready(Some((0, line))) => return Poll::Ready(Some(line)),
            Poll::Ready(Some(queued)) => queued,
            // Only `Streams::add` closes a queue, to make room for a new client.
            Poll::Ready(None) if self.has_ended => return Poll::Ready(None),
            Poll::Ready(None) => {
                self.has_ended = true;
                let text = format!("this stream ends, because {STREAMS_MAX} newer ones are open");
                return Poll::Ready(Some(self.notice(&text).into()));
            }
            // No later line may come to carry the count, so the drops are reported now.
            Poll::Pending => match self.dropped.swap(0, Ordering::Relaxed) {
                0 => return Poll::Pending,
                dropped => (dropped, Bytes::new()),
            },
        };

        let text = format!(
            "dropped {dropped} lines that were too long or that the client did not read in time"
        );
        Poll::Ready(Some([self.notice(&text).as_bytes(), &line].concat().into()))
    }

    /// Formats a warning for this client like a line of the log.
    fn notice(&self, text: &str) -> String {
        let now = format!("{:.6}", jiff::Timestamp::now());
        if !self.is_json {
            return format!("{now}  WARN monitor: {text}\n");
        }
        let fields = json!({ "message": text });
        let line =
            json!({"timestamp": now, "level": "WARN", "fields": fields, "target": "monitor"});
        format!("{line}\n")
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    const QUERY: LogQuery = LogQuery { level: LevelFilter::INFO, is_json: false };

    fn read(receiver: &mut Receiver) -> String {
        let mut text = Vec::new();
        while let Poll::Ready(Some(line)) = receiver.poll(&mut Context::from_waker(Waker::noop())) {
            text.extend(line);
        }
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn a_slow_client_loses_lines_and_gets_a_notice() {
        let mut streams = Streams::new();
        let mut receiver = streams.add(QUERY);
        streams.send(Level::DEBUG, false, b"too detailed\n");
        streams.send(Level::INFO, true, b"other format\n");
        streams.send(Level::INFO, false, &vec![b'a'; LINE_BYTES_MAX + 1]);
        (0..QUEUED_LINES_MAX + 3).for_each(|_| streams.send(Level::INFO, false, b"line\n"));
        let text = read(&mut receiver);
        assert_eq!(text.lines().count(), QUEUED_LINES_MAX + 2);
        assert!(text.lines().next().unwrap().contains("dropped 1 lines"));
        assert!(text.lines().last().unwrap().contains("dropped 3 lines"));
    }

    #[test]
    fn the_oldest_stream_ends_at_the_limit() {
        let mut streams = Streams::new();
        let mut receivers: Vec<_> = (0..=STREAMS_MAX).map(|_| streams.add(QUERY)).collect();
        streams.send(Level::WARN, false, b"line\n");
        assert!(read(&mut receivers[0]).ends_with("16 newer ones are open\n"));
        assert_eq!(read(&mut receivers[1]), "line\n");
        receivers.iter().for_each(|receiver| streams.remove(receiver));
        assert_eq!(streams.level(false), LevelFilter::OFF);
    }
}
