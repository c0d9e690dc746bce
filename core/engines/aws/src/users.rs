//! IAM users that end with their lease.
//!
//! One commit stores the lease and the task that creates the user. So no user exists without a
//! lease. AWS chooses the access key, so the node calls the handler again after the task to create
//! the key. No conflict repeats that *detached* call. A revocation deletes the user before it
//! removes the lease.
//!
//! If the name template has no random part, two leases can get the same user name. Such a user gets
//! a *mark*: a tag with the ID of the request that has created it. A lease changes only the user
//! with its own mark.
//!
//! IAM is eventually consistent, so its lists may miss a new user or its keys. Only a successful
//! `DeleteUser` proves that access has ended, because IAM rejects that call while the user has a
//! key.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cloud::aws::Propagation;
use jiff::Timestamp;
use logical::PeekView;
use sdk::{
    BackgroundCall, Code, Collection, Context, Error, LeaseCall, LeaseTerms, Leased, Reply, Result,
    add_task,
};
use serde::{Deserialize, Serialize};

use crate::{
    AwsEngine, Task, after,
    api::{Api, NO_SUCH_ENTITY, borrowed, tag_parameters},
    config::{NameInputs, lease_terms},
    iam::KeySlot,
    order::Issued,
    roles::{Settings, items},
};

/// The deadlines of user creations, in the local data.
///
/// Each creation has a record with the name of its task, which it removes when it finishes. A user
/// with a mark has a second record, which reserves the user name until the deadline.
const RESERVED: Collection<Timestamp> = Collection::new("users/");
/// Time limit for the creation of a user. After this time, no request waits for the user, and its
/// lease has ended.
const CREATION_TIME: Duration = Duration::from_secs(120);
/// Time after the creation of a user or key during which IAM may not show it yet.
pub(crate) const RECENT_TIME: Duration = Duration::from_secs(180);
/// Key of the tag whose value is [`User::mark`].
const MARK_TAG: &str = "strongroom-request";

/// The objects that must be removed before IAM deletes a user. The keys come first, to end the
/// access early.
const BELONGINGS: [Belonging; 4] = [
    Belonging {
        list_action: "ListAccessKeys",
        path: "AccessKeyMetadata/member/AccessKeyId",
        remove_action: "DeleteAccessKey",
        parameter: "AccessKeyId",
    },
    Belonging {
        list_action: "ListGroupsForUser",
        path: "Groups/member/GroupName",
        remove_action: "RemoveUserFromGroup",
        parameter: "GroupName",
    },
    Belonging {
        list_action: "ListUserPolicies",
        path: "PolicyNames/member",
        remove_action: "DeleteUserPolicy",
        parameter: "PolicyName",
    },
    Belonging {
        list_action: "ListAttachedUserPolicies",
        path: "AttachedPolicies/member/PolicyArn",
        remove_action: "DetachUserPolicy",
        parameter: "PolicyArn",
    },
];

/// A kind of object that a user has, with the calls of IAM for it.
struct Belonging {
    list_action: &'static str,
    /// Path of the names in the response to `list_action`.
    path: &'static str,
    remove_action: &'static str,
    /// The parameter of `remove_action` that takes a name.
    parameter: &'static str,
}

/// What a deletion does if IAM does not show the user.
#[derive(Clone, Copy, PartialEq)]
enum IfMissing {
    /// Looks again for some seconds, because the user may be new.
    Wait,
    Stop,
}

/// The record of the lease of an IAM user.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct User {
    username: String,
    /// ID of the request that has created the user; `None` if the name is random or imported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mark: Option<String>,
    /// Set if the revocation has not found the user. A task then looks for the user until this
    /// time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    search_until: Option<Timestamp>,
}

/// The new users that this node has deleted, by task name, each with the end of its
/// [`RECENT_TIME`].
///
/// A revocation that runs again after a conflict no longer finds its user. This list shows that the
/// user is deleted, and not just invisible in IAM.
#[derive(Default)]
pub(crate) struct DeletedUsers(Mutex<HashMap<String, Timestamp>>);

impl DeletedUsers {
    fn insert(&self, task: &str, until: Timestamp, now: Timestamp) {
        let mut users = self.lock();
        users.retain(|_, end| now < *end);
        users.insert(task.to_owned(), until);
    }

