//! Lets requests that free space commit on a full storage.

use access::{Cubbyholes, REVOKE_INTENTS};
use barrier::Transaction;
use logical::{Error, Memo, Namespace, Result};
use plugin_api::ErrorKind;

use crate::{
    active::{Active, intent_queue::written_intents, namespaces::NamespaceState},
    background::intents,
    request::stages::Decided,
};

/// What a request knows about the free space of the storage.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Space {
    #[default]
    Unknown,
    /// The storage has refused an earlier attempt.
    Full,
}

/// Lets a commit use the reserve of the storage, if its endpoint declares that.
pub(super) fn grant_reserve(decided: &Decided<'_>, transaction: &Transaction) {
    let Decided::Allowed(request) = decided else { return };
    let endpoint = &request.target.endpoint;
    if (endpoint.consequences.may_use_reserve)(endpoint, &request.identified.routed.request.data) {
        transaction.allow_reserve();
    }
}

/// Commits a revocation on a full storage, which may still accept deletions. The cleanup of the
/// token is queued in memory, and its intent is not stored.
pub(super) async fn commit_revocation(
    active: &Active,
    namespace: &NamespaceState,
    transaction: Transaction,
    memo: &Memo,
) -> Result<()> {
    active.intents.add_on_commit(&transaction, "");

    let mut remains = Vec::new();
    for key in written_intents(&transaction, &[REVOKE_INTENTS]) {
        let value = transaction.peek(&key).await.map_err(mount::translate)?;
        let home = active.namespaces.if_loaded(Namespace::split_key(&key).0);
        let Some((home, value)) = home.zip(value) else { continue };
        let kept = home.access.tokens.keep_intent(&home.view(&transaction), &value).await?;
        if let Some(cubbyholes) = kept {
            transaction.delete(&key);
            remains.push(cubbyholes);
        }
    }
    intents::commit(active, namespace, transaction, None, memo).await?;

    for cubbyholes in &remains {
        if let Err(error) = delete_cubbyholes(active, cubbyholes).await {
            tracing::warn!(
                error = error.with_cause(),
                "cannot delete the cubbyhole of a revoked token, retrying later; free space in the \
                 storage before you restart this node"
            );
        }
    }
    Ok(())
}

/// Deletes the cubbyholes of a revoked token now, because no stored record names them any more.
async fn delete_cubbyholes(active: &Active, cubbyholes: &Cubbyholes) -> Result<()> {
    for uuid in &cubbyholes.namespaces {
        let Some(namespace) = active.namespace(uuid).await? else { continue };
        let mut is_empty = false;
        while !is_empty {
            let (tokens, transaction) = (&namespace.access.tokens, active.begin());
            is_empty = tokens.shrink_cubbyhole(&namespace.view(&transaction), cubbyholes).await?;
            active.commit(transaction).await?;
        }
    }
    Ok(())
}

/// Reports whether a commit has written nothing because the storage is full.
pub(super) fn is_full(error: &Error) -> bool {
    matches!(
        error.chain::<barrier::Error>().next(),
        Some(barrier::Error::Storage(it)) if it.kind == ErrorKind::Full && !it.maybe_applied
    )
}
