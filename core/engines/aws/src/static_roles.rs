//! Static roles: existing IAM users whose access key the engine rotates.
//!
//! IAM allows two keys for a user. A rotation keeps the key that clients have, deletes the previous
//! one, and creates the next.

use jiff::Timestamp;
use sdk::{
    BackgroundCall, Code, Collection, Context, Error, JsonSchema, Reply, Resource, Result, Routes,
    Seconds, View, add_task,
};
use serde::{Deserialize, Serialize};

use crate::{
    AwsEngine, Named, Task, after,
    api::Api,
    check_name,
    config::is_name_character,
    iam::{AccessKey, Account},
    rotation::{NewKeys, UserKeys, add_deletion},
    users::RECENT_TIME,
};

/// Warning of a revocation that cannot end the keys of static roles.
const REVOCATION_WARNING: &str = "The access keys of static roles have no lease. They stay valid \
    until they are rotated or deleted.";

pub(crate) const STATIC_ROLES: Collection<StaticRole> = Collection::new("static-role/");
/// The names of the roles, by the names of their users in lower case.
const ROLE_BY_USER: Collection<String> = Collection::new("static-user/");
/// Folder with one key `<Unix time>-<role>` for each planned rotation.
const DUE: &str = "due/";

const PERIOD_MIN: Seconds = Seconds(60);
const USERNAME_BYTES_MAX: usize = 64;
/// Parameters of Vault Enterprise for users in other accounts.
const OTHER_ACCOUNTS: [&str; 3] = ["assume_role_arn", "assume_role_session_name", "external_id"];

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct StaticRole {
    pub(crate) username: String,
    /// ID of the IAM user. A later user with the same name gets no key.
    pub(crate) user_id: String,
    pub(crate) rotation_period: Seconds,
    /// The key that clients get; `None` until the first rotation has succeeded.
    pub(crate) key: Option<AccessKey>,
    /// ID of the key that clients got before the last rotation. Older releases do not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) previous_key: Option<String>,
    /// ID of the newest key that the user had before the role. The first rotation keeps it.
    pub(crate) foreign_key: Option<String>,
    /// IDs of the keys that a rotation may delete: the previous key, or at first those that the user
    /// had before the role. `None` if they are unknown, as after an import.
    #[serde(default)]
    pub(crate) old_keys: Option<Vec<String>>,
    /// Time of the next rotation; `None` while a rotation is in progress.
    pub(crate) due: Option<Timestamp>,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the role.
    name: String,
    /// Name of an existing IAM user. It is required for a new role, and cannot be changed.
    username: Option<String>,
    /// Time between rotations, at least one minute. It is required for a new role.
    rotation_period: Option<Seconds>,
}

#[derive(Default, JsonSchema, Serialize)]
struct Shown {
    /// Name of the role.
    name: String,
    /// ID of the IAM user.
    id: String,
    /// Name of the IAM user.
    username: String,
    /// Time between rotations.
    rotation_period: Seconds,
    /// Always empty, because users in other accounts are not supported.
    assume_role_arn: &'static str,
    /// Always empty.
    assume_role_session_name: &'static str,
    /// Always empty.
    external_id: &'static str,
}

#[derive(JsonSchema, Serialize)]
struct StaticCredentials {
    /// Access key ID.
    access_key: String,
    /// Secret access key.
    secret_key: String,
    /// Time of the next rotation. The key works until the rotation after that.
    expiration: String,
}

impl StaticRole {
    /// Returns the time of the last rotation, or `None` while the next one runs.
    fn last_rotation(&self) -> Option<Timestamp> {
        self.due?.checked_sub(std::time::Duration::from(self.rotation_period)).ok()
    }

    pub(crate) fn validate(&self) -> Result<()> {
        let name = &self.username;
        if !(1..=USERNAME_BYTES_MAX).contains(&name.len()) || !name.chars().all(is_name_character) {
            return Err(Error::invalid(
                "username must be the name of an IAM user, without its path",
            ));
        }
        if self.rotation_period < PERIOD_MIN {
            return Err(Error::invalid("rotation_period must be at least one minute"));
        }
        Ok(())
    }

