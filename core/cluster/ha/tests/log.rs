//! Test of the warning about an HA lock that cannot be released.

use std::{sync::Arc, time::Duration};

use ha::Lock;
use plugin_api::{Error, ErrorKind, HaLock, Op, Result, async_trait};
use tracing::level_filters::LevelFilter;

const TTL: Duration = Duration::from_hours(1);

/// A lock service that rejects all releases.
struct Service {
    acquisition: Result<Option<Duration>>,
}

fn rejected() -> Error {
    Error::new(ErrorKind::Internal, "the database accepts no connections")
}

#[async_trait]
impl HaLock for Service {
    async fn acquire(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        self.acquisition.clone()
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        self.acquisition.clone()
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> Result<()> {
        Err(rejected())
    }
}

#[tokio::test]
async fn only_a_node_that_has_held_the_lock_warns_about_its_release() {
    testkit::log::record(LevelFilter::WARN);

    let lock = Lock::new(Arc::new(Service { acquisition: Err(rejected()) }), TTL);
    assert!(lock.acquire(TTL).await.is_err());
    lock.finish_releases().await;
    assert_eq!(testkit::log::recorded(), "");

    let lock = Lock::new(Arc::new(Service { acquisition: Ok(Some(TTL)) }), TTL);
    let held = lock.acquire(TTL).await.unwrap().unwrap();
    held.release().await;
    assert!(testkit::log::recorded().contains("cannot release the HA lock"));
}
