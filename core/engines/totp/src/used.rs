//! The records of accepted codes, which outlive their key until the codes have expired.

use sdk::{BackgroundCall, Collection, Context, Result, View};
use serde::{Deserialize, Serialize};

pub(crate) const USED: Collection<Vec<UsedCode>> = Collection::new("used/");
/// The used codes of deleted keys. They have their own folder, so that [`tidy`] reads no others.
const RETIRED: Collection<Vec<UsedCode>> = Collection::new("retired/");

/// Number of final digits that the 6-digit and the 8-digit code of a period have in common.
const COMMON_DIGITS: usize = 6;

#[derive(Deserialize, Serialize)]
pub(crate) struct UsedCode {
    pub(crate) code: String,
    /// Unix time at which the code can be forgotten.
    pub(crate) until: u64,
}

impl UsedCode {
    /// Reports whether a correct code is this one, even if `digits` of the key has changed.
    pub(crate) fn matches(&self, code: &str) -> bool {
        crypto::ct_eq(ending(&self.code), ending(code))
    }
}

fn ending(code: &str) -> &[u8] {
    code.as_bytes().last_chunk::<COMMON_DIGITS>().map_or(code.as_bytes(), |it| it.as_slice())
}

/// Keeps the used codes of a deleted key, because the same key may be imported again at once.
pub(crate) async fn retire(cx: Context<'_>, name: &str) -> Result<()> {
    let Some(used) = USED.get(cx.view, name).await? else { return Ok(()) };
    if !have_expired(&used, cx.now.as_second()) {
        RETIRED.put(cx.view, name, &used)?;
    }
    USED.delete(cx.view, name)
}

/// Gives a new key the used codes of a deleted key with the same name.
pub(crate) async fn restore(view: &dyn View, name: &str) -> Result<()> {
    let Some(used) = RETIRED.get(view, name).await? else { return Ok(()) };
    USED.put(view, name, &used)?;
    RETIRED.delete(view, name)
}

/// Removes the expired codes of deleted keys, as many records as one commit allows.
pub(crate) async fn tidy(call: BackgroundCall<'_>) -> Result<()> {
    let is_obsolete = |used: Vec<UsedCode>| have_expired(&used, call.now.as_second());
    RETIRED.delete_if(call.view, call.view.writes_max(), is_obsolete).await.map(drop)
}

fn have_expired(used: &[UsedCode], now: i64) -> bool {
    u64::try_from(now).is_ok_and(|now| used.iter().all(|it| it.until <= now))
}
