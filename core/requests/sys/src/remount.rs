//! `sys/remount`: moves a secrets engine or an auth method to another path.
//!
//! A move is one commit. Clients expect a move that takes time, so they get an ID to ask for its
//! status.

use access::RevokeMode;
use audit::ImpliedOperation;
use logical::Operation;
use sdk::{Context, Error, Flag, Item, JsonSchema, PathAuth, Reply, Result, Routes, View};
use serde::{Deserialize, Serialize};

use crate::{PathFilters, Services, namespaces, policy_gaps::mount_change::Change, survivors};

/// The latest moves in a namespace, the newest first. Those of local mounts are local data.
const MOVES: Item<Vec<Status>> = Item::new("sys/remounts");
const MOVES_MAX: usize = 32;

#[derive(Deserialize, JsonSchema)]
struct Move {
    /// Current path of the mount. The path of an auth method begins with `auth/`.
    #[serde(default)]
    #[schemars(extend("format" = "path"))]
    from: String,
    /// New path of the mount.
    #[serde(default)]
    #[schemars(extend("format" = "path"))]
    to: String,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct MoveId {
    /// ID of the move.
    migration_id: String,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Status {
    /// ID of the move.
    migration_id: String,
    /// Paths and result of the move.
    migration_info: Info,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Info {
    /// Old path of the mount.
    source_mount: String,
    /// New path of the mount.
    target_mount: String,
    /// Always "success": a move that fails gets no ID.
    status: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    let help = "Moves a secrets engine or an auth method, and revokes its leases and tokens.";
    routes
        .at("remount", help)
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::Sudo)
        .write(remount)
        .warning_of_other_clusters(crate::survivors::OF_SHARED_MOUNT)
        .changing_dependencies();
    routes
        .at("remount/status/:migration_id", "Returns the status of a move.")
        .flags(&[Flag::InNamespaces])
        .read(status);
}

async fn remount(sys: &Services, cx: Context<'_>, input: Move) -> Result<Reply<MoveId>> {
    let from = path_in_namespace(sys, &cx, "from", &input.from).await?;
    let to = path_in_namespace(sys, &cx, "to", &input.to).await?;

    let mounts = sys.mounts()?;
    let is_local = mounts.at(&from).is_some_and(|mount| mount.record.local);
    // The move revokes the mount's leases. These warnings name the credentials that stay valid
    // anyway.
    let warnings = mounts.at(&from).map(|it| it.backend.survivors_below("")).unwrap_or_default();

    mounts.remount(cx.view, &from, &to, cx.now.as_microsecond()).await?;
    mounts.check_no_namespace(cx.view, &to).await?;
    // The mount table changes only with the commit, so the check still finds the old path.
    let impact = Change { from: &from, to: Some(&to) }.check(sys, &cx).await?;
    // The mount still exists afterwards, so a backend that fails need not prevent the move.
    sys.leases.revoke_prefix(cx.view, &from, RevokeMode::Queued, cx.now).await?;

    // Other policies apply at the new path, so the move can reveal every secret of the mount.
    ImpliedOperation::record(&cx, Operation::Read, from.clone());
    ImpliedOperation::record(&cx, Operation::Create, to.clone());
    ImpliedOperation::record(&cx, Operation::Delete, from.clone());

    let source_mount = format!("{}{from}", sys.namespace.path);
    let target_mount = format!("{}{to}", sys.namespace.path);
    if !is_local {
        PathFilters::note_move(&*cx.view.in_namespace("")?, &source_mount, &target_mount).await?;
    }

    let migration_id = crypto::random::uuid();
    let migration_info = Info { source_mount, target_mount, status: "success".to_owned() };
    let status = Status { migration_id: migration_id.clone(), migration_info };
    log_move(cx.view, &status);

    let local = cx.view.local();
    let view: &dyn View = if is_local { &local } else { cx.view };
    remember_move(view, status).await?;

    let reply = Reply::new(&MoveId { migration_id })?
        .with_top_level_data()
        .with_warning("The mount has moved, and its leases are being revoked.")
        .with_warnings(impact.consequences);
    Ok(survivors::warn(reply, warnings))
}

/// Logs a move after the commit.
fn log_move(view: &dyn View, status: &Status) {
    let migration_id = status.migration_id.clone();
    let from = status.migration_info.source_mount.clone();
    let to = status.migration_info.target_mount.clone();
    view.on_commit(Box::new(move || {
        tracing::info!(migration_id, from, to, "a client has moved a mount");
    }));
}

/// Stores the status of a move, and forgets the oldest ones.
async fn remember_move(view: &dyn View, status: Status) -> Result<()> {
    let mut moves = MOVES.get(view).await?.unwrap_or_default();
    moves.insert(0, status);
    moves.truncate(MOVES_MAX);
    MOVES.put(view, &moves)
}

/// Checks that a path lies in the namespace of the request, and returns it with a trailing `/`.
async fn path_in_namespace(
    sys: &Services,
    cx: &Context<'_>,
    field: &str,
    given: &str,
) -> Result<String> {
    let path = given.trim_matches('/');
    if path.is_empty() {
        return Err(Error::invalid("both 'from' and 'to' path must be specified as a string"));
    }
    if path.trim() != path {
        return Err(Error::invalid(format!("'{field}' path cannot contain trailing whitespace")));
    }

    let namespace = namespaces::resolve(sys, cx.view, path).await?.namespace;
    if namespace != sys.namespace {
        return Err(Error::invalid(format!(
            "'{field}' is in the namespace {}, but a mount cannot move between namespaces; for a \
             move within that namespace, send the request there",
            namespace.path
        )));
    }
    Ok(format!("{path}/"))
}

async fn status(_: &Services, cx: Context<'_>, input: MoveId) -> Result<Reply<Status>> {
    let shared = MOVES.get(cx.view).await?;
    let local = MOVES.get(&cx.view.local()).await?;
    let mut moves = shared.into_iter().chain(local).flatten();
    Reply::found(moves.find(|it| it.migration_id == input.migration_id))
}
