//! Tests of the comparison of two nodes' HA locks.

use std::collections::HashMap;

use parking_lot::Mutex;
use plugin_api::{Result, async_trait};

use super::*;

/// A lock service in memory, whose locks never expire.
#[derive(Default)]
struct Service {
    owners: Mutex<HashMap<String, String>>,
}

#[async_trait]
impl HaLock for Service {
    async fn acquire(
        &self,
        _: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let mut owners = self.owners.lock();
        let holder = owners.entry(key.to_owned()).or_insert_with(|| owner.to_owned());
        Ok((holder == owner).then_some(ttl))
    }

    async fn renew(
        &self,
        _: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        Ok(self.owners.lock().get(key).filter(|holder| *holder == owner).map(|_| ttl))
    }

    async fn release(&self, _: Op, key: &str, owner: &str) -> Result<()> {
        self.owners.lock().retain(|name, holder| name != key || holder != owner);
        Ok(())
    }
}

#[tokio::test]
async fn only_two_nodes_with_one_service_have_the_same_lock() {
    let own = Arc::new(Service::default());

    for (other, want) in [(own.clone(), LockMatch::Same), (Arc::default(), LockMatch::Other)] {
        let other_node = TestLocks::new(other.clone());
        let ask = async |owner: String| other_node.examine(&owner).await;

        assert_eq!(TestLocks::new(own.clone()).compare(ask).await, want);
        assert!(own.owners.lock().is_empty() && other.owners.lock().is_empty(), "{want:?}");
    }
}

#[tokio::test]
async fn a_service_that_loses_the_test_lock_proves_no_difference() {
    let service = Arc::new(Service::default());
    let locks = TestLocks::new(service.clone());

    let ask = async |owner: String| {
        service.owners.lock().clear();
        let found = locks.examine(&owner).await;
        assert_eq!(found, LockMatch::Other);
        found
    };

    assert_eq!(locks.compare(ask).await, LockMatch::Unknown);
}
