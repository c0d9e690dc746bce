//! Commits the change of the identity store that a request needs before its own commit.

use identity::Change;
use logical::Result;

use crate::active::{Active, contention::Turn, namespaces::NamespaceState};

/// Applies a change in as many commits as it needs. This is the only place where a login or a
/// renewal writes shared data of the identity store.
pub(super) async fn commit(
    active: &Active,
    namespace: &NamespaceState,
    change: Change,
) -> Result<()> {
    let mut rest = Some(change);
    while let Some(change) = &rest {
        let turn = &Turn::default();
        let attempt = |tried| async move {
            turn.wait(&active.contention, tried).await?;
            turn.run(Box::pin(commit_part(active, namespace, change, turn))).await
        };
        rest = mount::retry_conflicts(attempt).await?;
    }
    Ok(())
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
