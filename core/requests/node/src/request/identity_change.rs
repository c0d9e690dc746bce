//! Commits the change of the identity store that a request needs before its own commit.

use identity::Change;
use logical::{Memo, Result};

use crate::{
    active::{ATTEMPTS_MAX, Active, back_off, contention::Turn, namespaces::NamespaceState},
    request::replica::Replica,
};

/// Commits the change that the last attempt of a request has asked for, if there is one.
pub(crate) async fn commit_requested(
    active: &Active,
    namespace: &NamespaceState,
    memo: &Memo,
) -> Result<()> {
    let Some(change) = Change::take_requested(memo) else { return Ok(()) };
    Replica(active).commit_identity(namespace, change.clone()).await?;
    change.confirm(memo);
    Ok(())
}

/// Applies a change in as many commits as it needs. This is the only place where a login or a
/// renewal writes shared data of the identity store.
pub(super) async fn commit(
    active: &Active,
    namespace: &NamespaceState,
    mut change: Change,
) -> Result<()> {
    let (mut tried, mut turn) = (0, Turn::default());
    loop {
        let part = Box::pin(commit_part(active, namespace, &change, &turn));
        let result = turn.run(&active.contention, tried, part).await;
        match result {
            Ok(None) => return Ok(()),
            Ok(Some(rest)) => (change, tried, turn) = (rest, 0, Turn::default()),
            Err(error) if error.is_conflict() && tried < ATTEMPTS_MAX => {
                back_off(tried).await;
                tried += 1;
            }
            Err(error) => return Err(error),
        }
    }
}

async fn commit_part(
    active: &Active,
    namespace: &NamespaceState,
    change: &Change,
    turn: &Turn,
) -> Result<Option<Change>> {
    let (transaction, now) = (active.begin(), active.clock.now());
    let rest =
        namespace.access.identities.apply(&namespace.view(&transaction), change, now).await?;
    turn.admit(&active.contention, &transaction)?;
    namespace.admit(&transaction, true).await?;
    active.commit(transaction).await?;
    Ok(rest)
}