    fn contains(&self, task: &str) -> bool {
        self.lock().contains_key(task)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Timestamp>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The result of one attempt to delete a user.
enum Deletion {
    Done,
    /// IAM does not show the user of the lease.
    Missing,
    /// The user has something that IAM has not listed.
    Refused(Error),
}

/// The task that creates a user.
#[derive(Deserialize, Serialize)]
pub(crate) struct Creation {
    #[serde(flatten)]
    user: User,
    /// Name of the role, which is also the name of the user's inline policy.
    role_name: String,
    role: Settings,
    /// Time after which the task does nothing.
    deadline: Timestamp,
}

/// Key in the memo of a request. Its value is the new [`User`].
#[derive(PartialEq)]
struct ChosenUser;

/// Returns the name of a user's record in [`RESERVED`]. Without a mark, its tasks have this name
/// too.
pub(crate) fn task_name(username: &str) -> String {
    // IAM ignores the case of names.
    format!("user-{}", username.to_ascii_lowercase())
}

impl User {
    /// Returns a user without a mark.
    pub(crate) fn named(username: String) -> Self {
        Self { username, mark: None, search_until: None }
    }

    /// Returns the name that all tasks of the lease share. So the task of a revocation replaces an
    /// unfinished creation.
    fn task_name(&self) -> String {
        match &self.mark {
            Some(mark) => format!("mark-{mark}"),
            None => task_name(&self.username),
        }
    }

    /// Reports whether IAM has a user with this name and with the mark of the lease. Without a
    /// mark, this returns true and does not call IAM.
    async fn is_own(&self, api: &Api<'_>) -> Result<bool> {
        let Some(mark) = &self.mark else { return Ok(true) };
        let answer = api.iam("GetUser", &[("UserName", self.username.as_str())]).await?;
        let Some(user) = answer.found()? else { return Ok(false) };
        if !user.texts("User/Tags/member/Key")?.iter().any(|key| key == MARK_TAG) {
            tracing::warn!(
                user = self.username,
                "the IAM user of a lease lacks the tag {MARK_TAG}, so the server leaves it alone; \
                 delete the user if the server has created it"
            );
        }
        Ok(user.texts("User/Tags/member/Value")?.contains(mark))
    }

    /// Fails unless [`is_own`](Self::is_own) becomes true within some seconds.
    async fn check_own(&self, api: &Api<'_>) -> Result<()> {
        let mut propagation = Propagation::default();
        while !self.is_own(api).await? {
            if !propagation.wait().await {
                return Err(name_error(&self.username, "was created or deleted by somebody else"));
            }
        }
        Ok(())
    }
}

impl Leased for User {
    type Engine = AwsEngine;

    const KIND: &'static str = "iam_user";

    async fn renew(self, _: &AwsEngine, call: LeaseCall<'_>, by: Duration) -> Result<LeaseTerms> {
        let terms = lease_terms(&PeekView(call.view)).await?;
        let ttl = [by, terms.ttl].into_iter().find(|it| !it.is_zero());
        Ok(LeaseTerms { ttl: ttl.unwrap_or(call.mount.default_ttl), ..terms })
    }

    /// Deletes the user. A new user that IAM does not show may still have a valid key. The
    /// revocation then fails, unless the creation was never finished.
    async fn revoke(mut self, engine: &AwsEngine, call: LeaseCall<'_>) -> Result<()> {
        let api = Api::of(engine, call.mount, call.view).await?;
        let recent_until = Some(after(call.issued, RECENT_TIME)).filter(|end| call.now < *end);
        let local = call.view.local();
        let task = self.task_name();

        let may_be_hidden = recent_until.is_some() && !engine.deleted_users.contains(&task);
        let if_missing = if may_be_hidden { IfMissing::Wait } else { IfMissing::Stop };
        let is_deleted = delete(&api, &self, if_missing).await.map_err(|error| {
            let text = format!("cannot delete the IAM user {:?}: {error}", self.username);
            Error::new(Code::Upstream, text)
        })?;

        if !engine.deleted_users.contains(&task)
            && let Some(end) = recent_until
        {
            if is_deleted {
                engine.deleted_users.insert(&task, end, call.now);
            } else if RESERVED.get(&local, &task).await?.is_some() {
                // The creation has not finished, so the user has no key.
                self.search_until = Some(end);
            } else {
                return Err(hidden_user_error(&self.username, end));
            }
        }

        RESERVED.delete(&local, &task)?;
        RESERVED.delete(&local, &task_name(&self.username))?;
        // A creation may still reach IAM later, so a task deletes the user again.
        add_task(&local, &task, &Task::DeleteLeasedUser(self))
    }
}

fn hidden_user_error(name: &str, end: Timestamp) -> Error {
    let text = format!(
        "IAM does not show the new user {name:?}, so its access key may still be valid; repeat the \
         revocation; if the user is already deleted, the revocation succeeds after {end}"
    );
    Error::new(Code::Upstream, text)
}

/// Stores the lease and the task of a new user. The node calls [`create_key`] after the task.
pub(crate) async fn begin(
    api: &Api<'_>,
    cx: Context<'_>,
    role_name: String,
    role: Settings,
) -> Result<Reply<Issued>> {
    let user = choose_user(api, cx, &role_name)?;
    check_unused(api, cx, &user).await?;

    let local = cx.view.local();
    let task = user.task_name();
    let deadline = after(cx.now, CREATION_TIME);
    RESERVED.put(&local, &task_name(&user.username), &deadline)?;
    RESERVED.put(&local, &task, &deadline)?;

    let creation = Creation { user: user.clone(), role_name, role, deadline };
    add_task(&local, &task, &Task::CreateUser(Box::new(creation)))?;
    Reply::pending().awaiting(task).with_lease(&user, lease_terms(cx.view).await?)
}

/// Returns the user that a request creates. Only a user without a random name gets a mark.
fn choose_user(api: &Api<'_>, cx: Context<'_>, role_name: &str) -> Result<User> {
    let inputs = NameInputs::of(&cx, role_name);
    let name = api.config.new_name(inputs)?;
    // The template is random if a second call gives another name.
    let is_random = api.config.new_name(inputs)? != name;

    // All attempts of a request use one name, because the detached call must know it.
    if let Some(user) = cx.memo.get(&ChosenUser) {
        return Ok(user);
    }

    let mark = if is_random { None } else { Some(cx.request.id.clone()) };
    let user = User { mark, ..User::named(name) };
    cx.memo.insert(ChosenUser, user.clone());
    Ok(user)
}

/// Fails if a user of this name exists or is being created.
async fn check_unused(api: &Api<'_>, cx: Context<'_>, user: &User) -> Result<()> {
    let name = user.username.as_str();
    let is_random = user.mark.is_none();

    let reserved = RESERVED.get(&cx.view.local(), &task_name(name)).await?;
    let lookup = async {
        let answer = api.iam("GetUser", &[("UserName", name)]).await?;
        // A permission that is limited to an IAM path gives `AccessDenied` for a missing user. So
        // that error leaves open whether the user exists.
        if answer.is_error("AccessDenied") { Ok(None) } else { Ok(Some(answer.found()?.is_some())) }
    };

    let why = match *cx.once(api.config.clone(), lookup).await? {
        Some(true) => "exists already",
        _ if reserved.is_some_and(|until| until > cx.now) => "is being created already",
        None if !is_random => "may exist, because config/root lacks the permission iam:GetUser",
        Some(false) | None => return Ok(()),
    };
    Err(name_error(name, why))
}

fn name_error(name: &str, why: &str) -> Error {
    Error::invalid(format!(
        "the IAM user {name:?} {why}; use the function random in username_template"
    ))
}

/// Creates a user with its permissions. Each step can be repeated.
pub(crate) async fn create(
    api: &Api<'_>,
    call: BackgroundCall<'_>,
    creation: &Creation,
) -> Result<()> {
    if call.now > creation.deadline {
        return Ok(());
    }

    create_bare_user(api, &creation.user, &creation.role).await?;
    grant_permissions(api, creation).await?;
    add_tags(api, &creation.user, &creation.role).await?;
    RESERVED.delete(&call.view.local(), &creation.user.task_name())
}

/// Creates a user without permissions, unless an earlier attempt has done so.
async fn create_bare_user(api: &Api<'_>, leased: &User, role: &Settings) -> Result<()> {
    let user = ("UserName", leased.username.as_str());
    let mut parameters = vec![
        user,
        ("Path", &role.user_path),
        ("PermissionsBoundary", &role.permissions_boundary_arn),
    ];
    parameters.retain(|(_, value)| !value.is_empty());
    if let Some(mark) = &leased.mark {
        parameters
            .extend([("Tags.member.1.Key", MARK_TAG), ("Tags.member.1.Value", mark.as_str())]);
    }

    let created = api.iam_retrying(&[NO_SUCH_ENTITY], "CreateUser", &parameters).await?;
    if created.is_error("EntityAlreadyExists") {
        return leased.check_own(api).await;
    }
    created.ok().map(drop)
}

/// Gives a user the policies and the groups of its role.
async fn grant_permissions(api: &Api<'_>, creation: &Creation) -> Result<()> {
    let Creation { role_name, role, .. } = creation;
    let user = ("UserName", creation.user.username.as_str());

    for arn in items(&role.policy_arns) {
        api.iam_retrying(&[NO_SUCH_ENTITY], "AttachUserPolicy", &[user, ("PolicyArn", arn)])
            .await?
            .ok()?;
    }
    if !role.policy_document.is_empty() {
        let policy = &[user, ("PolicyName", role_name), ("PolicyDocument", &role.policy_document)];
        api.iam_retrying(&[NO_SUCH_ENTITY], "PutUserPolicy", policy).await?.ok()?;
    }
    for group in items(&role.iam_groups) {
        api.iam_retrying(&[NO_SUCH_ENTITY], "AddUserToGroup", &[user, ("GroupName", group)])
            .await?
            .ok()?;
    }
    Ok(())
}

async fn add_tags(api: &Api<'_>, leased: &User, role: &Settings) -> Result<()> {
    // A tag of the role must not replace the mark.
    let tags = role.iam_tags.iter().flatten();
    let tags = tag_parameters(tags.filter(|(key, _)| !key.eq_ignore_ascii_case(MARK_TAG)));
    if tags.is_empty() {
        return Ok(());
    }

    let mut parameters = vec![("UserName", leased.username.as_str())];
    parameters.extend(borrowed(&tags));
    api.iam_retrying(&[NO_SUCH_ENTITY], "TagUser", &parameters).await?.ok().map(drop)
}

/// Creates the access key of the user whose lease the request has stored.
pub(crate) async fn create_key(api: &Api<'_>, cx: Context<'_>) -> Result<Reply<Issued>> {
    let user: Option<User> = cx.memo.get(&ChosenUser);
    let user = user.ok_or_else(|| Error::internal("the request has created no user"))?;
    user.check_own(api).await?;
    let key = api.create_key(&user.username, KeySlot::Free).await?;
    let secret_key = key.secret.expose().to_owned();
    Reply::new(&Issued { access_key: key.id, secret_key, ..Issued::default() })
}

/// Deletes the user of a lease. Returns false if IAM does not show the user.
async fn delete(api: &Api<'_>, leased: &User, if_missing: IfMissing) -> Result<bool> {
    let mut propagation = Propagation::default();
    let mut result = Ok(false);
    loop {
        match try_delete(api, leased).await? {
            Deletion::Done => return Ok(true),
            Deletion::Missing if if_missing == IfMissing::Wait => {}
            Deletion::Missing => return result,
            Deletion::Refused(error) => result = Err(error),
        }
        if !propagation.wait().await {
            return result;
        }
    }
}

/// Removes the [`BELONGINGS`] of a user, and then the user.
async fn try_delete(api: &Api<'_>, leased: &User) -> Result<Deletion> {
    if !leased.is_own(api).await? {
        return Ok(Deletion::Missing);
    }

    let user = ("UserName", leased.username.as_str());
    let mut is_shown = false;
    for Belonging { list_action, path, remove_action, parameter } in BELONGINGS {
        let Some(names) = api.list(list_action, user, path).await? else { break };
        is_shown = true;
        for name in names {
            api.iam(remove_action, &[user, (parameter, &name)]).await?.found()?;
        }
    }

    let answer = api.iam("DeleteUser", &[user]).await?;
    // A permission that is limited to an IAM path gives `AccessDenied` for a missing user.
    if answer.is_error(NO_SUCH_ENTITY) || (!is_shown && answer.is_error("AccessDenied")) {
        return Ok(Deletion::Missing);
    }

    let is_conflict = answer.is_error("DeleteConflict");
    match answer.ok() {
        Err(error) if is_conflict => Ok(Deletion::Refused(error)),
        other => other.map(|_| Deletion::Done),
    }
}

/// Deletes a user that IAM shows only after the revocation, or whose creation was never finished.
pub(crate) async fn delete_leftover(api: &Api<'_>, now: Timestamp, user: &User) -> Result<()> {
    let answer = api.iam("ListAccessKeys", &[("UserName", user.username.as_str())]).await?;
    // A permission that is limited to an IAM path gives `AccessDenied` for a missing user.
    let is_shown = !answer.is_error("AccessDenied") && answer.found()?.is_some();
    if is_shown && delete(api, user, IfMissing::Stop).await? {
        return Ok(());
    }

    let Some(end) = user.search_until.filter(|end| now < *end) else { return Ok(()) };
    // The node repeats a failed task, also after a restart and for a disabled mount.
    let text = format!(
        "IAM does not show the user {:?} of a revoked lease, but may lag; the server looks for it \
         until {end}, and you need not act",
        user.username
    );
    Err(Error::new(Code::Upstream, text))
}
