//! The users of a mount, and the endpoints that manage them.

use sdk::{
    Changes, Code, Collection, Context, Data, Error, JsonSchema, LiveTokens, OldTokenParams,
    PolicyNames, Reply, Resource, Result, Sensitive, TokenParams,
};
use serde::{Deserialize, Serialize};

use crate::{Userpass, password::NewPassword};

/// The users, by their names in lower case.
pub(crate) const USERS: Collection<User> = Collection::new("user/");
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
    }
    old.update(&token, &cx.request.data);

    let new_hash = input.password.hash(cx).await?;
    let password_hash = new_hash.or(kept_hash).ok_or_else(no_password)?;
    USERS.put(cx.view, &name, &User { password_hash, token, old })?;
    Ok(Reply::none())
}

pub(crate) async fn set_password(
    _: &Userpass,
    cx: Context<'_>,
    input: SetPassword,
) -> Result<Reply> {
    let name = input.name.key()?;
    let mut user = USERS.get(cx.view, &name).await?.ok_or_else(no_user)?;
    user.password_hash = input.password.hash(cx).await?.ok_or_else(no_password)?;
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

/// Selects the tokens of a user, which a warning counts because they stay valid.
pub(crate) fn tokens(name: &str) -> Option<LiveTokens> {
    Some(LiveTokens::IssuedAt(format!("login/{}", RESOURCE.key(name).ok()?)))
}

/// Selects the tokens of a user if a write sets the password or the policies.
pub(crate) fn outdated_tokens(name: &str, data: &Data) -> Option<LiveTokens> {
    let fields = ["password", "password_hash", "policies", "token_policies"];
    let is_outdating = fields.iter().any(|field| data.contains_key(*field));
    if is_outdating { tokens(name) } else { None }
}

fn no_password() -> Error {
    Error::invalid("must provide either password or password_hash")
}

/// Returns the error for a change of an unknown user.
fn no_user() -> Error {
    Error::listed(Code::InvalidRequest, "username does not exist")
}
