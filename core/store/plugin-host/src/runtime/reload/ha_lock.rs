//! Checks that a new version of an HA lock works, and can stand in for the old one.

use std::time::Duration;

use plugin_api::{HaLock, Op};

use super::{Service, check_op};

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
    let owner = crypto::random::uuid();
    let rival = crypto::random::uuid();

    check_grants_free_lock(new, &owner).await?;
    match old {
        Some(old) => check_respects_held_lock(old, new, service, &owner, &rival).await,
        None => Ok(()),
    }
}

async fn check_grants_free_lock(new: &dyn HaLock, owner: &str) -> Result<(), String> {
    let key = format!("core/check-{owner}");
    let failed = |error| format!("a test of the new version's HA lock failed: {error}");

    let granted = new.acquire(check_op(), &key, owner, LOCK_TTL).await.map_err(failed)?;
    if granted.is_none() {
        return Err("the new version does not grant a free HA lock".to_owned());
    }
    new.release(check_op(), &key, owner).await.map_err(failed)
}

/// Checks that the new version denies `rival` a lock that `owner` holds through the old version.
async fn check_respects_held_lock(
    old: &dyn HaLock,
    new: &dyn HaLock,
    service: Service,
    owner: &str,
    rival: &str,
) -> Result<(), String> {
    let key = format!("core/check-{rival}");
    if let Err(error) = old.acquire(check_op(), &key, owner, LOCK_TTL).await {
        return service.check_repair(&error);
    }

    // A slow service also denies the lock, so only a renewal proves that it is the same one.
    let is_unknown = service == Service::MayDiffer
        && !matches!(new.renew(check_op(), &key, owner, LOCK_TTL).await, Ok(Some(_)));
    let taken = new.acquire(Op::within(CONTENTION_TIME), &key, rival, LOCK_TTL).await;

    // A test lock that is not released expires.
    drop(old.release(check_op(), &key, owner).await);
    if is_unknown || matches!(taken, Ok(Some(_))) {
        drop(new.release(check_op(), &key, rival).await);
        return Err(
            "the new version does not see the HA locks of the old one; check its settings, \
             or stop all nodes to change the lock service"
                .to_owned(),
        );
    }
    Ok(())
}
