//! Tests of the HA lock with a fake lock service that each test controls.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use plugin_api::ErrorKind;
use simulation::on_simulated_time;
use tokio::time::timeout;

use super::*;
use crate::LeaderLeaseState;

mod growth;

const TTL: Duration = Duration::from_secs(3600);
/// Maximum time that a test waits for an expected event.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A test double of an HA lock service. Its locks never expire, like those of a service that was
/// down for a long time.
#[derive(Default)]
struct Service {
    /// Time for which the test's lock service grants the HA lock on each call.
    granted: Duration,
    owner: Mutex<Option<String>>,
    is_down: AtomicBool,
    /// The next call of `acquire` takes effect, but its answer is lost.
    loses_answer: AtomicBool,
    renewals: AtomicUsize,
    renews_in_any_order: bool,
    /// Time that each renewal takes.
    delay: Mutex<Duration>,
}

impl Service {
    fn granting(granted: Duration) -> Arc<Self> {
        Arc::new(Self { granted, ..Self::default() })
    }

    fn check(&self) -> Result<()> {
        match self.is_down.load(SeqCst) {
            true => Err(Error::new(ErrorKind::Unavailable, "the service is down")),
            false => Ok(()),
        }
    }
}

#[async_trait]
impl HaLock for Service {
    async fn acquire(
        &self,
        _: Op,
        _: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        self.check()?;
        let mut held_by = self.owner.lock();
        if held_by.as_ref().is_some_and(|other| other != owner) {
            return Ok(None);
        }
        *held_by = Some(owner.to_owned());
        if self.loses_answer.swap(false, SeqCst) {
            self.is_down.store(true, SeqCst);
        }
        self.check()?;
        Ok(Some(self.granted.min(ttl)))
    }

    async fn renew(&self, _: Op, _: &str, _: &str, ttl: Duration) -> Result<Option<Duration>> {
        let delay = *self.delay.lock();
        self.renewals.fetch_add(1, SeqCst);
        sleep(delay).await;
        self.check()?;
        Ok(Some(self.granted.min(ttl)))
    }

    fn renews_in_any_order(&self) -> bool {
        self.renews_in_any_order
    }

    async fn release(&self, _: Op, _: &str, owner: &str) -> Result<()> {
        self.check()?;
        self.owner.lock().take_if(|held_by| held_by == owner);
        Ok(())
    }
}

async fn acquire(service: &Arc<Service>) -> HeldLock {
    Lock::new(service.clone(), TTL).acquire(TEST_TIMEOUT).await.unwrap().unwrap()
}

/// Returns a renewer that only the test drives, and its lease.
fn renewer(lock: &Lock, granted: Duration) -> (Renewer, Arc<LeaderLease>) {
    let lease = Arc::new(LeaderLease::new());
    let grant = lock.grant(granted, lock.ttl());
    (Renewer::new(lock, "owner", &lease, CallStart::now(), lock.ttl(), grant), lease)
}

/// Checks that the HA lock is renewed within the granted time. With an interval based on the TTL,
/// the first renewal would come 20 minutes too late.
#[test]
fn a_lock_is_renewed_before_the_granted_time_ends() {
    on_simulated_time(async || {
        let service = Service::granting(Duration::from_millis(1500));
        let held = acquire(&service).await;
        renew_until(&held, || service.renewals.load(SeqCst) >= 3).await;
        assert_eq!(held.lease().state(), LeaderLeaseState::Valid);
    });
}

#[tokio::test]
async fn the_interval_of_renewals_follows_the_granted_time() {
    for (granted, interval) in [
        (Duration::from_millis(600), Duration::from_millis(180)),
        (Duration::from_secs(10), Duration::from_secs(3)),
        // Without a guaranteed time, only the TTL is known.
        (Duration::ZERO, TTL / 3),
    ] {
        let start = CallStart::now();
        let (renewer, _) = renewer(&Lock::new(Service::granting(granted), TTL), granted);
        let found = renewer.time_until_renewal(CallStart::now(), crate::renewal::Reason::Interval);
        let least = interval.saturating_sub(start.elapsed());
        assert!(least <= found && found <= interval, "{granted:?}: {found:?}");
    }
}

#[tokio::test]
async fn a_node_does_not_wait_for_its_own_lock_after_an_outage() {
    let service = Service::granting(TTL);
    let lock = Lock::new(service.clone(), TTL);
    let held = lock.acquire(TEST_TIMEOUT).await.unwrap().unwrap();
    service.is_down.store(true, SeqCst);
    held.release().await;
    assert!(lock.acquire(TEST_TIMEOUT).await.is_err());
    service.is_down.store(false, SeqCst);
    let held = lock.acquire(Duration::ZERO).await.unwrap().expect("the old lock is not released");
    held.release().await;

    service.loses_answer.store(true, SeqCst);
    assert!(lock.acquire(TEST_TIMEOUT).await.is_err());
    service.is_down.store(false, SeqCst);
    assert!(lock.acquire(Duration::ZERO).await.unwrap().is_some());
}

