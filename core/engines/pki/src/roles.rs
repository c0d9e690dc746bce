//! Roles: the rules for the certificates that clients may request, and their endpoints.

mod names;
mod record;
mod validation;

use std::sync::Arc;

use sdk::{Changes, Collection, Context, Error, JsonSchema, Reply, Resource, Result, Routes, View};
use serde::Deserialize;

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

/// A role in the cache of parsed values.
struct Cached(Arc<Role>);

impl TryFrom<Role> for Cached {
    type Error = Error;

    fn try_from(role: Role) -> Result<Self> {
        Ok(Self(Arc::new(role)))
    }
}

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
        .at("roles/:name", "Manages a role. A write resets the fields that it does not give.")
        .read_record(RESOURCE)
        .write(write)
        .patch(patch)
        .delete_record(RESOURCE)
        .revoking_nothing();
}

/// Reads a role. A missing role is the client's mistake.
pub(crate) async fn get(view: &dyn View, name: &str) -> Result<Arc<Role>> {
    let cached = ROLES.get_parsed::<Cached>(view, name).await?;
    let role = cached.map(|cached| Arc::clone(&cached.0));
    role.ok_or_else(|| Error::invalid(format!("unknown role: {name}")))
}

async fn write(_: &Pki, cx: Context<'_>, mut input: Write) -> Result<Reply<Role>> {
    sdk::check_name("a role name", &input.name)?;
    validation::read_policy_list(&cx.request.data, &mut input.changes)?;
    save(cx, &input.name, input.changes.apply(None)?).await
}

async fn patch(_: &Pki, cx: Context<'_>, mut input: Write) -> Result<Reply<Role>> {
    let before = ROLES.get(cx.view, &input.name).await?;
    let before = before.ok_or_else(|| Error::invalid("Unable to fetch role entry to patch"))?;
    validation::read_policy_list(&cx.request.data, &mut input.changes)?;
    save(cx, &input.name, input.changes.patch(&before, &cx.request.data)?).await
}

async fn save(cx: Context<'_>, name: &str, mut role: Role) -> Result<Reply<Role>> {
    let mut warnings = role.validate()?;
    let is_unbounded =
        role.not_after.is_empty() && matches!(role.end_bound()?, NotAfterBound::Permit);
    if is_unbounded
        && role.max_ttl.0 > 0
        && is_given(&cx, "max_ttl")
        && !is_given(&cx, "not_after_bound")
    {
        warnings.push(format!(
            "max_ttl does not limit a request with not_after. To limit it, run \"strongroom patch \
             {}roles/{name} not_after_bound=ttl-limited\".",
            cx.mount.path
        ));
    }
    if cx.grant.has_denials() && role.issuer_ref != "default" {
        let before = ROLES.get(cx.view, name).await?;
        if before.is_none_or(|it| it.issuer_ref != role.issuer_ref) {
            let records = crate::issuers::Records::load(cx.view).await?;
            records.check_choice(&cx, &role.issuer_ref, Some(name))?;
        }
    }
    if Issuers::load(cx.view).await?.find(&role.issuer_ref).is_none() {
        warnings.push(format!(
            "There is no issuer \"{}\" yet. The role issues no certificates until there is one.",
            role.issuer_ref
        ));
    }
    ROLES.put(cx.view, name, &role)?;
    Ok(warnings.into_iter().fold(Reply::new(&role)?, Reply::with_warning))
}

fn is_given(cx: &Context<'_>, parameter: &str) -> bool {
    cx.request.data.get(parameter).is_some_and(|value| !value.is_null())
}
