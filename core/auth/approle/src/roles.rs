//! The endpoints that manage roles and their role IDs.

use std::time::Duration;

use sdk::{Changes, Code, Context, Data, Error, JsonSchema, OldTokenParams, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use crate::{
    AppRole,
    role::{Named, RESOURCE, ROLES, Role, Settings},
    tidy,
};

const MAX_TTL_WARNING: &str = "token_max_ttl is greater than the backend mount's maximum TTL \
                               value; issued tokens' max TTL value will be truncated";

#[derive(Deserialize, JsonSchema)]
struct Write {
    #[serde(flatten)]
    name: Named,
    /// Role ID; a random one by default.
    #[schemars(extend("x-ignores-null" = true))]
    role_id: Option<String>,
    #[serde(flatten)]
    settings: Changes<Settings>,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    #[serde(flatten)]
    settings: Settings,
    #[serde(flatten)]
    old: OldTokenParams,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct RoleId {
    /// Role ID, which names the role in a login.
    role_id: String,
}

#[derive(Deserialize, JsonSchema)]
struct SetRoleId {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    id: RoleId,
}

pub(crate) fn routes(routes: &mut Routes<AppRole>) {
    routes.at("role", "Lists the roles.").list_records(RESOURCE);
    routes
        .at("role/:role_name", "Manages a role.")
        .record_exists(RESOURCE)
        .read(read)
        .write(write)
        .delete(delete)
        .revoking_nothing();
    routes
        .at("role/:role_name/role-id", "Shows or replaces the role ID of a role.")
        .ignoring_case()
        .read(read_role_id)
        .write(set_role_id);
}

async fn read(_: &AppRole, cx: Context<'_>, name: Named) -> Result<Reply<Shown>> {
    let role = ROLES.get(cx.view, &name.key()?).await?;
    Reply::found(role.map(|role| Shown { settings: role.settings, old: role.old }))
}

async fn write(_: &AppRole, cx: Context<'_>, mut input: Write) -> Result<Reply> {
    let name = input.name.key()?;
    let before = ROLES.get(cx.view, &name).await?;
    let is_new = before.is_none();
    let mut role = before.unwrap_or_else(|| Role::new(name));
    let mut warnings = Vec::from_iter(adjust_token_type(&cx.request.data, &mut input.settings)?);
    let mut settings = input.settings.apply(Some(&role.settings))?;
    // `null` means `false` only if the role has another constraint.
    let is_null = cx.request.data.get("bind_secret_id").is_some_and(|it| it.is_null());
    settings.bind_secret_id |= is_null && !settings.has_networks();
    if !is_new && settings.local_secret_ids != role.settings.local_secret_ids {
        return Err(Error::invalid("local_secret_ids can only be modified during role creation"));
    }
    role.old.update(&settings.token, &cx.request.data);
    role.settings = settings;
    if let Some(role_id) = input.role_id.or_else(|| is_new.then(crypto::random::uuid)) {
        role.set_role_id(cx.view, &role_id).await?;
    }
    role.store(cx.view)?;
    if Duration::from(role.settings.token.token_max_ttl) > cx.mount.max_ttl {
        warnings.push(MAX_TTL_WARNING.to_owned());
    }
    Ok(warnings.into_iter().fold(Reply::none(), Reply::with_warning))
}

/// Accepts the token types of a mount for a role, as Vault does. Returns a warning for them.
fn adjust_token_type(sent: &Data, changes: &mut Changes<Settings>) -> Result<Option<String>> {
    let given = sent.get("token_type").and_then(|value| value.as_str()).unwrap_or_default();
    let adjusted = match given {
        "" | "default" | "service" | "batch" => return Ok(None),
        "default-service" => "service",
        "default-batch" => "batch",
        _ => return Err(Error::invalid(format!("invalid 'token_type' value {given:?}"))),
    };
    changes.set("token_type", adjusted);
    Ok(Some(format!("{given} has no useful meaning; adjusting to {adjusted}")))
}

async fn delete(_: &AppRole, cx: Context<'_>, name: Named) -> Result<Reply> {
    let name = name.key()?;
    let Some(stored) = Error::unless_damaged(ROLES.get(cx.view, &name).await)? else {
        return crate::role::delete_damaged(cx.view, &name).await.map(|()| Reply::none());
    };
    if let Some(role) = stored {
        role.delete(cx.view)?;
        // Each cluster finds its local secret IDs without a role in its periodic work.
        if !role.settings.local_secret_ids {
            tidy::purge(cx.view, &role.folder(), false)?;
        }
    }
    Ok(Reply::none())
}

async fn read_role_id(_: &AppRole, cx: Context<'_>, name: Named) -> Result<Reply<RoleId>> {
    let role = ROLES.get(cx.view, &name.key()?).await?;
    Reply::found(role.map(|role| RoleId { role_id: role.role_id }))
}

async fn set_role_id(_: &AppRole, cx: Context<'_>, input: SetRoleId) -> Result<Reply> {
    let role = ROLES.get(cx.view, &input.name.key()?).await?;
    let mut role = role.ok_or_else(|| input.name.missing(Code::NotFound))?;
    role.set_role_id(cx.view, &input.id.role_id).await?;
    role.store(cx.view)?;
    Ok(Reply::none())
}
