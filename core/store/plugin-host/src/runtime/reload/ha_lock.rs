//! Checks that a new version of an HA lock works, and can stand in for the old one.

use std::time::Duration;

use plugin_api::{HaLock, Op};

use super::{Service, op};

/// Lifetime of a test lock. It covers the calls of one check.
const LOCK_TTL: Duration = Duration::from_secs(15);
/// Time for which the new version tries to acquire a lock that the old version holds.
const CONTENTION_TIME: Duration = Duration::from_secs(1);

/// Checks that the new version grants a free lock, and respects a lock of the old version. With two
/// lock services, two nodes could be active.
pub(super) async fn check(
    old: Option<&dyn HaLock>,
    new: &dyn HaLock,
    service: Service,
) -> Result<(), String> {
    let (owner, rival) = (crypto::random::uuid(), crypto::random::uuid());
    let key = format!("core/check-{owner}");
    let failed = |error| format!("a test of the new version's HA lock failed: {error}");
    if new.acquire(op(), &key, &owner, LOCK_TTL).await.map_err(failed)?.is_none() {
        return Err("the new version does not grant a free HA lock".to_owned());
    }
    new.release(op(), &key, &owner).await.map_err(failed)?;
    let Some(old) = old else { return Ok(()) };
    let key = format!("core/check-{rival}");
    if let Err(error) = old.acquire(op(), &key, &owner, LOCK_TTL).await {
        return service.check_repair(&error);
    }

    // A slow service also denies the lock, so only a renewal proves that it is the same one.
    let is_unknown = service == Service::MayDiffer
        && !matches!(new.renew(op(), &key, &owner, LOCK_TTL).await, Ok(Some(_)));
    let taken = new.acquire(Op::within(CONTENTION_TIME), &key, &rival, LOCK_TTL).await;
    // A test lock that is not released expires.
    drop(old.release(op(), &key, &owner).await);
    if is_unknown || matches!(taken, Ok(Some(_))) {
        drop(new.release(op(), &key, &rival).await);
        return Err(
            "the new version does not see the HA locks of the old one; check its settings, \
                    or stop all nodes to change the lock service"
                .to_owned(),
        );
    }
    Ok(())
}
