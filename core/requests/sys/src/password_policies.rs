//! `sys/policies/password`: rules for passwords, and passwords that are generated from them.

use sdk::{
    Code, Collection, Context, Error, Flag, JsonSchema, Keys, Paging, PasswordPolicy, Reply,
    Result, Routes, View,
};
use serde::{Deserialize, Serialize};

use crate::Services;

const POLICIES: Collection<Stored> = Collection::new(logical::PASSWORD_POLICIES);

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the password policy.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the password policy.
    name: String,
    #[serde(flatten)]
    stored: Stored,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Stored {
    /// The policy in HCL or JSON. Can be base64-encoded when writing.
    #[serde(default)]
    policy: String,
    /// Source of the random numbers. Only "platform" is available.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    entropy_source: String,
}

#[derive(JsonSchema, Serialize)]
struct Generated {
    /// A new random password.
    password: String,
}

impl TryFrom<Stored> for PasswordPolicy {
    type Error = Error;

    fn try_from(stored: Stored) -> Result<Self> {
        Self::parse(&stored.policy)
    }
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("policies/password", "Lists the password policies.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .list(list);
    routes
        .at("policies/password/:name", "Reads, writes and deletes a password policy.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(read)
        .write(write)
        .delete(delete)
        .warning_if_absent();
    routes
        .at("policies/password/:name/generate", "Generates a password.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(generate);
}

async fn list(_: &Services, cx: Context<'_>, paging: Paging) -> Result<Reply<Keys>> {
    Ok(Reply::keys(POLICIES.page(cx.view, &paging.after, paging.limit()).await?.keys))
}

async fn read(_: &Services, cx: Context<'_>, input: Named) -> Result<Reply<Stored>> {
    Reply::new(&POLICIES.get(cx.view, &input.name).await?.ok_or_else(missing)?)
}

async fn write(_: &Services, cx: Context<'_>, input: Write) -> Result<Reply> {
    let Write { name, mut stored } = input;
    if stored.policy.is_empty() {
        return Err(Error::listed(Code::InvalidRequest, "missing policy"));
    }
    check_entropy_source(&stored.entropy_source)?;

    let decoded =
        crypto::base64::decode(&stored.policy).ok().and_then(|it| String::from_utf8(it).ok());
    stored.policy = decoded.unwrap_or(stored.policy);
    let policy = PasswordPolicy::parse(&stored.policy)?;
    if let Some(key) = policy.ignored_keys().next() {
        return Err(Error::invalid(format!(
            "the key {key:?} is unknown; a policy has length and rule, and a rule has charset and \
             min-chars"
        )));
    }

    POLICIES.put(cx.view, &name, &stored)?;
    Ok(Reply::none())
}

/// Checks and stores a password policy in the view of its namespace.
pub fn import(view: &dyn View, name: &str, policy: String, entropy_source: String) -> Result<()> {
    check_entropy_source(&entropy_source)?;
    PasswordPolicy::parse(&policy)?;
    POLICIES.put(view, name, &Stored { policy, entropy_source })
}

fn check_entropy_source(source: &str) -> Result<()> {
    match source {
        "" | "platform" => Ok(()),
        _ => Err(Error::invalid("unsupported entropy source; entropy_source must be \"platform\"")),
    }
}

async fn delete(_: &Services, cx: Context<'_>, input: Named) -> Result<Reply> {
    POLICIES.delete(cx.view, &input.name)?;
    Ok(Reply::none())
}

async fn generate(_: &Services, cx: Context<'_>, input: Named) -> Result<Reply<Generated>> {
    let policy = POLICIES.get_parsed::<PasswordPolicy>(cx.view, &input.name).await?;
    Reply::new(&Generated { password: policy.ok_or_else(missing)?.generate().expose().clone() })
}

fn missing() -> Error {
    Error::listed(Code::NotFound, "policy does not exist")
}
