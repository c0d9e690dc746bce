//! A document of another system that is fetched on demand, with a rate limit.
//!
//! Logins need no token, so anybody can send a JWT with an unknown key. The limit protects the issuer
//! from such clients. Only one fetch runs at a time, and those who wait for it share its result.

use std::{
    borrow::Cow,
    sync::Arc,
    time::{Duration, Instant},
};

use logical::{Code, Error, Result};
use parking_lot::Mutex;

/// Time after which a document is fetched again, so that a withdrawn key stops working.
const AGE_MAX: Duration = Duration::from_secs(3600);
/// Time for which an old document is used after a failed fetch, before the next attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// Number of fetches that may follow each other at once.
const BURST_MAX: u32 = 5;
/// Time between fetches after a burst.
const INTERVAL: Duration = Duration::from_secs(5);

/// The latest version of a document, and the state of its rate limit.
pub(super) struct Cached<T> {
    state: Mutex<State<T>>,
    /// Held during a fetch.
    fetching: tokio::sync::Mutex<()>,
}

struct State<T> {
    document: Option<Arc<T>>,
    /// Time at which the document is fetched again.
    due: Instant,
    /// Time at which the rate limit allows a whole burst again.
    burst_restored_at: Instant,
    /// Number of fetches that have ended.
    fetches: u64,
    /// Error of the last fetch, if it has failed.
    failure: Option<Cow<'static, str>>,
}

impl<T> Cached<T> {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let state =
            State { document: None, due: now, burst_restored_at: now, fetches: 0, failure: None };
        Self { state: Mutex::new(state), fetching: tokio::sync::Mutex::new(()) }
    }

    /// Returns the last document, whatever its age is.
    pub(super) fn last(&self) -> Option<Arc<T>> {
        self.state.lock().document.clone()
    }

    /// Returns the document. An old one is used while it is being fetched, or cannot be fetched.
    pub(super) async fn get(&self, fetch: impl Future<Output = Result<T>>) -> Result<Arc<T>> {
        let Some(known) = self.last() else { return self.fetch(None, fetch).await };
        if !self.state.lock().take_due(Instant::now()) {
            return Ok(known);
        }
        Ok(self.refresh(&known, fetch).await.unwrap_or(known))
    }

    /// Returns a newer document than `known`, or `known` itself if the rate limit is reached.
    pub(super) async fn refresh(
        &self,
        known: &Arc<T>,
        fetch: impl Future<Output = Result<T>>,
    ) -> Result<Arc<T>> {
        self.fetch(Some(known), fetch).await
    }

    /// Fetches the document, unless another caller has replaced `known` or the rate limit is
    /// reached. Returns the result of the latest fetch, which may be an error.
    async fn fetch(
        &self,
        known: Option<&Arc<T>>,
        fetch: impl Future<Output = Result<T>>,
    ) -> Result<Arc<T>> {
        let seen = self.state.lock().fetches;
        let _fetching = self.fetching.lock().await;

        // A fetch that has ended during the wait for the lock answers this caller too.
        let may_fetch = {
            let mut state = self.state.lock();
            let is_unchanged = state.document.as_ref().map(Arc::as_ptr) == known.map(Arc::as_ptr);
            state.fetches == seen && is_unchanged && state.take_fetch(Instant::now())
        };
        if may_fetch {
            let result = fetch.await;
            self.state.lock().record_fetch(result, Instant::now());
        }

        let state = self.state.lock();
        match (&state.failure, &state.document) {
            (None, Some(document)) => Ok(Arc::clone(document)),
            (failure, _) => {
                let text = failure.clone().unwrap_or("the issuer has not answered yet".into());
                Err(Error::new(Code::Upstream, text))
            }
        }
    }
}

impl<T> State<T> {
    /// Reports whether the document is too old. Only one caller in each [`RETRY_PAUSE`] gets
    /// `true`, and the others go on with the old document.
    fn take_due(&mut self, now: Instant) -> bool {
        let is_due = self.due <= now;
        if is_due {
            self.due = now + RETRY_PAUSE;
        }
        is_due
    }

    /// Reports whether the rate limit allows a fetch, and counts it. Each fetch moves
    /// `burst_restored_at` one interval into the future, up to [`BURST_MAX`] intervals from now.
    fn take_fetch(&mut self, now: Instant) -> bool {
        let burst_restored_at = self.burst_restored_at.max(now) + INTERVAL;
        let is_allowed = burst_restored_at <= now + INTERVAL * BURST_MAX;
        if is_allowed {
            self.burst_restored_at = burst_restored_at;
        }
        is_allowed
    }

    fn record_fetch(&mut self, result: Result<T>, now: Instant) {
        self.fetches += 1;
        match result {
            Ok(document) => {
                self.document = Some(Arc::new(document));
                self.failure = None;
                self.due = now + AGE_MAX;
            }
            Err(error) => self.failure = Some(error.public),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn fetched(number: u32) -> Result<u32> {
        tokio::task::yield_now().await;
        Ok(number)
    }

    async fn failed() -> Result<u32> {
        tokio::task::yield_now().await;
        Err(Error::invalid("down"))
    }

    #[test]
    fn a_burst_of_fetches_is_followed_by_one_in_each_interval() {
        let mut state = Cached::<u32>::new().state.into_inner();
        let start = Instant::now();
        let mut allowed = |now| (0..100).filter(|_| state.take_fetch(now)).count();
        assert_eq!([start, start + INTERVAL, start + AGE_MAX].map(&mut allowed), [5, 1, 5]);
    }

    #[tokio::test]
    async fn callers_share_one_fetch_and_its_error() {
        let cached = Cached::new();
        let (first, second) = tokio::join!(cached.get(failed()), cached.get(fetched(1)));
        assert_eq!([first.unwrap_err().code, second.unwrap_err().code], [Code::Upstream; 2]);
        let (first, second) = tokio::join!(cached.get(fetched(2)), cached.get(fetched(3)));
        assert_eq!([*first.unwrap(), *second.unwrap()], [2, 2]);
    }

    #[tokio::test]
    async fn an_old_document_is_replaced_or_kept_if_the_issuer_is_down() {
        let cached = Cached::new();
        let first = cached.get(fetched(1)).await.unwrap();
        cached.state.lock().due = Instant::now();
        assert_eq!(*cached.get(failed()).await.unwrap(), 1);
        assert_eq!(*cached.get(fetched(2)).await.unwrap(), 1);
        cached.state.lock().due = Instant::now();
        assert_eq!(*cached.get(fetched(3)).await.unwrap(), 3);
        assert_eq!(*cached.refresh(&first, fetched(4)).await.unwrap(), 3);
        cached.state.lock().burst_restored_at = Instant::now() + AGE_MAX;
        assert_eq!(*cached.refresh(&cached.last().unwrap(), fetched(5)).await.unwrap(), 3);
    }
}
