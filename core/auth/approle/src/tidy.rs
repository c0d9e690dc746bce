//! Deletes the records of expired secret IDs, and of those whose role is deleted. No login depends
//! on this work: such secret IDs are refused anyway.

use jiff::Timestamp;
use sdk::{BackgroundCall, Context, Nothing, Outcome, Reply, Result, Routes, View, Writes};
use serde::{Deserialize, Serialize};

use crate::{
    AppRole,
    role::LOCAL_ROLES,
    secret::{EXPIRIES, Expiry, KEYS_PER_SECRET, SECRETS, Scope, Secrets},
};

/// Name of the task for expired secret IDs. The name of any other task is the folder of its role.
const EXPIRED: &str = "expired";

/// A stored background task that deletes secret IDs.
#[derive(Deserialize, Serialize)]
struct Task {
    /// Folder of a deleted role; `None` for the expired secret IDs of all roles.
    folder: Option<String>,
    is_local: bool,
}

impl Task {
    fn new(folder: Option<String>, scope: Scope) -> Self {
        Self { folder, is_local: scope == Scope::Local }
    }

    const fn scope(&self) -> Scope {
        Scope::local_if(self.is_local)
    }

    fn add(&self, view: &dyn View) -> Result<()> {
        let name = self.folder.as_deref().unwrap_or(EXPIRED);
        sdk::add_task(&self.scope().data(view), name, self)
    }
}

pub(crate) fn routes(routes: &mut Routes<AppRole>) {
    routes
        .at(
            "tidy/secret-id",
            "Starts deleting expired secret IDs. The server also does this every minute.",
        )
        .write(tidy)
        .writes(Writes::SharedOrLocal)
        .using_reserve();
    routes.internal_task(run);
}

async fn tidy(_: &AppRole, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    start(cx.view, cx.now, &[Scope::Shared, Scope::Local]).await?;
    let text = "Tidy operation successfully started. Any information from the operation will be \
                printed to the server logs.";
    Ok(Reply::warning(text).with_outcome(Outcome::Accepted))
}

/// Adds the task that deletes the secret IDs of a deleted role.
pub(crate) fn purge(view: &dyn View, folder: &str, scope: Scope) -> Result<()> {
    Task::new(Some(folder.to_owned()), scope).add(view)
}

/// Adds one task if there are records to delete, and returns whether it has written shared or local
/// data. One commit cannot change both, so the scope with the oldest expired record comes first.
///
/// Local secret IDs without a role come before all expired ones. Only `scopes` are searched for
/// expired secret IDs.
pub(crate) async fn start(view: &dyn View, now: Timestamp, scopes: &[Scope]) -> Result<Writes> {
    if let Some(folder) = local_folder_without_role(view).await? {
        purge(view, &folder, Scope::Local)?;
        return Ok(Writes::Local);
    }

    // A name begins with the expiry time, so the smallest name is the oldest record.
    let mut due = Vec::new();
    for &scope in scopes {
        let names = expired_names(&scope.data(view), now, 1).await?;
        due.extend(names.into_iter().map(|name| (name, scope)));
    }
    let Some((_, scope)) = due.into_iter().min() else { return Ok(Writes::Nothing) };

    Task::new(None, scope).add(view)?;
    Ok(match scope {
        Scope::Shared => Writes::Shared,
        Scope::Local => Writes::Local,
    })
}

/// Returns a folder of local secret IDs whose role is deleted, if there is one.
async fn local_folder_without_role(view: &dyn View) -> Result<Option<String>> {
    // The folders are listed before the roles. A role is created before its secret IDs, so the
    // folder of a new role never looks abandoned.
    let folders = view.local().list(SECRETS, "", 0).await?.keys;
    if folders.is_empty() {
        return Ok(None);
    }

    let roles = LOCAL_ROLES.page(view, "", 0).await?.keys;
    let mut folders = folders.iter().map(|name| name.trim_end_matches('/').to_owned());
    Ok(folders.find(|folder| roles.binary_search(folder).is_err()))
}

/// Returns at most `limit` names of expired secret IDs from the index, the oldest first.
async fn expired_names(data: &dyn View, now: Timestamp, limit: usize) -> Result<Vec<String>> {
    let mut names = data.list(EXPIRIES, "", limit).await?.keys;
    names.retain(|name| Expiry::parse(name).is_some_and(|it| it.second <= now.as_second()));
    Ok(names)
}

/// Deletes as many secret IDs as one commit can, and adds the task again if more may be left.
async fn run(_: &AppRole, call: BackgroundCall<'_>, task: Task) -> Result<()> {
    // One write of the commit is left for adding the task again.
    let limit = (call.view.writes_max().saturating_sub(1) / KEYS_PER_SECRET).max(1);
    let found = match &task.folder {
        Some(folder) => {
            let secrets = Secrets::in_folder(call.view, folder, task.scope());
            delete_all(&secrets, limit).await?
        }
        None => delete_expired(call, task.scope(), limit).await?,
    };
    if found == limit { task.add(call.view) } else { Ok(()) }
}

/// Deletes at most `limit` secret IDs of one role, and returns how many it has listed.
async fn delete_all(secrets: &Secrets<'_>, limit: usize) -> Result<usize> {
    let hashes = secrets.hashes(limit).await?;
    let done = sdk::read_each(hashes, |hash| async move {
        if let Some(secret) = secrets.get(&hash).await? {
            secrets.remove(&hash, &secret)?;
        }
        Ok(Some(()))
    });
    Ok(done.await?.len())
}

/// Deletes at most `limit` expired secret IDs, and returns how many it has listed.
async fn delete_expired(call: BackgroundCall<'_>, scope: Scope, limit: usize) -> Result<usize> {
    let BackgroundCall { view, now, .. } = call;
    let names = expired_names(&scope.data(view), now, limit).await?;

    let done = sdk::read_each(&names, |name| async move {
        let Some(Expiry { folder, hash, .. }) = Expiry::parse(name) else { return Ok(None) };
        let secrets = Secrets::in_folder(view, folder, scope);
        // A custom secret ID may have been created again since the listing.
        let secret = secrets.get(hash).await?.filter(|it| !it.is_live(now));
        secret.map(|secret| secrets.remove(hash, &secret)).transpose()
    });
    done.await?;
    Ok(names.len())
}
