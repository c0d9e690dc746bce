//! Keeps credentials and replaces them when they expire, change or are rejected.

use std::{
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use parking_lot::RwLock;
use plugin_api::{Error, ErrorKind, Result};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use crate::Http;

/// Time before their expiry at which credentials are replaced in the background.
const RENEWAL_MARGIN: Duration = Duration::from_mins(5);
/// Time before their expiry at which credentials are no longer sent.
const USE_MARGIN: Duration = Duration::from_secs(20);
/// Pause between two renewals in the background. A source may return the same credentials again.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);
/// Maximum time for which a request waits for new credentials after their file has changed. It then
/// uses the previous ones.
const RELOAD_WAIT: Duration = Duration::from_secs(2);
/// Time limit for a source. The SDK of AWS waits for a `credential_process` without one.
const FETCH_TIME_MAX: Duration = Duration::from_secs(30);

/// Credentials, and their expiry if they have one.
pub type Expiring<T> = (T, Option<SystemTime>);

type Fetching<T> = Pin<Box<dyn Future<Output = Result<Expiring<T>>> + Send>>;
type Fetch<T> = Box<dyn Fn() -> Fetching<T> + Send + Sync>;

/// The cached credentials of a client. While they are valid, they are renewed in the background.
pub struct Cache<T>(Arc<Shared<T>>);

struct Shared<T> {
    fetch: Fetch<T>,
    /// Returns a number that grows when the files of the source change.
    version: Box<dyn Fn() -> u64 + Send + Sync>,
    current: RwLock<Option<Cached<T>>>,
    /// Whether the service has rejected the credentials since the last fetch began.
    is_rejected: AtomicBool,
    /// The last version of the files for which a request has waited.
    awaited_version: AtomicU64,
    /// Held during a request to the source.
    fetching: Arc<Mutex<()>>,
    /// Held during a renewal in the background, and the pause after it.
    renewing: Arc<Mutex<()>>,
}

/// The credentials that the source has returned last.
struct Cached<T> {
    credentials: Arc<T>,
    expiry: Option<SystemTime>,
    /// Version of the files before the fetch, so that a change during the fetch is not missed.
    version: u64,
}

impl<T> Cache<T> {
    /// Creates an empty cache, which `fetch` fills.
    pub fn new<F>(fetch: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Expiring<T>>> + Send + 'static,
    {
        Self::following(|| 0, fetch)
    }

    /// Creates a cache that also fetches again when the files of the source change. `version`
    /// returns a number that grows with each such change.
    pub fn following<F>(
        version: impl Fn() -> u64 + Send + Sync + 'static,
        fetch: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<Expiring<T>>> + Send + 'static,
    {
        Self(Arc::new(Shared {
            version: Box::new(version),
            is_rejected: AtomicBool::new(false),
            awaited_version: AtomicU64::new(0),
            fetch: Box::new(move || Box::pin(fetch())),
            current: RwLock::default(),
            fetching: Arc::default(),
            renewing: Arc::default(),
        }))
    }
}

impl<T: Send + Sync + 'static> Shared<T> {
    /// Returns the cached credentials if they stay valid for `margin`, and were read from files
    /// with at least `version`.
    fn valid_for(&self, margin: Duration, version: u64) -> Option<Arc<T>> {
        let cached = self.current.read().clone().filter(|cached| cached.version >= version)?;
        let lasts = cached.expiry.is_none_or(|expiry| SystemTime::now() + margin < expiry);
        lasts.then_some(cached.credentials)
    }

    /// Reports whether the credentials have no expiry, and their files are older than `version`.
    fn has_outdated_static_credentials(&self, version: u64) -> bool {
        let current = self.current.read();
        current.as_ref().is_some_and(|cached| cached.expiry.is_none() && cached.version < version)
    }

    /// Starts a task that replaces the credentials, unless such a task or its pause still runs.
    fn renew_in_background(self: &Arc<Self>) {
        let Ok(renewing) = self.renewing.clone().try_lock_owned() else { return };

        let shared = self.clone();
        tokio::spawn(async move {
            if let Err(error) = shared.replace(RENEWAL_MARGIN).await {
                tracing::warn!("cannot renew the credentials for a cloud, retrying: {error}");
            }
            sleep(RENEWAL_PAUSE).await;
            drop(renewing);
        });
    }

    /// Fetches new credentials, unless another task has meanwhile fetched ones that stay valid for
    /// `margin`.
    async fn replace(self: &Arc<Self>, margin: Duration) -> Result<Arc<T>> {
        let fetching = self.fetching.clone().lock_owned().await;
        let version = (self.version)();
        let is_rejected = self.is_rejected.swap(false, Relaxed);
        if let Some(credentials) = self.valid_for(margin, version).filter(|_| !is_rejected) {
            return Ok(credentials);
        }

        // The fetch runs in its own task. If this request gives up, the result still serves the
        // next one.
        let shared = self.clone();
        let task = tokio::spawn(async move {
            let _fetching = fetching;
            shared.ask_source(version).await
        });
        task.await.map_err(|_| {
            Error::new(ErrorKind::Panicked, "the request for credentials has failed")
        })?
    }

    async fn ask_source(&self, version: u64) -> Result<Arc<T>> {
        let fetched = timeout(FETCH_TIME_MAX, (self.fetch)()).await.map_err(|_| {
            let text = format!("their source did not answer within {FETCH_TIME_MAX:?}; check it");
            Error::new(ErrorKind::Unavailable, text)
        })?;
        let (credentials, expiry) = fetched?;

        let credentials = Arc::new(credentials);
        *self.current.write() = Some(Cached { credentials: credentials.clone(), expiry, version });
        Ok(credentials)
    }
}

impl<T: Send + Sync + 'static> Cache<T> {
    /// Records that the service has rejected the credentials. The next use starts a renewal.
    pub fn note_rejection(&self) {
        self.0.is_rejected.store(true, Relaxed);
    }

    /// Returns valid credentials. Asks their source if the cache has none.
    pub async fn get(&self) -> Result<Arc<T>> {
        let shared = &self.0;
        let version = (shared.version)();
        // Version 0 accepts credentials from outdated files too.
        let Some(credentials) = shared.valid_for(USE_MARGIN, 0) else {
            return shared.replace(USE_MARGIN).await;
        };

        // Credentials without an expiry usually come straight from the file, so fetching them is
        // fast. Requests wait for that until the first wait for this version has ended.
        if shared.has_outdated_static_credentials(version)
            && shared.awaited_version.load(Relaxed) < version
        {
            let replaced = timeout(RELOAD_WAIT, shared.replace(USE_MARGIN)).await;
            shared.awaited_version.fetch_max(version, Relaxed);
            return Ok(replaced.ok().and_then(Result::ok).unwrap_or(credentials));
        }

        if shared.is_rejected.load(Relaxed) || shared.valid_for(RENEWAL_MARGIN, version).is_none() {
            shared.renew_in_background();
        }
        Ok(credentials)
    }
}

// A derived implementation would require `T: Clone`.
impl<T> Clone for Cached<T> {
    fn clone(&self) -> Self {
        Self { credentials: Arc::clone(&self.credentials), ..*self }
    }
}

impl<T> Clone for Cache<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Cache<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").finish_non_exhaustive()
    }
}

/// Converts the error of a credential source to `Unauthenticated` if the source has refused the
/// last request of `http` for good. Returns other errors unchanged.
pub fn classified(http: &Http, error: Error) -> Error {
    if http.is_refused() { Error::new(ErrorKind::Unauthenticated, error.message) } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_source_outlasts_the_request_that_has_asked_it() {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let cache = Cache::new(async || {
            let number = CALLS.fetch_add(1, Relaxed);
            sleep(Duration::from_millis(200)).await;
            Ok((number, None))
        });

        timeout(Duration::ZERO, cache.get()).await.ok();
        assert_eq!(*cache.get().await.unwrap(), 0);
    }

    #[tokio::test]
    async fn a_changed_source_that_fails_delays_only_the_first_request() {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let fetch = async || match CALLS.fetch_add(1, Relaxed) {
            0 => Ok(("old", None)),
            _ => Err(Error::new(ErrorKind::Unavailable, "no answer")),
        };
        let cache = Cache::following(|| CALLS.load(Relaxed).min(1), fetch);
        for _ in 0..10 {
            assert_eq!(*cache.get().await.unwrap(), "old");
        }
        // The third call is the renewal in the background.
        assert!(CALLS.load(Relaxed) <= 3);
    }
}
