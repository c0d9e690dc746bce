//! Listings that may take hours, because a bucket walks over millions of deleted names first.

use std::time::Duration;

use plugin_api::{ErrorKind, Op, Page, Result, Storage};

use crate::{HEARTBEAT_KEY, needs_write_gate};

/// Time limit of the first attempt.
const FIRST_TIME: Duration = Duration::from_secs(60);
/// Factor by which the time limit grows with each further attempt.
const TIME_FACTOR: u32 = 16;
/// Time limit of the last attempt.
const TIME_MAX: Duration = Duration::from_hours(24);

/// Returns a page like [`Storage::list`], but repeats a listing that has timed out with a longer
/// time limit.
///
/// This applies only to a storage that lacks batches or checks, such as a bucket.
pub async fn list_patiently(
    storage: &dyn Storage,
    prefix: &str,
    after: &str,
    limit: usize,
) -> Result<Page> {
    let mut time = FIRST_TIME;
    loop {
        let op = Op::within(time);
        let error = match storage.list(op, prefix, after, limit).await {
            Ok(page) => return Ok(page),
            Err(error) => error,
        };

        // A bucket also reports a timeout if one response does not arrive. More time helps only if
        // the listing has used nine tenths of its limit.
        let has_used_time = error.kind == ErrorKind::Timeout && op.remaining() < time / 10;
        if !has_used_time || time == TIME_MAX || !needs_write_gate(storage.capabilities()) {
            return Err(error);
        }
        // A read of any key shows whether the storage is down. If so, its error ends the listing.
        storage.get(Op::within(FIRST_TIME), HEARTBEAT_KEY).await?;

        time = time.saturating_mul(TIME_FACTOR).min(TIME_MAX);
        tracing::warn!(
            prefix,
            "a listing takes long, probably because of deleted names; repeating it with a limit of \
             {} minutes",
            time.as_secs() / 60
        );
    }
}