async fn acquire_for(service: &Arc<Service>, ttl: Duration) -> HeldLock {
    Lock::new(service.clone(), ttl).acquire(TEST_TIMEOUT).await.unwrap().unwrap()
}

/// Waits until the condition holds, and fails if the lock is lost before.
async fn renew_until(held: &HeldLock, condition: impl Fn() -> bool) {
    let fulfilled = async {
        while !condition() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        loss = held.lost() => panic!("{loss:?}"),
        in_time = timeout(TEST_TIMEOUT, fulfilled) => in_time.unwrap(),
    }
}

#[test]
fn the_ttl_grows_if_renewals_take_longer_than_the_lock_lasts() {
    on_simulated_time(async || {
        let ttl = Duration::from_millis(100);
        let service = Service::granting(TTL);
        let held = acquire_for(&service, ttl).await;

        *service.delay.lock() = 3 * ttl;
        renew_until(&held, || held.lease().remaining() > Some(3 * ttl)).await;
    });
}

#[test]
fn a_hanging_renewal_does_not_delay_the_next() {
    on_simulated_time(async || {
        let service =
            Arc::new(Service { granted: TTL, renews_in_any_order: true, ..Service::default() });
        let held = acquire_for(&service, Duration::from_secs(4)).await;
        let before = service.renewals.load(SeqCst);

        *service.delay.lock() = TTL;
        renew_until(&held, || service.renewals.load(SeqCst) > before + 1).await;
    });
}

#[test]
fn a_request_during_a_lapse_does_not_wait_for_a_hanging_renewal() {
    on_simulated_time(async || {
        let granted = Duration::from_nanos(1);
        let service =
            Arc::new(Service { granted, renews_in_any_order: true, ..Service::default() });
        let held = acquire(&service).await;
        *held.lock.call_timeout.lock() = AdaptiveTimeout::new(TTL, TTL);
        let before = service.renewals.load(SeqCst);

        *service.delay.lock() = TTL;
        renew_until(&held, || service.renewals.load(SeqCst) > before).await;

        *service.delay.lock() = Duration::ZERO;
        assert_eq!(timeout(TEST_TIMEOUT, held.lease().is_still_owner()).await, Ok(true));
    });
}

/// A lock service that cannot wait for the lock, which another node holds.
struct FarService;

