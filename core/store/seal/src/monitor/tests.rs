//! Tests of the health monitoring of a failing seal provider.

use std::sync::atomic::AtomicU32;

use tokio::sync::Semaphore;

use parking_lot::Mutex;

use super::{retry::ATTEMPTS_MAX, *};

/// A test KMS whose calls fail while `error` is set. Its blobs contain the secret unencrypted.
struct Kms {
    error: Mutex<Option<ErrorKind>>,
    /// Semaphore that gains a permit for each `status` call to the test KMS.
    status_calls: Semaphore,
}

impl Kms {
    fn new(error: Option<ErrorKind>) -> Arc<Self> {
        Arc::new(Self { error: Mutex::new(error), status_calls: Semaphore::new(0) })
    }

    fn answer<T>(&self, value: T) -> Result<T> {
        match *self.error.lock() {
            Some(kind) => Err(Error::new(kind, format!("{kind:?}"))),
            None => Ok(value),
        }
    }
}

#[async_trait]
impl Seal for Kms {
    async fn status(&self, _: Op) -> Result<SealStatus> {
        self.status_calls.add_permits(1);
        self.answer(SealStatus { healthy: true, key_id: String::new(), detail: String::new() })
    }

    async fn wrap(&self, _: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        self.answer(Blob { ciphertext: plaintext.expose().clone(), ..Blob::default() })
    }

    async fn unwrap(&self, _: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        self.answer(Secret::new(blob.ciphertext.clone()))
    }
}

const SHORT: Duration = Duration::from_millis(1);
const LONG: Duration = Duration::from_secs(3600);

async fn wait_for_health(seal: &MonitoredSeal, is_healthy: bool) {
    while seal.health.failure().is_none() != is_healthy {
        sleep(SHORT).await;
    }
}

#[tokio::test]
async fn checks_find_the_begin_and_the_end_of_an_outage() {
    let kms = Kms::new(None);
    let seal = Arc::new(MonitoredSeal::new("kms", kms.clone()));
    seal.watch(HealthChecks { interval: SHORT, interval_unhealthy: SHORT, timeout: LONG });
    *kms.error.lock() = Some(ErrorKind::PermissionDenied);
    wait_for_health(&seal, false).await;
    let since = seal.health.failure().unwrap().since;
    // Another cause does not begin another outage.
    *kms.error.lock() = Some(ErrorKind::RateLimited);
    let has_new_cause = || seal.health.failure().unwrap().cause == "RateLimited";
    while !has_new_cause() {
        sleep(SHORT).await;
    }
    assert_eq!(seal.health.failure().unwrap().since, since);
    *kms.error.lock() = None;
    wait_for_health(&seal, true).await;
}

#[tokio::test]
async fn a_sealed_server_waits_for_the_answer_of_an_unreachable_provider() {
    let kms = Kms::new(Some(ErrorKind::Unavailable));
    let seal = Arc::new(MonitoredSeal::new("kms", kms.clone()));
    seal.watch(HealthChecks { interval: LONG, interval_unhealthy: LONG, timeout: LONG });
    wait_for_health(&seal, false).await;
    let recovery = async {
        kms.status_calls.acquire_many(2).await.unwrap().forget();
        *kms.error.lock() = None;
    };
    // Otherwise, this takes an hour.
    tokio::join!(seal.wait_for_answer(LONG), recovery);
    // The answer also begins the next check.
    wait_for_health(&seal, true).await;

    // A provider that refuses requests gets no additional ones.
    *kms.error.lock() = Some(ErrorKind::RateLimited);
    seal.check(Op::within(LONG)).await.unwrap_err();
    let before = kms.status_calls.available_permits();
    seal.wait_for_answer(POLL_PERIOD * 3).await;
    assert_eq!(kms.status_calls.available_permits(), before);
}

/// Returns the error of a provider whose service has answered with status 500.
fn server_error() -> Error {
    Error::new(ErrorKind::Unavailable, "status 500").maybe_applied()
}

#[tokio::test]
async fn only_temporary_errors_are_retried() {
    let error = |kind| Error::new(kind, "a reason");
    for (error, failures, time, want) in [
        (server_error(), 1, LONG, (true, 2)),
        (error(ErrorKind::RateLimited), 2, LONG, (true, 3)),
        (error(ErrorKind::Unavailable), u32::MAX, LONG, (false, ATTEMPTS_MAX)),
        (error(ErrorKind::PermissionDenied), 1, LONG, (false, 1)),
        (error(ErrorKind::Unauthenticated), 1, LONG, (false, 1)),
        (server_error(), 1, SHORT, (false, 1)),
    ] {
        let calls = AtomicU32::new(0);
        let call = || async {
            let has_failed = calls.fetch_add(1, Ordering::Relaxed) < failures;
            if has_failed { Err(error.clone()) } else { Ok(()) }
        };
        let result = with_retries(Op::within(time), call).await;
        assert_eq!((result.is_ok(), calls.into_inner()), want, "{error:?}");
    }
}

/// A test KMS that always gives the same status, and counts these calls.
struct Answering(Result<SealStatus>, AtomicU32);

#[async_trait]
impl Seal for Answering {
    async fn status(&self, _: Op) -> Result<SealStatus> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.clone()
    }

    async fn wrap(&self, _: Op, _: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        Err(Error::new(ErrorKind::Unavailable, "no connection"))
    }

    async fn unwrap(&self, _: Op, _: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        Err(server_error())
    }
}

#[tokio::test]
async fn a_service_that_answers_is_not_polled() {
    let disabled = SealStatus { healthy: false, key_id: String::new(), detail: String::new() };
    for status in [Err(server_error()), Ok(disabled)] {
        let kms = Arc::new(Answering(status, AtomicU32::new(0)));
        let seal = MonitoredSeal::new("kms", kms.clone());
        seal.unwrap(Op::within(SHORT), &Blob::default(), b"").await.unwrap_err();
        seal.wait_for_answer(POLL_PERIOD * 3).await;
        assert_eq!(kms.1.load(Ordering::Relaxed), 0);
        // After a connection has failed, the first answer ends the polling.
        seal.wrap(Op::within(SHORT), &random::secret(1), b"").await.unwrap_err();
        seal.wait_for_answer(POLL_PERIOD * 5).await;
        assert_eq!(kms.1.load(Ordering::Relaxed), 1);
    }
}
