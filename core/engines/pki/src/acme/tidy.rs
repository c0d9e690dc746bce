//! The removal of expired orders, and then of unused accounts.

use std::time::Duration;

use sdk::{BackgroundCall, Result};

use super::{
    accounts::{ACCOUNTS, AccountStatus},
    finalize::OWNERS,
    orders::{self, ORDERS},
};
use crate::crl::AcmeCounts;

/// Prefix of the cursor once all orders are done, and the accounts follow. Any other cursor is the
/// name of an order.
const IN_ACCOUNTS: &str = "accounts/";
/// Number of writes in each commit that are left for the caller.
const RESERVED_KEYS: usize = 4;
/// Number of keys that one order or account can change.
const KEYS_PER_RECORD: usize = 3;

/// Tidies one batch after the cursor `after`, which is empty at first. Returns the next cursor, or
/// `None` at the end. An account is revoked after `buffer` without use, and deleted `buffer` later.
pub(crate) async fn tidy(
    call: BackgroundCall<'_>,
    buffer: Duration,
    after: &str,
    counts: &mut AcmeCounts,
) -> Result<Option<String>> {
    let limit = (call.view.writes_max().saturating_sub(RESERVED_KEYS) / KEYS_PER_RECORD).max(1);

    if let Some(after) = after.strip_prefix(IN_ACCOUNTS) {
        let ids = ACCOUNTS.page(&call.view.local(), after, limit).await?.keys;
        for id in &ids {
            tidy_account(call, id, buffer, counts).await?;
        }
        return Ok(ids.last().map(|id| format!("{IN_ACCOUNTS}{id}")));
    }

    let mut names = ORDERS.page(&call.view.local(), after, limit).await?.keys;
    for name in &names {
        tidy_order(call, name, counts).await?;
    }
    Ok(Some(names.pop().unwrap_or_else(|| IN_ACCOUNTS.to_owned())))
}

/// Deletes an order after its certificate has expired, or after the order has expired without one.
async fn tidy_order(call: BackgroundCall<'_>, name: &str, counts: &mut AcmeCounts) -> Result<()> {
    let local = call.view.local();
    let Some(order) = ORDERS.get(&local, name).await? else { return Ok(()) };
    let end = order.issued.as_ref().map_or(order.expires, |issued| issued.not_after);
    if call.now.as_second() <= end {
        return Ok(());
    }

    if let Some(mut account) = ACCOUNTS.get(&local, &order.account_id).await? {
        account.idle_since = account.idle_since.max(end);
        account.save(call.view)?;
    }
    if let Some(issued) = &order.issued {
        OWNERS.delete(&local, &issued.serial)?;
    }
    counts.orders_deleted += 1;
    ORDERS.delete(&local, name)
}

/// Revokes an account that has no orders and was idle for `buffer`. Deletes it instead if it has
/// ended already.
async fn tidy_account(
    call: BackgroundCall<'_>,
    id: &str,
    buffer: Duration,
    counts: &mut AcmeCounts,
) -> Result<()> {
    let Some(mut account) = ACCOUNTS.get(&call.view.local(), id).await? else { return Ok(()) };
    counts.accounts += 1;

    let now = call.now.as_second();
    let since = account.idle_since.max(account.ended.unwrap_or(0));
    if now <= since.saturating_add_unsigned(buffer.as_secs())
        || !orders::of_account(call.view, id, 1).await?.is_empty()
    {
        return Ok(());
    }

    if account.status == AccountStatus::Valid {
        counts.accounts_revoked += 1;
        account.status = AccountStatus::Revoked;
        account.ended = Some(now);
        return account.save(call.view);
    }

    counts.accounts_deleted += 1;
    account.delete(call.view)
}