#[async_trait]
impl HaLock for FarService {
    async fn acquire(&self, op: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        match op.remaining() > POLL {
            true => Ok(None),
            false => Err(Error::new(ErrorKind::Timeout, "the answer takes longer")),
        }
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(None)
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> Result<()> {
        Ok(())
    }
}

#[test]
fn the_last_call_of_a_round_has_time_for_its_answer() {
    on_simulated_time(async || {
        let lock = Lock::new(Arc::new(FarService), TTL);
        assert!(lock.acquire(POLL * 11 / 2).await.unwrap().is_none());
    });
}

#[test]
fn a_lapsed_lease_ends_when_the_renewals_have_failed() {
    on_simulated_time(async || {
        let service = Service::granting(TTL);
        let held = acquire_for(&service, Duration::from_millis(100)).await;

        service.is_down.store(true, SeqCst);
        let loss = timeout(TEST_TIMEOUT, held.lost()).await.unwrap();
        assert!(matches!(loss, LockLoss::Expired(_)), "{loss:?}");
        assert_eq!(held.lease().state(), LeaderLeaseState::Ended);
    });
}

#[tokio::test]
async fn a_failed_renewal_limits_the_lease_because_it_may_still_arrive() {
    let ttl = Duration::from_secs(10);
    let service = Service::granting(TTL);
    let lock = Lock::new(service.clone(), ttl);
    let (renewer, lease) = renewer(&lock, ttl);
    service.is_down.store(true, SeqCst);
    renewer.renew().await.unwrap_err();

    service.is_down.store(false, SeqCst);
    lock.ttl.lock().back_off();
    renewer.renew().await.unwrap();
    assert!(lease.remaining().unwrap() < ttl);
}

#[tokio::test]
async fn a_renewal_never_shortens_the_lock() {
    let lock = Lock::new(Service::granting(TTL), TTL);
    let (renewer, lease) = renewer(&lock, TTL);

    *lock.ttl.lock() = AdaptiveTimeout::new(Duration::from_secs(1), TTL_MAX);
    renewer.renew().await.unwrap();
    assert!(lease.remaining() > Some(TTL / 2));
}

#[tokio::test]
async fn a_failed_release_is_repeated_until_the_service_answers() {
    let service = Service::granting(TTL);
    let held = acquire(&service).await;
    service.is_down.store(true, SeqCst);
    held.release().await;
    held.release().await;
    assert_eq!(held.lock.unreleased.lock().len(), 1);

    let recover = async { service.is_down.store(false, SeqCst) };
    tokio::join!(biased; held.lock.finish_releases(), recover);
    assert_eq!(*service.owner.lock(), None);
}

#[tokio::test]
async fn a_renewal_times_out_if_the_provider_ignores_its_deadline() {
    let short = Duration::from_millis(10);
    let service = Service::granting(short);
    *service.delay.lock() = TTL;
    let lock = Lock::new(service, TTL);
    *lock.call_timeout.lock() = AdaptiveTimeout::new(short, short);

    let (renewer, _) = renewer(&lock, short);
    let loss = timeout(TEST_TIMEOUT, renewer.renew()).await.unwrap().unwrap_err();
    assert!(matches!(&loss, LockLoss::Expired(it) if it.kind == ErrorKind::Timeout), "{loss:?}");
}

#[tokio::test]
async fn an_overtaken_renewal_does_not_move_the_deadline() {
    let earlier = CallStart::now();
    sleep(Duration::from_millis(1)).await;

    let lease = LeaderLease::new();
    lease.extend(CallStart::now(), Grant::For(TTL));
    lease.extend(earlier, Grant::For(10 * TTL));
    assert!(lease.remaining().unwrap() < TTL);
}

/// A lock service whose grant has expired when it arrives. It rejects all releases.
struct LateService {
    renewal: Result<Option<Duration>>,
}

#[async_trait]
impl HaLock for LateService {
    async fn acquire(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        let granted = Duration::from_millis(1);
        sleep(2 * granted).await;
        Ok(Some(granted))
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        self.renewal.clone()
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> Result<()> {
        Err(Error::new(ErrorKind::InvalidArgument, "the release is rejected"))
    }
}

#[tokio::test]
async fn the_first_renewal_decides_about_a_grant_that_arrives_too_late() {
    let down = Error::new(ErrorKind::Unavailable, "the service is down");
    for (renewal, is_held) in
        [(Ok(Some(TTL)), Ok(true)), (Ok(None), Ok(false)), (Err(down.clone()), Err(down))]
    {
        let lock = Lock::new(Arc::new(LateService { renewal }), TTL);
        let acquired = timeout(TEST_TIMEOUT, lock.acquire(TEST_TIMEOUT)).await.unwrap();
        assert_eq!(acquired.map(|held| held.is_some()), is_held);
    }
}

#[tokio::test]
async fn a_rejected_release_does_not_block_the_next_acquisition() {
    let lock = Lock::new(Arc::new(LateService { renewal: Ok(Some(TTL)) }), TTL);
    let held = lock.acquire(TEST_TIMEOUT).await.unwrap().unwrap();

    held.release().await;
    assert!(lock.acquire(TEST_TIMEOUT).await.unwrap().is_some());
}

#[test]
fn a_long_lapse_ends_the_lock_only_if_a_new_acquisition_would_ask_for_more_time() {
    on_simulated_time(async || {
        // Each renewal succeeds, but takes longer than the time that it grants.
        let renew_slowly = |ttl, delay| {
            let granted = Duration::from_millis(1);
            let service = Service::granting(granted);
            *service.delay.lock() = delay;
            renewer(&Lock::new(service, ttl), granted).0.run()
        };
        let second = Duration::from_secs(1);
        let constant = tokio::spawn(renew_slowly(TTL, second / 100));
        sleep(second).await;

        let growing = renew_slowly(second, second);
        let loss = timeout(TTL_MAX + TEST_TIMEOUT, growing).await.unwrap();
        let expected = Error::new(ErrorKind::Timeout, "its renewals take too long");
        assert!(matches!(&loss, LockLoss::Expired(error) if *error == expected), "{loss:?}");
        assert!(!constant.is_finished());
    });
}

/// A lock that returns a list of answers, and then reports that it is lost.
struct Scripted(Mutex<Vec<Duration>>);

impl Scripted {
    fn granting(mut answers: Vec<Duration>) -> Arc<Self> {
        answers.reverse();
        Arc::new(Self(Mutex::new(answers)))
    }
}

#[async_trait]
impl HaLock for Scripted {
    async fn acquire(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(self.0.lock().pop())
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(self.0.lock().pop())
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn zero_is_a_lapse_only_for_a_clustered_storage() {
    let state_after_zero = async |lock: Lock| {
        let (renewer, lease) = renewer(&lock, TTL);
        renewer.renew().await.unwrap();
        lease.state()
    };
    let provider = || Scripted::granting(vec![Duration::ZERO]);

    assert_eq!(state_after_zero(Lock::clustered(provider())).await, LeaderLeaseState::Lapsed);
    assert_eq!(state_after_zero(Lock::new(provider(), TTL)).await, LeaderLeaseState::NotGuaranteed);
}

#[test]
fn no_grant_ends_the_renewals() {
    on_simulated_time(async || {
        let ttl = Duration::from_secs(10);
        let grants = [Duration::ZERO, Duration::from_nanos(1), ttl, CLUSTERED_TTL, Duration::MAX];

        for granted in grants {
            let provider = || Scripted::granting(vec![granted; 3]);
            for lock in [Lock::clustered(provider()), Lock::new(provider(), ttl)] {
                let held = lock.acquire(TEST_TIMEOUT).await.unwrap().unwrap();
                let loss = timeout(TEST_TIMEOUT, held.lost()).await;
                assert!(matches!(loss, Ok(LockLoss::Taken)), "{granted:?}: {loss:?}");
            }
        }
    });
}
