//! `sys/verify`: decrypts the stored entries, and reports the damaged ones.
//! `sys/storage/limits` returns limits against which another cluster can verify its entries.
//! `sys/storage/rollback/acknowledge` ends the report that the storage has lost entries.

use activation::Active;
use barrier::EntryLimits;
use sdk::{Context, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use sys::Services;

use crate::{
    facts::Facts,
    health::{rollback::RollbackDetector, seals::SealProofs},
    verify::{VerifyReport, verify_batch},
};

#[derive(Deserialize, JsonSchema)]
struct Start {
    /// Storage key after which the check begins.
    #[serde(default)]
    after: String,
    /// Also report longer keys. With a limit, only the entries that replication sends are checked.
    max_key_bytes: Option<usize>,
    /// Also report longer values.
    max_value_bytes: Option<usize>,
    /// Also report entries whose key and value together are longer.
    max_entry_bytes: Option<usize>,
}

impl Start {
    /// Returns the limits to check, or `None` if the request has none.
    fn limits(&self) -> Option<EntryLimits> {
        if self.max_key_bytes.is_none()
            && self.max_value_bytes.is_none()
            && self.max_entry_bytes.is_none()
        {
            return None;
        }

        Some(EntryLimits {
            key_bytes: self.max_key_bytes.unwrap_or(usize::MAX),
            value_bytes: self.max_value_bytes.unwrap_or(usize::MAX),
            entry_bytes: self.max_entry_bytes.unwrap_or(usize::MAX),
        })
    }
}

#[derive(JsonSchema, Serialize)]
struct Limits {
    /// Maximum length of a key.
    max_key_bytes: usize,
    /// Maximum length of a value before its encryption.
    max_value_bytes: usize,
    /// Maximum length of a key and its value together.
    max_entry_bytes: usize,
    /// Why the limits are too low for the data of another cluster. Absent if they are not.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("verify", "Verifies the next batch of storage entries and reports corrupt ones.")
        .distinct()
        .flags(&[Flag::OnDrSecondaries, Flag::RepairsQuotas])
        .auth(PathAuth::Sudo)
        .read(verify);

    routes
        .at("storage/limits", "Returns the storage backend's entry size limits.")
        .reaches(&["config/state/sanitized"])
        .flags(&[Flag::OnDrSecondaries])
        .read(limits);

    routes
        .at("storage/rollback/acknowledge", "Clears the storage rollback alert on all nodes.")
        .distinct()
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .write(acknowledge_rollback)
        .writes(Writes::Local);
}

async fn acknowledge_rollback(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    // Only the active node may change the record of the rollback.
    sys.part::<Active>()?;

    if sys.part::<RollbackDetector>()?.acknowledge_rollback().await? {
        return Ok(Reply::none());
    }
    Ok(Reply::warning("this cluster reports no storage rollback, so nothing has changed"))
}

async fn verify(sys: &Services, _: Context<'_>, input: Start) -> Result<Reply<VerifyReport>> {
    let limits = input.limits();

    let facts = sys.part::<Facts>()?;
    let seals = sys.part::<SealProofs>()?;
    let active = sys.part::<Active>()?;
    Reply::new(&verify_batch(&facts, &seals, &active.barrier, &input.after, limits).await?)
}

async fn limits(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Limits>> {
    let limits = sys.barrier.entry_limits();
    Reply::new(&Limits {
        max_key_bytes: limits.key_bytes,
        max_value_bytes: limits.value_bytes,
        max_entry_bytes: limits.entry_bytes,
        problem: sys.part::<Facts>()?.store.check_minimums().err(),
    })
}
