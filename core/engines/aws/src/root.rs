//! The rotation of the mount's own access key. Afterwards, nobody else knows its secret.
//!
//! A task creates the new key and commits it. Only then, a second task deletes the old key. A crash
//! before that commit leaves a key whose secret is lost, which the operator must delete.

use sdk::{Context, Error, JsonSchema, Nothing, Reply, Result, Routes, View, add_task};
use serde::Serialize;

use crate::{
    AwsEngine, Task,
    api::Api,
    config::{CONFIG, ROTATION, Rotation},
    iam::KEYS_MAX,
    rotation::{NewKeys, UserKeys},
};

const TASK: &str = "root";
/// Maximum number of calls that wait until IAM accepts a new key. Each retries for some seconds.
const ACCEPTANCE_CALLS_MAX: usize = 5;

#[derive(JsonSchema, Serialize)]
struct Rotated {
    /// ID of the new access key.
    access_key: String,
}

pub(crate) fn routes(routes: &mut Routes<AwsEngine>) {
    routes.at("config/rotate-root", "Rotates the access key in config/root.").write(start);
}

/// Stores the rotation and its first task. After that task, the node calls this handler again (a
/// *detached* call), which returns the ID of the new key.
async fn start(engine: &AwsEngine, cx: Context<'_>, _: Nothing) -> Result<Reply<Rotated>> {
    let access_key = CONFIG.get_or_default(cx.view).await?.access_key;
    if cx.memo.is_detached() {
        return Reply::new(&Rotated { access_key });
    }
    if access_key.is_empty() {
        return Err(Error::invalid(
            "config/root has no key to rotate; set access_key and secret_key",
        ));
    }

    match ROTATION.get(cx.view).await? {
        Some(rotation) if rotation.old_key != access_key => {
            return Err(Error::invalid(format!(
                "the previous rotation has not deleted the key {} yet; try again later, and check \
                 the log of the server",
                rotation.old_key
            )));
        }
        // An earlier rotation has not stored its new key yet, so this request continues it.
        Some(_) => {}
        None => {
            let username = own_user(engine, cx).await?;
            ROTATION.put(cx.view, &Rotation { username, old_key: access_key })?;
        }
    }

    add_task(cx.view, TASK, &Task::CreateRootKey)?;
    Ok(Reply::pending().awaiting(TASK))
}

/// Returns the name of the mount's IAM user. Fails if IAM allows no further key for that user.
async fn own_user(engine: &AwsEngine, cx: Context<'_>) -> Result<String> {
    let api = Api::of(engine, cx.mount, cx.view).await?;
    let lookup = api.account(None, |ids| ids.len() < KEYS_MAX);
    // `once` keeps the result if a conflict reruns this handler.
    let account = cx.once(api.config.clone(), lookup).await?;

    if account.keys.len() >= KEYS_MAX {
        return Err(Error::invalid(format!(
            "the IAM user {:?} has {KEYS_MAX} access keys, and IAM allows no further one; delete \
             the key that config/root does not use",
            account.name
        )));
    }
    Ok(account.name.clone())
}

/// Creates and stores the new key, unless that is done.
pub(crate) async fn create_key(api: &Api<'_>, new_keys: &NewKeys, view: &dyn View) -> Result<()> {
    let mut config = CONFIG.get_or_default(view).await?;
    let rotation = ROTATION.get(view).await?.filter(|it| it.old_key == config.access_key);
    let Some(Rotation { username, old_key }) = rotation else {
        // The rotation was cancelled, or its key is stored already. Keys that earlier attempts have
        // left behind must still be deleted.
        return new_keys.finish(view, TASK, Some(config.access_key.as_str()));
    };

    let listed = api.keys(&username, |ids| ids.contains(&old_key)).await?;
    let keys =
        UserKeys { username: &username, listed: &listed, kept: Some(&old_key), deletable: &[] };
    let key = new_keys.obtain(api, TASK, &keys).await?;

    config.access_key = key.id;
    config.secret_key = key.secret;
    CONFIG.put(view, &config)?;
    new_keys.finish(view, TASK, Some(config.access_key.as_str()))?;
    add_task(view, "root-cleanup", &Task::DeleteRootKey)
}

/// Deletes the old key. The call is signed with the new key, and so shows that it works.
pub(crate) async fn delete_old_key(api: &Api<'_>, view: &dyn View) -> Result<()> {
    let rotation = ROTATION.get(view).await?.filter(|it| it.old_key != api.config.access_key);
    let Some(Rotation { username, old_key }) = rotation else { return Ok(()) };
    // `api` has read its settings earlier and without a commit check, so read them again. The old
    // key must stay while `config/root` uses it.
    if CONFIG.get(view).await?.is_none_or(|config| config.access_key == old_key) {
        return Ok(());
    }

    // For a few seconds, IAM does not know a new key everywhere.
    for _ in 0..ACCEPTANCE_CALLS_MAX {
        let answer = api.iam("ListAccessKeys", &[("UserName", &username)]).await?;
        if !answer.is_error("InvalidClientTokenId") {
            break;
        }
    }

    api.delete_key(&username, &old_key).await?;
    ROTATION.delete(view)
}
