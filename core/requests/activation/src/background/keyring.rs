//! Background work for the keyring of the barrier: rotates the encryption key.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::Result;
use mount::{TransactionView, translate};
use tokio::time::sleep;

use crate::{active::Active, background::workers::StepResult};

const PERIOD: Duration = Duration::from_secs(60);

/// Time after a rotation for which the previous key gives access to the new one, so that standbys
/// can read the new key.
const UPGRADE_MAX: Duration = Duration::from_secs(120);

/// After one interval, stores the encryption counters and rotates the key if necessary.
pub async fn maintain_keyring(active: Arc<Active>) -> Result<StepResult> {
    sleep(PERIOD).await;
    update_keyring(&active, active.clock.now()).await?;
    Ok(StepResult::Repeat)
}

/// Stores the barrier's encryption counters, and rotates its encryption key if that is due. Maintains
/// the shared keys of batch tokens, and deletes keys that are no longer needed.
pub async fn update_keyring(active: &Active, now: Timestamp) -> Result<()> {
    let transaction = active.begin();
    transaction.persist_counters().map_err(translate)?;

    let due = active.barrier.rotation_due(now).map_err(translate)?;
    let key_age = now.duration_since(active.barrier.key_info().map_err(translate)?.install_time);
    if due.is_some() {
        transaction.rotate(now);
    } else if key_age.unsigned_abs() > UPGRADE_MAX {
        transaction.remove_upgrades().await.map_err(translate)?;
    }

    let batch_keys = &active.namespaces.shared.batch_keys;
    let view = &TransactionView(&transaction);
    batch_keys.expire_former(view, now).await?;
    if active.roles.owns_shared_data() {
        batch_keys.maintain(view, due, now).await?;
    }
    active.commit(transaction).await?;

    if let Some(reason) = due {
        let term = active.barrier.key_info().map_err(translate)?.term;
        tracing::info!(?reason, %term, "the encryption key was rotated automatically");
    }
    Ok(())
}