    /// Records that the role `name` rotates this IAM user. Fails if another role does, because two
    /// roles would delete each other's keys.
    pub(crate) async fn claim_user(&self, view: &dyn View, name: &str) -> Result<()> {
        match ROLE_BY_USER.get(view, &self.owner_key()).await?.filter(|owner| owner != name) {
            Some(owner) => Err(Error::invalid(format!(
                "the static role {owner:?} already rotates the keys of this user; use that role"
            ))),
            None => ROLE_BY_USER.put(view, &self.owner_key(), &name.to_owned()),
        }
    }

    fn owner_key(&self) -> String {
        format!("user-{}", self.username.to_ascii_lowercase())
    }

    /// Stores the role with the time of its next rotation. Without a time, the rotation begins.
    pub(crate) fn store(
        &mut self,
        view: &dyn View,
        name: &str,
        due: Option<Timestamp>,
    ) -> Result<()> {
        self.unschedule(view, name)?;

        self.due = due;
        match due {
            Some(due) => view.put(&due_key(name, due), "{}".into())?,
            None => add_task(view, &task_name(name), &Task::RotateRole(name.to_owned()))?,
        }
        STATIC_ROLES.put(view, name, self)
    }

    /// Deletes the entry of the planned rotation, if there is one.
    fn unschedule(&self, view: &dyn View, name: &str) -> Result<()> {
        let Some(due) = self.due else { return Ok(()) };
        view.delete(&due_key(name, due))
    }

    /// Lets the rotations replace the keys that the user has now. The first one keeps the newest.
    fn take_over_keys(&mut self, account: &Account) {
        self.foreign_key = account.keys.last().cloned();
        self.old_keys = Some(account.keys.clone());
    }

    fn shown(self, name: String) -> Shown {
        let Self { username, user_id, rotation_period, .. } = self;
        Shown { name, id: user_id, username, rotation_period, ..Shown::default() }
    }
}

/// Returns the key in [`DUE`]. The time is padded, so that a listing has the earliest first.
fn due_key(name: &str, due: Timestamp) -> String {
    format!("{DUE}{:012}-{name}", due.as_second().max(0))
}

fn task_name(name: &str) -> String {
    format!("role-{name}")
}

pub(crate) fn routes(routes: &mut Routes<AwsEngine>) {
    routes.at("static-roles", "Lists the static roles.").list_records(Resource::new(STATIC_ROLES));
    routes
        .at("static-roles/:name", "Manages a static role, which rotates the key of an IAM user.")
        .read(read)
        .write(write)
        .lacks(&OTHER_ACCOUNTS)
        .delete(delete);
    routes
        .at("static-creds/:name", "Returns the access key of a static role.")
        .survives_revocation(REVOCATION_WARNING)
        .read(credentials);
}

async fn read(_: &AwsEngine, cx: Context<'_>, input: Named) -> Result<Reply<Shown>> {
    Reply::found(STATIC_ROLES.get(cx.view, &input.name).await?.map(|role| role.shown(input.name)))
}

async fn write(engine: &AwsEngine, cx: Context<'_>, input: Write) -> Result<Reply<Shown>> {
    check_name(&input.name)?;

    let mut role = match STATIC_ROLES.get(cx.view, &input.name).await? {
        Some(role) => role,
        None => new_role(engine, cx, &input).await?,
    };
    if input.username.is_some_and(|it| !it.eq_ignore_ascii_case(&role.username)) {
        return Err(Error::invalid(
            "username cannot be changed; delete the role and create it again",
        ));
    }

    let last = role.last_rotation();
    role.rotation_period = input.rotation_period.unwrap_or(role.rotation_period);
    role.validate()?;
    let start = last.unwrap_or(cx.now).min(cx.now);
    // A role without a due time continues its rotation in progress, or begins its first one.
    let due =
        if role.due.is_some() { Some(after(start, role.rotation_period.into())) } else { None };
    role.store(cx.view, &input.name, due)?;

    let has_key = role.key.is_some();
    let task = task_name(&input.name);
    let reply = Reply::new(&role.shown(input.name))?;
    // A role without a key is useless, so the response waits for its first rotation.
    Ok(if has_key { reply } else { reply.awaiting(task) })
}

