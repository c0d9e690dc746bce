//! The users of a mount, and the endpoints that manage them.

use sdk::{
    Changes, Code, Collection, Context, Error, JsonSchema, NameHistory, OldTokenParams,
    PolicyNames, Reply, Resource, Result, Sensitive, TokenParams,
};
use serde::{Deserialize, Serialize};

use crate::{Userpass, password::NewPassword};

/// The users, by their names in lower case.
pub(crate) const USERS: Collection<User> = Collection::new("user/");
/// The history of each username. An entry outlives its user.
pub(crate) const HISTORY: Collection<NameHistory> = Collection::new("name-history/");
/// The users as an API resource, which checks a name from a request and converts it to a key.
pub(crate) const RESOURCE: Resource<User> =
    Resource::new(USERS).ignoring_case().checking_names("a user name");

#[derive(Deserialize, JsonSchema, Serialize)]
pub(crate) struct User {
    /// bcrypt hash of the password.
    pub(crate) password_hash: Sensitive,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
    #[serde(flatten)]
    pub(crate) old: OldTokenParams,
}

/// The name of a user in the path of a request.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// Name of the user. Case-insensitive.
    username: String,
}

impl Named {
    /// Returns the name under which the user is stored.
    pub(crate) fn key(&self) -> Result<String> {
        RESOURCE.key(&self.username)
    }
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Write {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    password: NewPassword,
    #[serde(flatten)]
    token: Changes<TokenParams>,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct SetPassword {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    password: NewPassword,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct SetPolicies {
    #[serde(flatten)]
    name: Named,
    /// Policies to attach to the user's tokens.
    #[schemars(extend("x-aliases" = ["policies"]))]
    token_policies: Option<PolicyNames>,
}

pub(crate) async fn write(_: &Userpass, cx: Context<'_>, input: Write) -> Result<Reply> {
    let name = input.name.key()?;
    let before = USERS.get(cx.view, &name).await?;
    let token = input.token.apply(before.as_ref().map(|user| &user.token))?;
    token.validate()?;

    // An update keeps the password unless it sets one. `old` has the token settings that a read
    // also shows under their deprecated names.
    let mut kept_hash = None;
    let mut old = OldTokenParams::default();
    if let Some(user) = before {
        kept_hash = Some(user.password_hash);
        old = user.old;
    } else {
        let history = HISTORY.get(cx.view, &name).await?.unwrap_or_default();
        let generation = history.generation.saturating_add(1);
        HISTORY.put(
            cx.view,
            &name,
            &NameHistory { generation, created: Some(cx.now), ..history },
        )?;
    }
    old.update(&token, &cx.request.data);

    let new_hash = input.password.hash(cx).await?;
    if let (Some(_), Some(old_hash)) = (&new_hash, &kept_hash) {
        revoke_tokens_on_reset(cx, &name, &input.password, old_hash).await?;
    }

    let password_hash = new_hash.or(kept_hash).ok_or_else(no_password)?;
    USERS.put(cx.view, &name, &User { password_hash, token, old })?;
    Ok(Reply::none())
}

/// Deletes a user and her tokens. The next user with this name does not get her entity.
pub(crate) async fn delete(_: &Userpass, cx: Context<'_>, input: Named) -> Result<Reply> {
    let name = input.key()?;
    if USERS.contains(cx.view, &name).await? {
        sdk::removals::revoke_tokens(&cx, &name).await?;

        let history = HISTORY.get(cx.view, &name).await?.unwrap_or_default();
        let generation = history.generation.saturating_add(1);
        HISTORY.put(
            cx.view,
            &name,
            &NameHistory { generation, created: None, freed: Some(cx.now) },
        )?;
    }

    USERS.delete(cx.view, &name).map(|()| Reply::none())
}

pub(crate) async fn set_password(
    _: &Userpass,
    cx: Context<'_>,
    input: SetPassword,
) -> Result<Reply> {
    let name = input.name.key()?;
    let mut user = USERS.get(cx.view, &name).await?.ok_or_else(no_user)?;
    let new_hash = input.password.hash(cx).await?.ok_or_else(no_password)?;
    revoke_tokens_on_reset(cx, &name, &input.password, &user.password_hash).await?;

    user.password_hash = new_hash;
    USERS.put(cx.view, &name, &user)?;
    Ok(Reply::none())
}

pub(crate) async fn set_policies(
    _: &Userpass,
    cx: Context<'_>,
    input: SetPolicies,
) -> Result<Reply> {
    let name = input.name.key()?;
    let mut user = USERS.get(cx.view, &name).await?.ok_or_else(no_user)?;

    if let Some(policies) = input.token_policies {
        user.token.token_policies = policies;
    }
    user.token.validate()?;
    user.old.update(&user.token, &cx.request.data);

    USERS.put(cx.view, &name, &user)?;
    Ok(Reply::none())
}

/// Revokes the tokens of a user if another person sets a different password.
async fn revoke_tokens_on_reset(
    cx: Context<'_>,
    name: &str,
    password: &NewPassword,
    old_hash: &Sensitive,
) -> Result<()> {
    if is_caller(cx, name) || password.matches(cx, old_hash).await? {
        return Ok(());
    }
    sdk::removals::revoke_tokens(&cx, name).await
}

/// Reports whether the entity of the request's token has the alias of this user. A token's display
/// name and metadata prove nothing, because its creator chooses them.
fn is_caller(cx: Context<'_>, name: &str) -> bool {
    let template = format!("identity.entity.aliases.{}.name", cx.mount.accessor);
    let entity = cx.caller.and_then(|caller| caller.identity.as_ref());
    entity.and_then(|it| it.value(&template)).is_some_and(|alias| alias.eq_ignore_ascii_case(name))
}

fn no_password() -> Error {
    Error::invalid("must provide either password or password_hash")
}

/// Returns the error for a change of an unknown user.
fn no_user() -> Error {
    Error::listed(Code::InvalidRequest, "username does not exist")
}
