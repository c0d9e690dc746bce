//! The endpoints that manage roles.

use std::collections::BTreeSet;

use sdk::{Changes, Context, JsonSchema, Reply, Result, Seconds};
use serde::Deserialize;

use crate::{
    CertMethod,
    role::{Named, ROLES, Role, Stored, index},
    trusted::TrustedRole,
};

/// The fields that need `ocsp_enabled`. `ocsp_max_retries` is not among them, because Terraform
/// always sends it.
const OCSP_FIELDS: &[&str] = &[
    "ocsp_ca_certificates",
    "ocsp_servers_override",
    "ocsp_fail_open",
    "ocsp_query_all_servers",
    "ocsp_this_update_max_age",
];

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Write {
    #[serde(flatten)]
    name: Named,
    /// Oldest name of `token_ttl`.
    #[schemars(extend("x-stands-for" = "token_ttl"))]
    lease: Option<Seconds>,
    #[serde(flatten)]
    changes: Changes<Role>,
}

pub(crate) async fn write(_: &CertMethod, cx: Context<'_>, input: Write) -> Result<Reply> {
    let name = input.name.key()?;
    let before = ROLES.get_parsed::<TrustedRole>(cx.view, &name).await?;

    let lease = if input.changes.has("token_ttl") { None } else { input.lease };
    let mut role = input.changes.apply(before.as_ref().map(|it| &it.stored.settings))?;
    role.token.token_ttl = lease.unwrap_or(role.token.token_ttl);
    if role.display_name.is_empty() {
        role.display_name.clone_from(&name);
    }
    role.validate()?;

    // `old` has the token settings that a read also shows under their deprecated names.
    let mut old = before.as_ref().map(|it| it.stored.old.clone()).unwrap_or_default();
    old.update(&role.token, &cx.request.data);
    if let Some(lease) = lease {
        // A read shows `lease` as `ttl`, as in Vault.
        old.update(&role.token, &sdk::Data::from_iter([("ttl".to_owned(), lease.0.into())]));
    }

    let trusted = TrustedRole::try_from(Stored { settings: role, old })?;
    let role = &trusted.stored.settings;
    trusted.check_single_client()?;

    // A client that sends `ocsp_enabled=false` knows that revocations are not checked.
    if !role.ocsp.ocsp_enabled && sdk::is_omitted(&cx.request.data, "ocsp_enabled") {
        sdk::refuse_unused(&cx.request.data, OCSP_FIELDS, "ocsp_enabled is not set")?;
    }

    let keys_before = before.map(|it| it.lookup_keys()).unwrap_or_default();
    index(cx.view, &name, &keys_before, &trusted.lookup_keys())?;
    ROLES.put(cx.view, &name, &trusted.stored)?;

    Ok(Reply::none().with_warnings(trusted.warnings(cx.now)))
}

pub(crate) async fn delete(_: &CertMethod, cx: Context<'_>, name: Named) -> Result<Reply> {
    let name = name.key()?;
    if let Some(role) = ROLES.get_parsed::<TrustedRole>(cx.view, &name).await? {
        index(cx.view, &name, &role.lookup_keys(), &BTreeSet::new())?;
        ROLES.delete(cx.view, &name)?;
        sdk::removals::revoke_tokens(&cx, &name).await?;
    }
    Ok(Reply::none())
}
