//! Keeps rotations from deleting the access key of the storage backend, a seal or another mount.

use sdk::{Account, Error, Item, Result, RotationCheck, RotationWarnings, Sensitive};
use serde::{Deserialize, Serialize};

use crate::{
    config::{CONFIG, ROTATION},
    static_roles::STATIC_ROLES,
};

/// The records in which an AWS secrets engine and an AWS auth method keep their keys.
const MOUNT_KEYS: [Item<MountKey>; 2] = [Item::new(CONFIG.key()), Item::new("config/client")];

/// The access key with which a mount signs its calls.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct MountKey {
    access_key: String,
    secret_key: Sensitive,
}

/// Fails if a task would delete the access key of the storage backend, a seal or another mount.
pub(crate) async fn check_rotation(check: RotationCheck<'_>) -> Result<RotationWarnings> {
    let RotationCheck { task, view, server, .. } = check;
    let mut warnings = RotationWarnings::default();
    // The names of the tasks are `root`, `root-cleanup`, `role-<name>` and `key-<ID>`.
    let deleted: Vec<String> = match task.split_once('-').unwrap_or((task, "")) {
        ("root", _) => ROTATION.get(view).await?.map(|it| it.old_key).into_iter().collect(),
        ("role", name) => {
            // Only a role without a due time has a rotation in progress.
            let role = STATIC_ROLES.get(view, name).await?.filter(|role| role.due.is_none());
            let Some(role) = role else { return Ok(warnings) };
            // An imported role has no record of older keys. Its current key is compared instead,
            // because that key belongs to the same IAM user.
            role.old_keys.unwrap_or_else(|| role.key.map(|key| key.id).into_iter().collect())
        }
        ("key", id) => vec![id.to_owned()],
        _ => return Ok(warnings),
    };
    if deleted.is_empty() {
        return Ok(warnings);
    }

    // These are the accounts with which the providers log in. If some cannot be read, the call adds
    // a warning to `unchecked`.
    for account in server.read(&mut warnings.unchecked).await {
        if matches!(account, Account::AwsAccessKey(id) if deleted.contains(&id)) {
            return Err(Error::invalid(
                "this would delete the access key of this server's storage backend or seal, so the \
                 server could not start again; give the server and the secrets engine separate \
                 IAM users",
            ));
        }
    }

    // The deletion of a single key is a revocation, which no other mount may hold up.
    if !task.starts_with("key-") {
        check_mounts(&check, &deleted).await?;
    }
    Ok(warnings)
}

/// Fails if another mount signs its calls with one of the `deleted` keys.
async fn check_mounts(check: &RotationCheck<'_>, deleted: &[String]) -> Result<()> {
    let own = CONFIG.get_or_default(check.view).await?;

    for mount in check.mounts.iter().filter(|it| !it.is_own) {
        for record in &MOUNT_KEYS {
            // A mount that cannot read its configuration uses no key.
            let Ok(Some(other)) = record.get(mount.view).await else { continue };

            // The ID of a key is no secret, so it proves nothing about another namespace.
            let is_trusted = mount.is_in_namespace || other.secret_key == own.secret_key;
            if is_trusted && deleted.contains(&other.access_key) {
                return Err(sdk::locked_out(mount, record.key(), "IAM user"));
            }
        }
    }
    Ok(())
}
