//! Checks that a new instance of an HA lock works, and can stand in for the old one.

use std::{fmt::Display, time::Duration};

use plugin_api::{HaLock, Op};

use super::{Refusal, Service, check_op};

/// Lifetime of a test lock. It covers the calls of one check.
const LOCK_TTL: Duration = Duration::from_secs(15);
/// Time for which the new instance tries to acquire a lock that the old instance holds.
const CONTENTION_TIME: Duration = Duration::from_secs(1);

/// Checks that the new instance grants a free lock, and respects a lock of the old instance. With two
/// lock services, two nodes could be active.
pub(super) async fn check(
    old: Option<&dyn HaLock>,
    new: &dyn HaLock,
    service: Service,
) -> Result<(), Refusal> {
    check_grants_free_lock(new).await?;
    match old {
        Some(old) => check_is_shared(old, new, service).await,
        None => Ok(()),
    }
}

/// Acquires and releases a test lock under a random key.
async fn check_grants_free_lock(new: &dyn HaLock) -> Result<(), String> {
    let owner = &crypto::random::uuid();
    let key = format!("core/check-{owner}");

    let granted = new.acquire(check_op(), &key, owner, LOCK_TTL).await.map_err(failed)?;
    if granted.is_none() {
        return Err("the new instance does not grant a free HA lock".to_owned());
    }
    new.release(check_op(), &key, owner).await.map_err(failed)
}

/// Checks that the new instance respects a lock that is held through the old instance.
pub(super) async fn check_is_shared(
    old: &dyn HaLock,
    new: &dyn HaLock,
    service: Service,
) -> Result<(), Refusal> {
    let owner = &crypto::random::uuid();
    let key = &format!("core/check-{owner}");
    // Without a working old instance there is nothing to compare. The reload continues only if it
    // can be the repair of that instance.
    if let Err(error) = old.acquire(check_op(), key, owner, LOCK_TTL).await {
        return Ok(service.check_repair(&error)?);
    }

    let mut checked = check_sees_holder(new, key, owner, service).await;

    // A slow service or its failover can end the test lock for both instances. The result proves
    // another lock service only if the old instance still holds the lock.
    if checked == Err(Refusal::OtherLock)
        && !matches!(old.renew(check_op(), key, owner, LOCK_TTL).await, Ok(Some(_)))
    {
        checked = Err("the old instance has lost a test lock, as in a failover".into());
    }

    // A test lock that is not released expires.
    drop(old.release(check_op(), key, owner).await);
    checked
}

/// Checks that the new instance knows `owner` as the holder of a lock, and denies it to a rival.
async fn check_sees_holder(
    new: &dyn HaLock,
    key: &str,
    owner: &str,
    service: Service,
) -> Result<(), Refusal> {
    // A denied `acquire` proves nothing, because a slow service denies it too. Only a successful
    // renewal shows that the new instance reaches the same service.
    if service == Service::MayDiffer {
        let renewed = new.renew(check_op(), key, owner, LOCK_TTL).await.map_err(failed)?;
        renewed.ok_or(Refusal::OtherLock)?;
    }

    let rival = &crypto::random::uuid();
    if let Ok(Some(_)) = new.acquire(Op::within(CONTENTION_TIME), key, rival, LOCK_TTL).await {
        drop(new.release(check_op(), key, rival).await);
        return Err(Refusal::OtherLock);
    }
    Ok(())
}

fn failed(error: impl Display) -> String {
    format!("a test of the new instance's HA lock failed: {error}")
}
