//! Keeps rotations from deleting the access key of the server's storage backend or seal.

use std::collections::BTreeMap;

use plugin_api::Settings;
use sdk::{Error, Result, View};

use crate::{root::ROTATION, static_roles::STATIC_ROLES};

/// Fails if a task of a mount would delete the access key of a provider with one of these settings.
pub async fn check_task(
    task: &str,
    view: &dyn View,
    providers: &[BTreeMap<String, String>],
) -> Result<()> {
    if providers.is_empty() {
        return Ok(());
    }
    let deleted: Vec<String> = match task.split_once('-').unwrap_or((task, "")) {
        ("root", _) => ROTATION.get(view).await?.map(|it| it.old_key).into_iter().collect(),
        ("role", name) => {
            let role = STATIC_ROLES.get(view, name).await?.filter(|role| role.due.is_none());
            let Some(role) = role else { return Ok(()) };
            // An imported role knows no older key, so only its present key shows the user.
            role.old_keys.unwrap_or_else(|| role.key.map(|key| key.id).into_iter().collect())
        }
        ("key", id) => vec![id.to_owned()],
        _ => return Ok(()),
    };
    // Files and profiles can change while the server runs.
    let variable = |name: &str| std::env::var(name).ok();
    for settings in providers {
        let id = cloud::aws::access_key_id(Settings::new(settings.clone()), &variable);
        if id.is_some_and(|id| deleted.contains(&id)) {
            return Err(Error::invalid(
                "this would delete the access key of this server's storage backend or seal, so the \
                 server could not start again; give the server and the secrets engine separate \
                 IAM users",
            ));
        }
    }
    Ok(())
}
