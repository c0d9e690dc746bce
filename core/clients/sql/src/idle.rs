//! The idle connections of a pool, and their timeout.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    time::{Instant, sleep_until},
};

/// Time after which an idle connection is closed. Small databases accept about 25 connections, and
/// other nodes and applications need them after a burst.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A stack of idle connections, which drops them after ten seconds.
///
/// The most recently used connection stays, so that its pool works while the database is full.
pub struct IdleConnections<T> {
    stack: Arc<Mutex<Stack<T>>>,
    count_max: usize,
}

struct Stack<T> {
    /// Connections with the end of their timeout, the earliest first.
    entries: Vec<(T, Instant)>,
    /// Whether a task runs [`expire`].
    has_timer: bool,
}

impl<T: Send + 'static> IdleConnections<T> {
    /// Creates a stack for at most `count_max` connections.
    pub fn new(count_max: usize) -> Self {
        let stack = Stack { entries: Vec::new(), has_timer: false };
        Self { stack: Arc::new(Mutex::new(stack)), count_max }
    }

    /// Keeps a connection, or drops it if the stack is full.
    pub fn push(&self, connection: T) {
        let mut stack = self.stack.lock();
        if stack.entries.len() < self.count_max {
            stack.entries.push((connection, Instant::now() + IDLE_TIMEOUT));
        }
        if stack.entries.len() > 1
            && !stack.has_timer
            && let Ok(runtime) = Handle::try_current()
        {
            stack.has_timer = true;
            runtime.spawn(expire(Arc::downgrade(&self.stack)));
        }
    }

    /// Takes the most recently used connection that is usable, and drops those above it. With this
    /// order, a light load lets the surplus connections expire.
    pub fn pop(&self, is_usable: impl FnMut(&T) -> bool) -> Option<T> {
        let mut stack = self.stack.lock();
        std::iter::from_fn(|| Some(stack.entries.pop()?.0)).find(is_usable)
    }

    /// Removes all connections and returns them.
    pub fn clear(&self) -> Vec<T> {
        self.stack.lock().entries.drain(..).map(|(connection, _)| connection).collect()
    }
}

impl<T> Stack<T> {
    /// Drops the expired connections, except the most recently used one. Returns the time of the
    /// next check, if one is necessary.
    fn drop_expired(&mut self, now: Instant) -> Option<Instant> {
        let expired = self.entries.partition_point(|(_, end)| *end <= now);
        self.entries.drain(..expired.min(self.entries.len().saturating_sub(1)));

        self.has_timer = self.entries.len() > 1;
        if self.has_timer { self.entries.first().map(|(_, end)| *end) } else { None }
    }
}

/// Runs the timer task. It ends when at most one connection is left, or the stack is dropped.
async fn expire<T>(stack: Weak<Mutex<Stack<T>>>) {
    while let Some(next) =
        stack.upgrade().and_then(|stack| stack.lock().drop_expired(Instant::now()))
    {
        sleep_until(next).await;
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, IdleConnections, Instant, Stack};

    #[tokio::test]
    async fn a_pool_without_calls_drops_the_connections_of_each_burst() {
        let idle = IdleConnections::new(8);
        for _ in 0..2 {
            let (connection, closed) = tokio::sync::oneshot::channel::<()>();
            idle.push(Some(connection));
            idle.push(None);
            let soon = Instant::now() + Duration::from_millis(5);
            idle.stack.lock().entries.iter_mut().for_each(|entry| entry.1 = soon);
            tokio::time::timeout(Duration::from_secs(60), closed).await.unwrap().unwrap_err();
            assert_eq!(idle.stack.lock().entries.len(), 1);
        }
    }

    #[test]
    fn expired_connections_are_dropped_except_the_last() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let entries = [1, 2, 3, 4].map(|end| (end, at(end))).into();
        let mut stack = Stack { entries, has_timer: true };
        for (now, left, next) in
            [(0, &[1, 2, 3, 4][..], Some(1)), (2, &[3, 4], Some(3)), (9, &[4], None)]
        {
            assert_eq!(stack.drop_expired(at(now)), next.map(at));
            assert_eq!(stack.entries.iter().map(|entry| entry.0).collect::<Vec<_>>(), left);
            assert_eq!(stack.has_timer, next.is_some());
        }
    }
}
