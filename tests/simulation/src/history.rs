//! Records the requests of clients, and checks that they are linearizable.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::timeout;
pub use workload::history::Outcome;
use workload::history::{self, Event};

use crate::{Process, now};

/// The keys that clients use. With few of them, clients often use the same one.
pub const KEYS: [&str; 2] = ["a", "b"];
/// Time after which a client gives up. The server continues the request.
const PATIENCE: Duration = Duration::from_secs(3);

/// The operations of all clients, each with its key. A clone has the same ones.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<Vec<(&'static str, Event)>>>);

impl History {
    /// Runs a request in a process, and records its outcome, or `unanswered` until it has one.
    pub async fn record(
        &self,
        process: &Process,
        key: &'static str,
        unanswered: Option<Outcome>,
        request: impl Future<Output = Option<Outcome>> + Send + 'static,
    ) {
        let begin = nanos(now());
        let event = |outcome, end| Event { node: process.machine().0, begin, end, outcome };
        if let Some(outcome) = unanswered {
            self.0.lock().push((key, event(outcome, u64::MAX)));
        }

        if let Ok(Some(Some(outcome))) = timeout(PATIENCE, process.run(request)).await {
            let mut events = self.0.lock();
            events.retain(|(_, it)| it.begin != begin);
            events.push((key, event(outcome, nanos(now()))));
        }
    }

    /// Reports whether each key has been written by a request that began after a time.
    pub fn has_writes_since(&self, time: Duration) -> bool {
        let written = self.written_since(time);
        KEYS.iter().all(|key| written.contains(key))
    }

    /// Returns the keys of the acknowledged writes that began after a time.
    pub fn written_since(&self, time: Duration) -> Vec<&'static str> {
        let events = self.0.lock();
        let recent = events.iter().rev().take_while(|(_, it)| it.end > nanos(time));
        let writes = recent.filter(|(_, it)| {
            it.begin > nanos(time) && matches!(it.outcome, Outcome::Written { .. })
        });

        writes.map(|(key, _)| *key).collect()
    }

    /// Fails unless the history of each key is linearizable. A lost write shows as an old state.
    pub fn check(&self) {
        let events = self.0.lock();
        for key in KEYS {
            let of_key = events.iter().filter(|(own, _)| *own == key).map(|(_, it)| it.clone());
            if let Err(why) = history::check(&of_key.collect::<Vec<_>>()) {
                panic!("the key {key} is not linearizable: {why}");
            }
        }
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap()
}