/// Returns a new role for an existing IAM user, and reserves that user for the role.
async fn new_role(engine: &AwsEngine, cx: Context<'_>, input: &Write) -> Result<StaticRole> {
    let username = input.username.clone().ok_or_else(|| Error::invalid("missing username"))?;
    let period = input.rotation_period.ok_or_else(|| Error::invalid("missing rotation_period"))?;
    let mut role = StaticRole { username, rotation_period: period, ..StaticRole::default() };
    role.validate()?;
    role.claim_user(cx.view, &input.name).await?;

    let api = Api::of(engine, cx.mount, cx.view).await?;
    // Any list of keys is acceptable here. `once` keeps the result if a conflict reruns the
    // handler.
    let account = cx.once(api.config.clone(), api.account(Some(&role.username), |_| true)).await?;
    check_not_own(&api, &account.keys).await?;

    role.user_id.clone_from(&account.id);
    role.take_over_keys(&account);
    Ok(role)
}

/// Fails for the user whose key signs the calls of the mount. A rotation would delete that key.
async fn check_not_own(api: &Api<'_>, keys: &[String]) -> Result<()> {
    let own = api.credentials().await?;
    if !keys.iter().any(|id| id.as_str() == own.access_key_id()) {
        return Ok(());
    }

    Err(Error::invalid(if api.config.access_key.is_empty() {
        "the server itself uses a key of this user; choose another user"
    } else {
        "config/root has a key of this user; use config/rotate-root"
    }))
}

/// Deletes a role and the keys that it has created. The response waits for the deletion of the
/// current key.
async fn delete(_: &AwsEngine, cx: Context<'_>, input: Named) -> Result<Reply> {
    let role = Error::unless_damaged(STATIC_ROLES.get(cx.view, &input.name).await)?.flatten();
    STATIC_ROLES.delete(cx.view, &input.name)?;
    let Some(role) = role else { return Ok(Reply::none()) };

    ROLE_BY_USER.delete(cx.view, &role.owner_key())?;
    role.unschedule(cx.view, &input.name)?;

    let created = role.last_rotation().unwrap_or(cx.now);
    let Some(key) = role.key else { return Ok(Reply::none()) };
    // The previous key is deleted only if the role is known to have created it.
    let reply = match (role.previous_key, role.old_keys) {
        (Some(id), _) => {
            let text = format!("The previous key {id} is being deleted in the background.");
            add_deletion(cx.view, role.username.clone(), id, None)?;
            Reply::none().with_warning(text)
        }
        (None, Some(ids)) if ids.is_empty() => Reply::none(),
        (None, ids) => Reply::none().with_warning(format!(
            "The previous key of the user ({}) stays valid, because the role may not have created \
             it. Delete it with \"aws iam delete-access-key\".",
            ids.map_or_else(|| "if there is one".to_owned(), |ids| ids.join(" or "))
        )),
    };

    let task = add_deletion(cx.view, role.username, key.id, Some(after(created, RECENT_TIME)))?;
    Ok(reply.awaiting(task))
}

async fn credentials(
    _: &AwsEngine,
    cx: Context<'_>,
    at: Named,
) -> Result<Reply<StaticCredentials>> {
    let Some(role) = STATIC_ROLES.get(cx.view, &at.name).await? else { return Ok(Reply::none()) };
    let key = role.key.ok_or_else(|| {
        let text = "the role has no key yet, because its first rotation fails; the log of the server \
                    has the cause";
        Error::new(Code::Upstream, text)
    })?;

    let reply = Reply::new(&StaticCredentials {
        access_key: key.id,
        secret_key: key.secret.expose().to_owned(),
        expiration: role.due.unwrap_or(cx.now).to_string(),
    })?;
    let late = "the rotation of this key is due and has not finished; if this warning stays, the \
                log of the server has the cause";
    Ok(if role.due.is_none() { reply.with_warning(late) } else { reply })
}

