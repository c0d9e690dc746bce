//! Creates the next access key of a user, for `root` and `static_roles`.
//!
//! IAM does not show who has created a key. So a rotation deletes only keys that the mount has
//! created, or that a static role has taken over. It fails if an unknown key leaves no room for the
//! new one.
//!
//! A new key stays in memory until its task commits. So a task that runs again after a conflict can
//! still store or delete that key.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use sdk::{Code, Error, Result, View, add_task};

use crate::{
    Task,
    api::Api,
    iam::{AccessKey, KEYS_MAX, KeySlot},
};

/// The keys that tasks have created and not committed.
#[derive(Clone, Default)]
pub(crate) struct NewKeys(Arc<Mutex<Vec<NewKey>>>);

#[derive(Clone)]
struct NewKey {
    task: String,
    username: String,
    key: AccessKey,
}

/// The IDs of the keys of a user before a rotation.
pub(crate) struct UserKeys<'a> {
    pub(crate) username: &'a str,
    /// All keys that IAM lists.
    pub(crate) listed: &'a [String],
    /// The key that is in use.
    pub(crate) kept: Option<&'a String>,
    /// The keys that the rotation may delete, unless they are `kept`.
    pub(crate) deletable: &'a [String],
}

impl NewKeys {
    /// Returns the key that an earlier attempt of the task has created, or else creates one.
    pub(crate) async fn obtain(
        &self,
        api: &Api<'_>,
        task: &str,
        keys: &UserKeys<'_>,
    ) -> Result<AccessKey> {
        let earlier = self.created_by(task).into_iter().rfind(|it| it.username == keys.username);
        if let Some(NewKey { key, .. }) = earlier {
            let listed = api.keys(keys.username, |ids| ids.contains(&key.id)).await?;
            if listed.contains(&key.id) {
                return Ok(key);
            }
        }

        let slot = match keys.key_to_delete()? {
            Some(id) => {
                api.delete_key(keys.username, id).await?;
                KeySlot::JustFreed
            }
            None => KeySlot::Free,
        };
        let key = api.create_key(keys.username, slot).await?;

        let new_key =
            NewKey { task: task.to_owned(), username: keys.username.to_owned(), key: key.clone() };
        self.lock().push(new_key);
        Ok(key)
    }

    /// Adds a deletion task for each key that `task` has created, except the key with the ID
    /// `stored`. The commit then removes the task's keys from memory. Each successful attempt of
    /// the task must end with this call.
    pub(crate) fn finish(&self, view: &dyn View, task: &str, stored: Option<&str>) -> Result<()> {
        for new in self.created_by(task).into_iter().filter(|it| Some(it.key.id.as_str()) != stored)
        {
            add_deletion(view, new.username, new.key.id, None)?;
        }

        let all = self.clone();
        let task = task.to_owned();
        view.on_commit(Box::new(move || all.lock().retain(|it| it.task != task)));
        Ok(())
    }

    fn created_by(&self, task: &str) -> Vec<NewKey> {
        self.lock().iter().filter(|it| it.task == task).cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<NewKey>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl UserKeys<'_> {
    /// Returns the key that must be deleted before IAM allows a new one.
    fn key_to_delete(&self) -> Result<Option<&String>> {
        if self.listed.len() < KEYS_MAX {
            return Ok(None);
        }
        let others: Vec<&String> = self.listed.iter().filter(|id| Some(*id) != self.kept).collect();
        match others.iter().copied().find(|id| self.deletable.contains(id)) {
            Some(id) => Ok(Some(id)),
            None => Err(Error::invalid(format!(
                "IAM allows no further key for the user {:?}, and this mount does not know the \
                 keys {others:?}, which may come from an interrupted rotation; delete an unused \
                 one in IAM",
                self.username
            ))),
        }
    }
}

/// Adds a task that deletes a key, and returns the name of the task. Until `recent_until`, IAM may
/// not show the key yet, so the task keeps looking for it.
pub(crate) fn add_deletion(
    view: &dyn View,
    username: String,
    id: String,
    recent_until: Option<Timestamp>,
) -> Result<String> {
    let task = format!("key-{}", id.replace('/', "_"));
    add_task(view, &task, &Task::DeleteKey { username, access_key: id, recent_until })?;
    Ok(task)
}

/// Runs the task of [`add_deletion`]. Fails while IAM does not show a recent key, so that the node
/// repeats the task.
pub(crate) async fn delete_key(
    api: &Api<'_>,
    now: Timestamp,
    username: &str,
    id: &str,
    recent_until: Option<Timestamp>,
) -> Result<()> {
    // If the operator has copied this key to `config/root`, the mount needs it.
    if id == api.config.access_key {
        return Ok(());
    }

    let is_deleted = api.delete_key(username, id).await?;
    if !is_deleted
        && let Some(end) = recent_until
        && now < end
    {
        let text = format!(
            "IAM does not show the new key of the user {username:?}, so it may still be valid; \
             the server looks for it until {end}"
        );
        return Err(Error::new(Code::Upstream, text));
    }
    Ok(())
}
