//! The policies of users and groups, and the endpoints that manage them.

use std::collections::BTreeSet;

use logical::PeekView;
use sdk::{
    Collection, Context, JsonSchema, Keys, LoginLimit, Paging, PolicyNames, Record, Reply, Result,
    View,
};
use serde::{Deserialize, Serialize};

use crate::{
    LdapMethod,
    config::{CONFIG, Config},
    names,
};

pub(crate) const USERS: Collection<User> = Collection::new("user/");
pub(crate) const GROUPS: Collection<Group> = Collection::new("group/");

/// Maximum number of policies of a user or a group, and of further groups of a user.
const ITEMS_MAX: usize = 1000;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Group {
    /// Policies for the group's members.
    pub(crate) policies: PolicyNames,
}

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct User {
    /// Groups in addition to those in the directory.
    pub(crate) groups: Vec<String>,
    /// Policies in addition to those of the groups.
    pub(crate) policies: PolicyNames,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct ShownUser {
    /// Groups in addition to those in the directory, separated by commas.
    groups: String,
    /// Policies in addition to those of the groups.
    policies: PolicyNames,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// Name of the user or group.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Write<T> {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    record: T,
}

/// The groups of a user from the directory and from `users/`, and all policies that follow.
pub(crate) struct Rights {
    pub(crate) groups: BTreeSet<String>,
    pub(crate) policies: Vec<String>,
}

/// Returns a name in lower case, or unchanged with `case_sensitive_names`.
pub(crate) fn folded(config: &Config, name: &str) -> String {
    if config.case_sensitive_names { name.to_owned() } else { names::lower_case(name) }
}

/// Returns the rights that follow from these groups of the directory and these records in `users/`.
pub(crate) async fn rights(
    view: &dyn View,
    config: &Config,
    mut groups: BTreeSet<String>,
    usernames: &[String],
) -> Result<Rights> {
    let mut policies = BTreeSet::new();
    for name in usernames {
        let key = names::key(&folded(config, name))?;
        let user = USERS.get(&PeekView(view), &key).await?.unwrap_or_default();
        groups.extend(user.groups);
        policies.extend(user.policies.0);
    }

    // `limit` fails the login if the policy names together are too long.
    let mut limit = LoginLimit::policies();
    for group in &groups {
        // A group whose name cannot be stored has no policies.
        let Ok(key) = names::key(&folded(config, group)) else { continue };
        for name in GROUPS.get(&PeekView(view), &key).await?.unwrap_or_default().policies.0 {
            if !policies.contains(&name) {
                limit.count(name.len())?;
                policies.insert(name);
            }
        }
    }
    Ok(Rights { groups, policies: policies.into_iter().collect() })
}

impl Named {
    async fn key(&self, view: &dyn View) -> Result<String> {
        names::key(&folded(&CONFIG.get_or_default(view).await?, &self.name))
    }
}

async fn list<T: Record>(
    records: Collection<T>,
    view: &dyn View,
    paging: Paging,
) -> Result<Reply<Keys>> {
    let after = names::key(&paging.after).unwrap_or_default();
    let page = records.page(view, &after, paging.limit()).await?;
    Ok(Reply::keys(page.keys.iter().map(|key| names::of_key(key)).collect()))
}

pub(crate) fn check_length(field: &str, items: &[String]) -> Result<()> {
    sdk::check_size(field, items.len(), ITEMS_MAX, "items")
}

pub(crate) async fn list_groups(
    _: &LdapMethod,
    cx: Context<'_>,
    at: Paging,
) -> Result<Reply<Keys>> {
    list(GROUPS, cx.view, at).await
}

pub(crate) async fn read_group(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply<Group>> {
    Reply::found(GROUPS.get(cx.view, &at.key(cx.view).await?).await?)
}

pub(crate) async fn write_group(
    _: &LdapMethod,
    cx: Context<'_>,
    input: Write<Group>,
) -> Result<Reply> {
    check_length("policies", &input.record.policies.0)?;
    let key = input.name.key(cx.view).await?;

    // A write must be able to replace a damaged record. Each policy can contain a `deny`.
    let old = GROUPS.get(cx.view, &key).await.ok().flatten().unwrap_or_default();
    cx.check_omissions(&input.record, [("policies", !old.policies.0.is_empty())])?;

    GROUPS.put(cx.view, &key, &input.record)?;
    Ok(Reply::none())
}

pub(crate) async fn delete_group(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply> {
    GROUPS.delete(cx.view, &at.key(cx.view).await?)?;
    Ok(Reply::none())
}

pub(crate) async fn list_users(_: &LdapMethod, cx: Context<'_>, at: Paging) -> Result<Reply<Keys>> {
    list(USERS, cx.view, at).await
}

pub(crate) async fn read_user(
    _: &LdapMethod,
    cx: Context<'_>,
    at: Named,
) -> Result<Reply<ShownUser>> {
    let user = USERS.get(cx.view, &at.key(cx.view).await?).await?;
    Reply::found(user.map(|it| ShownUser { groups: it.groups.join(","), policies: it.policies }))
}

/// Replaces the record of a user.
pub(crate) async fn write_user(
    _: &LdapMethod,
    cx: Context<'_>,
    input: Write<User>,
) -> Result<Reply> {
    let config = CONFIG.get_or_default(cx.view).await?;
    let User { groups, policies } = input.record;
    check_length("groups", &groups)?;
    check_length("policies", &policies.0)?;

    let groups = groups.iter().map(|name| folded(&config, name.trim())).filter(|it| !it.is_empty());
    let groups = groups.collect::<BTreeSet<_>>().into_iter().collect();
    let key = input.name.key(cx.view).await?;
    let user = User { groups, policies };

    // A write must be able to replace a damaged record. Each group or policy can bring a `deny`.
    let old = USERS.get(cx.view, &key).await.ok().flatten().unwrap_or_default();
    let restrictions =
        [("groups", !old.groups.is_empty()), ("policies", !old.policies.0.is_empty())];
    cx.check_omissions(&user, restrictions)?;

    USERS.put(cx.view, &key, &user)?;
    Ok(Reply::none())
}

pub(crate) async fn delete_user(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply> {
    USERS.delete(cx.view, &at.key(cx.view).await?)?;
    Ok(Reply::none())
}
