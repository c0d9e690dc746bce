//! Tests of the faults after which a node requests a longer time to live.

use tokio::time::Instant;

use super::*;

const FIRST_TTL: Duration = Duration::from_secs(10);
const WAIT: Duration = Duration::from_secs(30);

/// A lock service whose locks expire.
#[derive(Default)]
struct Expiring {
    holder: Mutex<Option<Holder>>,
    /// Calls wait until this ends, or until their deadline.
    is_cut_off: AtomicBool,
    /// Time between the start of a lock and the answer of `acquire`. Other calls are fast.
    acquisition_time: Duration,
}

struct Holder {
    owner: String,
    end: Instant,
}

impl Expiring {
    async fn reach(&self, op: Op) -> Result<()> {
        while self.is_cut_off.load(SeqCst) {
            if op.remaining().is_zero() {
                return Err(Error::new(ErrorKind::Timeout, "the service does not answer"));
            }
            sleep(POLL).await;
        }

        self.holder.lock().take_if(|holder| holder.end <= Instant::now());
        Ok(())
    }

    fn give_to(&self, owner: &str, ttl: Duration) {
        *self.holder.lock() = Some(Holder { owner: owner.to_owned(), end: Instant::now() + ttl });
    }

    fn owner(&self) -> Option<String> {
        self.holder.lock().as_ref().map(|holder| holder.owner.clone())
    }
}

#[async_trait]
impl HaLock for Expiring {
    async fn acquire(&self, op: Op, _: &str, id: &str, ttl: Duration) -> Result<Option<Duration>> {
        self.reach(op).await?;
        if self.owner().is_some() {
            return Ok(None);
        }

        self.give_to(id, ttl);
        sleep(self.acquisition_time).await;
        Ok(Some(ttl))
    }

    async fn renew(&self, op: Op, _: &str, id: &str, ttl: Duration) -> Result<Option<Duration>> {
        self.reach(op).await?;
        if self.owner().as_deref() != Some(id) {
            return Ok(None);
        }

        if let Some(holder) = self.holder.lock().as_mut() {
            holder.end = holder.end.max(Instant::now() + ttl);
        }
        Ok(Some(ttl))
    }

    fn renews_in_any_order(&self) -> bool {
        true
    }

    async fn release(&self, op: Op, _: &str, id: &str) -> Result<()> {
        self.reach(op).await?;
        self.holder.lock().take_if(|holder| holder.owner == id);
        Ok(())
    }
}

/// Cuts the node off for a minute, in which it keeps trying to acquire the lock.
async fn try_during_a_partition(service: &Expiring, lock: &Lock) {
    let end = Instant::now() + 2 * WAIT;
    service.is_cut_off.store(true, SeqCst);
    while Instant::now() < end {
        assert!(lock.acquire(WAIT).await.is_err());
    }
    service.is_cut_off.store(false, SeqCst);
}

/// Acquires the lock, checks its time to live, and holds it until earlier faults are forgotten.
async fn hold_with_the_first_ttl(lock: &Lock) -> HeldLock {
    let held = lock.acquire(WAIT).await.unwrap().unwrap();
    assert!(held.lease().remaining() <= Some(FIRST_TTL));

    sleep(FAILURE_MEMORY).await;
    held
}

#[test]
fn partitions_of_the_active_node_do_not_lengthen_its_next_lock() {
    on_simulated_time(async || {
        let service = Arc::new(Expiring::default());
        let lock = Lock::new(service.clone(), FIRST_TTL);

        for _ in 0..3 {
            let held = hold_with_the_first_ttl(&lock).await;
            service.is_cut_off.store(true, SeqCst);
            held.lost().await;
            assert_eq!(lock.ttl(), FIRST_TTL);

            held.release().await;
            try_during_a_partition(&service, &lock).await;
        }
    });
}

#[test]
fn a_late_answer_that_the_lock_is_gone_does_not_lengthen_the_next_lock() {
    on_simulated_time(async || {
        let service = Arc::new(Expiring::default());
        let lock = Lock::new(service.clone(), FIRST_TTL);
        let held = lock.acquire(WAIT).await.unwrap().unwrap();

        service.is_cut_off.store(true, SeqCst);
        sleep(FIRST_TTL + 2 * POLL).await;
        service.is_cut_off.store(false, SeqCst);

        assert!(matches!(held.lost().await, LockLoss::Taken));
        assert_eq!(lock.ttl(), FIRST_TTL);
    });
}

#[test]
fn partitions_of_a_standby_do_not_lengthen_its_lock() {
    on_simulated_time(async || {
        let service = Arc::new(Expiring::default());
        let lock = Lock::new(service.clone(), FIRST_TTL);
        service.give_to("another node", TTL);

        for _ in 0..3 {
            service.is_cut_off.store(true, SeqCst);
            assert!(lock.acquire(WAIT).await.is_err());
            assert_eq!(lock.ttl(), FIRST_TTL);

            service.is_cut_off.store(false, SeqCst);
            assert!(lock.acquire(2 * FAILURE_MEMORY).await.unwrap().is_none());
        }
    });
}

/// After a pause, a node finds that its lock is gone.
#[test]
fn pauses_do_not_lengthen_the_next_lock() {
    on_simulated_time(async || {
        let service = Arc::new(Expiring::default());
        let lock = Lock::new(service.clone(), FIRST_TTL);

        for _ in 0..3 {
            let held = hold_with_the_first_ttl(&lock).await;
            service.holder.lock().take();
            assert!(matches!(held.lost().await, LockLoss::Taken));
        }
    });
}

#[test]
fn a_node_gets_a_lock_that_takes_longer_to_acquire_than_it_first_lasts() {
    on_simulated_time(async || {
        let acquisition_time = FIRST_TTL * 3 / 2;
        let service = Arc::new(Expiring { acquisition_time, ..Expiring::default() });
        let lock = Lock::new(service, FIRST_TTL);

        for _ in 0..2 {
            assert!(lock.acquire(WAIT).await.unwrap().is_none());
        }
        assert!(lock.acquire(WAIT).await.unwrap().is_some());
    });
}

#[test]
fn the_lock_soon_outlasts_stalls_that_recur() {
    on_simulated_time(async || {
        let service = Arc::new(Expiring::default());
        let lock = Lock::new(service.clone(), FIRST_TTL);
        let stall = FIRST_TTL * 6 / 5;

        let stalls = async {
            for _ in 0..40 {
                sleep(stall).await;
                service.is_cut_off.store(true, SeqCst);
                sleep(stall).await;
                service.is_cut_off.store(false, SeqCst);
            }
        };

        let mut losses = 0;
        let holding = async {
            loop {
                let Ok(Some(held)) = lock.acquire(WAIT).await else { continue };
                held.lost().await;
                losses += 1;
            }
        };

        tokio::select! {
            () = stalls => {}
            () = holding => {}
        }
        assert!((1..=3).contains(&losses), "{losses}");
    });
}
