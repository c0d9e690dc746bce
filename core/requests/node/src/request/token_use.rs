//! Counts the uses of tokens that have a limited number of uses.

use access::Use;
use barrier::Transaction;
use logical::{Memo, Result};

use crate::{
    active::{Active, contention::Turn},
    request::{
        admission::admit_writes,
        stages::{Decided, Identified},
    },
};

/// Counts one use of the token, unless the path requires no token.
pub(super) async fn count_use(
    identified: &Identified<'_>,
    transaction: &Transaction,
) -> Result<Use> {
    match &identified.identity {
        Some(identity) if !identified.routed.is_open() => {
            let home = identified.home();
            home.access.tokens.use_once(&home.view(transaction), identity).await
        }
        Some(_) | None => Ok(Use::Unlimited),
    }
}

/// Revokes a token after its last permitted use.
pub(super) async fn end_token(decided: &Decided<'_>, transaction: &Transaction) -> Result<()> {
    let identified = decided.identified();
    let (Some(caller), home) = (identified.caller(), identified.home()) else { return Ok(()) };
    let view = home.view(transaction);
    home.access.tokens.revoke(&view, &caller.token_id, identified.now).await.map(drop)
}

/// Counts the token use of a failed request in a separate transaction.
pub(super) async fn count_failed_use(
    active: &Active,
    decided: &Decided<'_>,
    memo: &Memo,
    turn: &Turn,
) -> Result<()> {
    let Some(identity) = &decided.identified().identity else { return Ok(()) };
    let namespace = decided.identified().home();
    let transaction = active.begin();
    let view = namespace.view(&transaction);
    if namespace.access.tokens.use_once(&view, identity).await? == Use::Last {
        end_token(decided, &transaction).await?;
    }

    admit_writes(active, decided, &transaction, memo, turn).await?;
    namespace.admit(&transaction, true).await?;
    active.commit_awaiting(transaction, "").await
}
