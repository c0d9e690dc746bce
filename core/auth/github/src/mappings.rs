//! The policies of teams and users, and the endpoints that manage them.

use std::collections::BTreeSet;

use logical::PeekView;
use sdk::{
    Collection, Context, Data, Error, JsonSchema, Keys, LoginLimit, Nothing, PolicyNames, Reply,
    Resource, Result, Routes, View, WriteTarget, comma_separated,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{GitHub, api::Member};

const TEAMS: Collection<Mapping> = Collection::new("map/teams/");
const USERS: Collection<Mapping> = Collection::new("map/users/");

/// Name of the mapping that applies to all members.
const EVERYBODY: &str = "default";
const NAME_BYTES_MAX: usize = 255;
const VALUE_BYTES_MAX: usize = 64 << 10;

#[derive(Deserialize, JsonSchema, Serialize)]
struct Mapping {
    /// Team slug or username, as it was written.
    key: String,
    /// Names of the policies, separated by commas.
    value: String,
}

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Team slug or username. `default` applies to all members.
    key: String,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    #[serde(flatten)]
    name: Named,
    /// Names of the policies, separated by commas.
    #[serde(default)]
    value: PolicyNames,
}

/// Returns the name under which a mapping is stored. Only ASCII is accepted, so that no other
/// letter becomes an ASCII letter in lower case.
fn stored_name(name: &str) -> Result<String> {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(name.to_ascii_lowercase());
    }
    Err(Error::invalid(format!(
        "the name has 1 to {NAME_BYTES_MAX} ASCII letters, digits, \"-\" and \"_\"; for a team, use \
         the slug in its URL"
    )))
}

/// Returns the mappings that a path of the mount addresses.
fn collection(path: &str) -> Collection<Mapping> {
    if path.starts_with("map/teams") { TEAMS } else { USERS }
}

/// Returns the policies that the mappings give to a member.
pub(crate) async fn policies(view: &dyn View, member: &Member) -> Result<Vec<String>> {
    let mut mappings = vec![(TEAMS, EVERYBODY), (USERS, EVERYBODY), (USERS, &member.username)];
    for team in &member.teams {
        mappings.push((TEAMS, team));
    }

    let mut policies = BTreeSet::new();
    // `limit` fails the login if the policy names together are too long.
    let mut limit = LoginLimit::policies();
    for (collection, name) in mappings {
        // A name that cannot be stored has no policies.
        let Ok(name) = stored_name(name) else { continue };
        let Some(mapping) = collection.get(&PeekView(view), &name).await? else { continue };
        for policy in comma_separated(&mapping.value) {
            if policies.insert(policy.to_lowercase()) {
                limit.count(policy.len())?;
            }
        }
    }
    Ok(policies.into_iter().collect())
}

/// Stores a mapping. `path` is `map/teams` or `map/users`, or a path below them.
fn store(view: &dyn View, path: &str, key: String, value: String) -> Result<()> {
    sdk::check_size("value", value.len(), VALUE_BYTES_MAX, "bytes")?;
    collection(path).put(view, &stored_name(&key)?, &Mapping { key, value })
}

pub(crate) fn routes(routes: &mut Routes<GitHub>) {
    // Teams and users share their handlers. `distinct` declares that the paths still have different
    // objects, so that a policy for one does not apply to the other.
    for (pattern, help) in [
        ("map/teams", "Lists the teams that have policies."),
        ("map/users", "Lists the users that have policies."),
    ] {
        routes
            .at(pattern, help)
            .distinct()
            .read(read_names)
            .list_records(Resource::new(collection(pattern)));
    }
    for (pattern, help) in [
        ("map/teams/:key", "Manages the policies of a team."),
        ("map/users/:key", "Manages the policies of a user."),
    ] {
        let endpoint = routes.at(pattern, help).distinct().ignoring_case();
        endpoint.exists(exists).read(read).write(write).delete(delete).revoking_nothing();
    }
}

/// Returns a reply with status 200 and no data, on which Terraform's provider relies.
fn empty_reply<T>() -> Reply<T> {
    Reply::none().edit(|response| response.data = Some(Data::new()))
}

/// Lists the mappings in response to a read, which clients may send in place of a list request.
async fn read_names(_: &GitHub, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    let keys = collection(cx.path).page(cx.view, "", 0).await?.keys;
    Ok(if keys.is_empty() { empty_reply() } else { Reply::keys(keys) })
}

async fn exists(_: &GitHub, target: WriteTarget<'_>, at: Named) -> Result<bool> {
    collection(target.path).contains(target.view, &stored_name(&at.key)?).await
}

async fn read(_: &GitHub, cx: Context<'_>, at: Named) -> Result<Reply<Mapping>> {
    let mapping = collection(cx.path).get(cx.view, &stored_name(&at.key)?).await?;
    match &mapping {
        Some(mapping) => Reply::new(mapping),
        None => Ok(empty_reply()),
    }
}

async fn write(_: &GitHub, cx: Context<'_>, input: Write) -> Result<Reply> {
    // A read returns the text as it was written, because Terraform compares the order.
    let value = match cx.request.data.get("value") {
        Some(Value::String(text)) => text.clone(),
        _ if input.value.0.iter().any(|name| name.contains(',')) => {
            return Err(Error::invalid("a policy name in value must not contain a comma"));
        }
        _ => input.value.0.join(","),
    };

    // A write must be able to replace a damaged record. Each policy can contain a `deny`.
    let old = collection(cx.path).get(cx.view, &stored_name(&input.name.key)?).await.ok().flatten();
    let had_policies = old.is_some_and(|it| !it.value.is_empty());
    cx.check_omissions(&serde_json::json!({ "value": value }), [("value", had_policies)])?;

    store(cx.view, cx.path, input.name.key, value)?;
    Ok(Reply::none())
}

async fn delete(_: &GitHub, cx: Context<'_>, at: Named) -> Result<Reply> {
    collection(cx.path).delete(cx.view, &stored_name(&at.key)?)?;
    Ok(Reply::none())
}