/// Starts as many of the due rotations as fit into one commit.
pub(crate) async fn start_due(call: BackgroundCall<'_>) -> Result<()> {
    let BackgroundCall { view, now, .. } = call;
    // Each role changes three keys.
    for key in view.list(DUE, "", view.writes_max() / 3).await?.keys {
        let Some((seconds, name)) = key.split_once('-') else { continue };
        if seconds.parse().is_ok_and(|seconds: i64| seconds >= now.as_second()) {
            break;
        }

        let key = format!("{DUE}{key}");
        // The commit does not check the list, so only the record of the role counts.
        match Error::unless_damaged(STATIC_ROLES.get(view, name).await)? {
            Some(Some(mut role)) if role.due.is_some_and(|due| due_key(name, due) == key) => {
                role.store(view, name, None)?;
            }
            // The role is deleted, or has another due time now.
            Some(_) => view.delete(&key)?,
            // The role's record is corrupt. Its task reports that, so the other roles are not
            // delayed.
            None => {
                view.delete(&key)?;
                add_task(view, &task_name(name), &Task::RotateRole(name.to_owned()))?;
            }
        }
    }
    Ok(())
}

/// Creates and stores the next key of a role, unless that is done.
pub(crate) async fn rotate(
    api: &Api<'_>,
    new_keys: &NewKeys,
    call: BackgroundCall<'_>,
    name: &str,
) -> Result<()> {
    let task = task_name(name);
    let mut role = match STATIC_ROLES.get(call.view, name).await? {
        Some(role) if role.due.is_none() => role,
        role => {
            // The role is deleted, or its rotation is finished. Keys that earlier attempts have
            // left behind must still be deleted.
            let stored = role.and_then(|role| role.key).map(|key| key.id);
            return new_keys.finish(call.view, &task, stored.as_deref());
        }
    };

    let present = role.key.as_ref().map(|key| key.id.clone());
    let has_present = |ids: &[String]| present.as_ref().is_none_or(|id| ids.contains(id));
    let account = api.account(Some(&role.username), has_present).await?;
    check_same_user(&role, name, &account)?;
    check_not_own(api, &account.keys).await?;

    // After a restore, the role's key may be gone. The role then starts again like a new one.
    if role.key.take_if(|key| !account.keys.contains(&key.id)).is_some() {
        tracing::warn!(
            role = name,
            keys = ?account.keys,
            "IAM no longer has the key of a static role; the role replaces the user's present keys"
        );
        role.take_over_keys(&account);
    }

    // The key that clients have now survives this rotation.
    role.previous_key = role.key.take().map(|key| key.id);
    let kept = role.previous_key.clone().or(role.foreign_key.take());
    // If `old_keys` is unknown, as after an import, only keys older than the kept key may be
    // deleted.
    let old = role.old_keys.take().unwrap_or_else(|| older_keys(&account, kept.as_ref()));
    let keys = UserKeys {
        username: &role.username,
        listed: &account.keys,
        kept: kept.as_ref(),
        deletable: &old,
    };
    let key = new_keys.obtain(api, &task, &keys).await?;
    new_keys.finish(call.view, &task, Some(key.id.as_str()))?;

    // Record the keys that the next rotation may delete.
    let known = account.keys.into_iter().filter(|id| old.contains(id) || Some(id) == kept.as_ref());
    // If IAM has only failed to list the role's key, the next rotation deletes it.
    let unlisted = present.filter(|id| Some(id) != kept.as_ref());
    role.old_keys = Some(known.chain(unlisted).collect());
    role.key = Some(key);

    let due = after(call.now, role.rotation_period.into());
    role.store(call.view, name, Some(due))
}

/// Fails if another IAM user now has the name of the role's user.
fn check_same_user(role: &StaticRole, name: &str, account: &Account) -> Result<()> {
    if account.id == role.user_id {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the IAM user {:?} was deleted and created again; delete the static role {name:?} and \
         create it again",
        role.username
    )))
}

/// Returns the IDs of the keys that are older than `kept`, or none if IAM does not list that key.
fn older_keys(account: &Account, kept: Option<&String>) -> Vec<String> {
    let count = account.keys.iter().position(|id| Some(id) == kept);
    account.keys.iter().take(count.unwrap_or(0)).cloned().collect()
}
