//! Roles: the rules for the certificates that clients may request, and their endpoints.

mod names;
mod record;
mod restrictions;
mod validation;

use std::sync::Arc;

use sdk::{
    Changes, Code, Collection, Context, Error, JsonSchema, Reply, Resource, Result, Routes, View,
};
use serde::Deserialize;
use serde_json::{Value, json};

pub(crate) use self::{
    names::{NameRules, Requester, is_host_name, to_ascii},
    record::{NotAfterBound, Role},
    validation::{TEXT_BYTES_MAX, check_texts},
};
use crate::{Pki, issuers::Issuers};

/// The roles, by name.
pub(crate) const ROLES: Collection<Role> = Collection::new("role/");
/// The roles, as clients name them.
const RESOURCE: Resource<Role> = Resource::new(ROLES);

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the role.
    name: String,
    #[serde(flatten)]
    changes: Changes<Role>,
}

/// Adds the endpoints of roles.
pub(crate) fn routes(routes: &mut Routes<Pki>) {
    routes.at("roles", "Lists the roles.").list_records(RESOURCE);
    routes
        .at("roles/:name", "Manages a role. A write resets omitted fields to their defaults.")
        .read_record(RESOURCE)
        .write(write)
        .patch(patch)
        .tolerates(&["backend", "no_store_metadata"])
        .lacks(&["allow_slashes_in_identity_templates"])
        .delete_record(RESOURCE)
        // The deletion warns that the role's certificates stay valid.
        .revoking_nothing();
}

/// Reads a role. A missing role is the client's mistake.
pub(crate) async fn get(view: &dyn View, name: &str) -> Result<Arc<Role>> {
    let role = ROLES.get_cached(view, name).await?;
    role.ok_or_else(|| Error::invalid(format!("unknown role: {name}")))
}

async fn write(_: &Pki, cx: Context<'_>, mut input: Write) -> Result<Reply<Role>> {
    sdk::check_name("a role name", &input.name)?;
    validation::read_policy_list(&cx.request.data, &mut input.changes)?;

    // A write must be able to replace a corrupt role.
    let before = ROLES.get(cx.view, &input.name).await.ok().flatten();
    save(cx, &input.name, input.changes.apply(None)?, before).await
}

async fn patch(_: &Pki, cx: Context<'_>, mut input: Write) -> Result<Reply<Role>> {
    let before = ROLES.get(cx.view, &input.name).await?;
    let before = before.ok_or_else(|| Error::invalid("Unable to fetch role entry to patch"))?;

    validation::read_policy_list(&cx.request.data, &mut input.changes)?;
    save(cx, &input.name, input.changes.patch(&before, &cx.request.data)?, None).await
}

/// Fails if `no_store` would turn `generate_lease` off, although the caller's policies forbid the
/// value false for it.
fn check_lease_is_kept(cx: &Context<'_>, role: &Role) -> Result<()> {
    let path = format!("{}{}", cx.mount.path, cx.path);
    let forbids = |value: Value| cx.grant.forbids(&path, "generate_lease", &value);
    if role.no_store && role.generate_lease && forbids(json!(false)) && forbids(json!("false")) {
        let why = "permission denied: no_store turns off generate_lease, which your policies \
                   protect; omit no_store";
        return Err(Error::new(Code::PermissionDenied, why));
    }
    Ok(())
}

/// Checks and stores a role. `replaced` is the role that a write replaces.
async fn save(
    cx: Context<'_>,
    name: &str,
    mut role: Role,
    replaced: Option<Role>,
) -> Result<Reply<Role>> {
    check_lease_is_kept(&cx, &role)?;

    let mut warnings = role.validate()?;
    if let Some(replaced) = replaced {
        restrictions::check(&cx, &replaced, &role)?;
    }

    // The users of a role sign with its issuer. So the caller must not choose an issuer that its
    // own policies deny.
    if cx.grant.has_denials() && role.issuer_ref != "default" {
        let before = ROLES.get(cx.view, name).await?;
        if before.is_none_or(|it| it.issuer_ref != role.issuer_ref) {
            let records = crate::issuers::Records::load(cx.view).await?;
            records.check_may_choose_issuer(&cx, &role.issuer_ref, Some(name))?;
        }
    }

    if Issuers::load(cx.view).await?.find(&role.issuer_ref).is_none() {
        warnings.push(format!(
            "There is no issuer \"{}\" yet. The role issues no certificates until there is one.",
            role.issuer_ref
        ));
    }

    ROLES.put(cx.view, name, &role)?;
    Ok(Reply::new(&role)?.with_warnings(warnings))
}
