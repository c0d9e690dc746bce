//! Repeats a request in another way if its commit does not fit into the storage.

use access::{Cubbyholes, REVOKE_INTENTS};
use barrier::Transaction;
use engine_kv::kv::v2::Archival;
use futures_util::future::Either;
use logical::{Error, Memo, Namespace, Result};
use plugin_api::ErrorKind;

use crate::{
    active::{Active, contention::Turn, intent_queue::written_intents, namespaces::NamespaceState},
    background::intents,
    request::{identity_change::commit_requested, stages::Decided},
};

/// The key in a request's memo which says that a full storage has refused its commit.
#[derive(PartialEq)]
struct StorageFull;

/// Commits the transaction of a request, and carries out the intent `awaited`. This is no async
/// function, because its future would contain the transaction twice.
pub(super) fn commit(
    active: &Active,
    decided: &Decided<'_>,
    mut transaction: Transaction,
    awaited: Option<String>,
    memo: &Memo,
) -> impl Future<Output = Result<()>> {
    if awaited.is_none() && transaction.commit_if_read_only() {
        return Either::Left(std::future::ready(Ok(())));
    }
    if let Decided::Allowed(allowed) = decided {
        let endpoint = &allowed.target.endpoint;
        if (endpoint.consequences.may_use_reserve)(
            endpoint,
            &allowed.identified.routed.request.data,
        ) {
            transaction.allow_reserve();
        }
    }

    let namespace = decided.identified().namespace();
    let revokes = awaited.is_none() && !written_intents(&transaction, &[REVOKE_INTENTS]).is_empty();
    Either::Right(match revokes {
        true => Either::Left(Box::pin(commit_revocation(active, namespace, transaction, memo))),
        false => {
            Either::Right(Box::pin(intents::commit(active, namespace, transaction, awaited, memo)))
        }
    })
}

/// Commits a transaction that leaves a part of a revocation to the background.
///
/// A full storage may still accept deletions. If it refuses a revocation, this returns a conflict.
/// The next attempt then queues the cleanup of the token without storing its intent.
async fn commit_revocation(
    active: &Active,
    namespace: &NamespaceState,
    transaction: Transaction,
    memo: &Memo,
) -> Result<()> {
    let is_repeated = memo.get::<_, ()>(&StorageFull).is_some();
    let mut remains = Vec::new();
    if is_repeated {
        active.intents.add_on_commit(&transaction, "");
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
    }
    match intents::commit(active, namespace, transaction, None, memo).await {
        Err(error) if !is_repeated && is_full(&error) => {
            memo.insert(StorageFull, ());
            return Err(mount::conflict());
        }
        result => result?,
    }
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
fn is_full(error: &Error) -> bool {
    matches!(
        error.chain::<barrier::Error>().next(),
        Some(barrier::Error::Storage(it)) if it.kind == ErrorKind::Full && !it.maybe_applied
    )
}

/// Commits what a handler has asked for with its conflict: the copy of a large KV version, or a
/// change of the identity store.
pub(super) async fn prepare_retry(
    active: &Active,
    decided: &Decided<'_>,
    memo: &Memo,
    turn: &Turn,
) -> Result<()> {
    let namespace = decided.identified().namespace();
    let (Some(archival), Decided::Allowed(allowed)) = (Archival::requested(memo), decided) else {
        // The change takes its own turn, which must not wait for the locks of this request.
        turn.release();
        return commit_requested(active, namespace, memo).await;
    };
    let transaction = active.begin();
    archival.write(&allowed.target.mount.view(&namespace.view(&transaction))).await?;
    namespace.admit(&transaction, true).await?;
    active.commit(transaction).await
}
