//! Requests to a DR secondary: the paths that it serves, and its operation tokens.
//!
//! A generated operation token is a root token in the secondary's own folder. An orphan batch token
//! of the primary works too. The secondary keeps no replicated data in memory, so each request with
//! a batch token reads the mounts and policies from the storage.

use std::sync::Arc;

use access::{BatchKeys, Identity, NamespaceCipher, is_batch_token};
use activation::{Active, NamespaceState, SharedServices, errors::no_longer_active, served_view};
use barrier::Transaction;
use crypto::Secret;
use jiff::Timestamp;
use logical::{Code, Error, Namespace, Operation, Request, Result, View};
use mount::{TransactionView, translate};
use policy::Acl;
use replication::{Kind, Roles};
use serde_json::Value;

use crate::stages::{Identified, Routed};

/// Parameter in which Vault's clients send the operation token.
const TOKEN: &str = "dr_operation_token";
/// Vault's clients write to this path when they have an operation token, and otherwise read it.
const MEMBERS: &str = "sys/storage/raft/configuration";

/// A valid operation token, and what it permits.
struct Operator {
    identity: Arc<Identity>,
    acl: Arc<Acl>,
}

/// Checks that a DR secondary serves a request, and makes its operation token the request's token.
pub(super) fn admit(active: &Active, request: &mut Request) -> Result<()> {
    let is_read = request.operation == Operation::Read;
    // The request has waited for the move. The HTTP layer relays it after this error.
    if active.relays_request(request.namespace.is_root(), &request.path, is_read) {
        return Err(no_longer_active());
    }

    // A DR secondary serves only the root namespace. The empty path fails the check.
    let path = if request.namespace.is_root() { &request.path } else { "" };
    active.endpoints().check_path_on_dr_secondary(path)?;
    if request.wrap.is_some_and(|wrap| !wrap.ttl.is_zero()) {
        return Err(Error::invalid("a DR secondary cannot wrap responses; leave out the wrap TTL"));
    }

    take_operation_token(request);
    if request.path == MEMBERS && request.operation == Operation::Update {
        request.operation = Operation::Read;
    }
    Ok(())
}

/// Moves the operation token out of the parameters. Unless it is blank, it replaces the token of
/// the request.
fn take_operation_token(request: &mut Request) {
    let Some(Value::String(token)) = request.data.remove(TOKEN) else { return };
    let token = Secret::new(token);

    let token = token.expose().trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    if !token.is_empty() {
        request.token = Some(Secret::new(token.to_owned()));
    }
}

/// Looks up the operation token of a request.
pub(super) async fn identify<'r>(
    active: &Active,
    routed: Routed<'r>,
    transaction: &Transaction,
) -> Result<Identified<'r>> {
    let now = active.clock.now();
    let found = match routed.request.token.as_ref().map(|token| token.expose().as_str()) {
        Some(token) if is_batch_token(token) => batch_token(active, token, now).await?,
        Some(token) => {
            let own_folder = served_view(transaction, active.roles);
            look_up(routed.namespace, &own_folder, token, now).await?
        }
        None => None,
    };

    let address = routed.request.peer.address.ip();
    Ok(match found {
        Some(Operator { identity, acl }) if identity.allows(address) => {
            Identified { routed, identity: Some(identity), acl: Some(acl), now }
        }
        Some(_) | None => Identified { routed, identity: None, acl: None, now },
    })
}

/// Returns an error if a request to a DR secondary needs an operation token and has no valid one.
pub(super) fn missing_token(identified: &Identified<'_>, roles: Roles) -> Option<Error> {
    if identified.identity.is_some() || identified.routed.is_open() {
        return None;
    }

    let cause =
        if roles.relays { "this cluster has moved, and is a DR secondary now; " } else { "" };
    let text = format!(
        "permission denied; {cause}a DR secondary needs an operation token in \
         dr_operation_token: create one with \"operator generate-root -dr-token\", or use an \
         orphan batch token of the primary"
    );
    Some(Error::new(Code::PermissionDenied, text))
}

/// Looks up a batch token in the replicated data. Only an orphan token, which has no parent, is
/// accepted.
async fn batch_token(active: &Active, token: &str, now: Timestamp) -> Result<Option<Operator>> {
    // During the first copy, the keys and the policies may belong to different clusters.
    if !matches!(replication::stored_position(&active.barrier, Kind::Dr).await, Ok(Some(_))) {
        return Ok(None);
    }

    let loading = active.barrier.begin();
    let view = TransactionView(&loading);
    let batch_keys = Arc::new(BatchKeys::new(&active.cluster.id));
    let shared = SharedServices { batch_keys, ..active.namespaces.shared.clone() };
    shared.batch_keys.load(&view).await?;

    // Without this check, any client could make the node read all mounts.
    let keys = Arc::clone(&shared.batch_keys);
    let cipher = NamespaceCipher::new(active.barrier.clone(), keys, &Namespace::root());
    if !cipher.has_encrypted(token)? {
        return Ok(None);
    }

    let replicated = NamespaceState::open(Namespace::root(), None, &view, &shared, now).await?;
    // A built-in mount or policy is missing, which only the primary may create.
    if loading.has_writes() {
        return Ok(None);
    }
    loading.commit().await.map_err(translate)?;

    let found = look_up(&replicated, &TransactionView(&active.barrier.begin()), token, now).await;
    replicated.mounts.close();
    Ok(found?.filter(|operator| operator.identity.entry.parent.is_empty()))
}

async fn look_up(
    root: &NamespaceState,
    view: &dyn View,
    token: &str,
    now: Timestamp,
) -> Result<Option<Operator>> {
    let Some(identity) = root.access.tokens.identify(view, token, now).await? else {
        return Ok(None);
    };
    let acl = root.access.policies.acl_of_request(view, &identity, now).await?;
    Ok(Some(Operator { identity, acl }))
}
