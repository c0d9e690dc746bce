//! Cooperative scheduling: work that grows with its input lets other tasks run.
//!
//! A task that does not yield delays the renewal of the HA lock and the requests of other clients.
//! Tokio gives a task a budget of 128 units each time it runs. [`spend`] takes units from this
//! budget, and yields when none are left. The HTTP layer then moves the request to separate threads.
//!
//! Reads through a [`View`](crate::View) spend their units themselves. A handler calls [`spend`]
//! only before long work on data in memory.

use serde_json::Value;
use tokio::task::coop::consume_budget;

use crate::Data;

#[cfg(test)]
mod tests;

/// Number of units that exceeds the budget of a task. Work of this size is large.
pub const LARGE: usize = 129;
/// Number of bytes that one unit of work reads or writes.
const UNIT_BYTES: usize = 1024;
/// Estimated size of a JSON value or a listed name in bytes, without its text.
const VALUE_BYTES: usize = 64;

/// Spends units of the task's budget. One unit is a storage read, or the processing of 1 KiB.
pub async fn spend(units: usize) {
    for _ in 0..units.min(LARGE) {
        consume_budget().await;
    }
}

/// Returns the units of work for processing this number of bytes.
pub const fn of_bytes(bytes: usize) -> usize {
    bytes / UNIT_BYTES
}

/// Returns the units of work for processing the names of a listing.
pub fn of_names(names: &[String]) -> usize {
    of_bytes(names.iter().take(LARGE * UNIT_BYTES / VALUE_BYTES).map(|it| size(it)).sum())
}

/// Returns the units of work for processing request or response data. Counting stops at [`LARGE`].
pub fn of_data(data: &Data) -> usize {
    const BYTES_MAX: usize = LARGE * UNIT_BYTES;
    subtract_members(BYTES_MAX, data).map_or(LARGE, |left| of_bytes(BYTES_MAX - left))
}

/// Subtracts the size of an object from `left`. Returns `None` as soon as nothing is left.
fn subtract_members(left: usize, members: &Data) -> Option<usize> {
    members
        .iter()
        .try_fold(left, |left, (name, value)| subtract(left.checked_sub(name.len())?, value))
}

/// Subtracts the estimated size of a value from `left`. Returns `None` if the value is larger.
fn subtract(left: usize, value: &Value) -> Option<usize> {
    match value {
        Value::String(text) => left.checked_sub(size(text)),
        Value::Number(number) => left.checked_sub(size(number.as_str())),
        Value::Array(items) => items.iter().try_fold(left.checked_sub(VALUE_BYTES)?, subtract),
        Value::Object(members) => subtract_members(left.checked_sub(VALUE_BYTES)?, members),
        Value::Null | Value::Bool(_) => left.checked_sub(VALUE_BYTES),
    }
}

const fn size(text: &str) -> usize {
    VALUE_BYTES + text.len()
}
