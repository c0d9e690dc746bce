//! Tests of the health monitoring of a failing seal provider.

use tokio::sync::Semaphore;

use super::*;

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
    while seal.unhealthy_since().is_none() != is_healthy {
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
    let since = seal.unhealthy_since();
    // Another cause does not begin another outage.
    *kms.error.lock() = Some(ErrorKind::RateLimited);
    let has_new_cause = || seal.outage.lock().as_ref().unwrap().cause == "RateLimited";
    while !has_new_cause() {
        sleep(SHORT).await;
    }
    assert_eq!(seal.unhealthy_since(), since);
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
