//! The endpoints of roles.

use std::collections::BTreeMap;

use sdk::{Context, JsonSchema, Nothing, Paging, Reply, Result, Routes, Seconds};
use serde::{Deserialize, Serialize};

use crate::{
    Ssh, addresses,
    issuer::{DEFAULT, Issuers},
    issuers::check_issuer_denials,
    role::{CaSettings, OtpSettings, ROLES, Role, page},
};

/// The fields that limit or select what a certificate allows, and that a password would not obey.
const CA_RESTRICTIONS: &[&str] = &[
    "allowed_domains",
    "allowed_extensions",
    "allowed_users_template",
    "default_critical_options",
    "default_extensions",
    "default_user_template",
];

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the role.
    role: String,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the role.
    role: String,
    #[serde(flatten)]
    fields: Role,
}

/// A role with the fields of its type.
#[derive(JsonSchema, Serialize)]
struct Shown {
    key_type: String,
    default_user: String,
    allowed_users: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<Seconds>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_ttl: Option<Seconds>,
    #[serde(flatten)]
    otp: Option<OtpSettings>,
    #[serde(flatten)]
    ca: Option<CaSettings>,
}

#[derive(JsonSchema, Serialize)]
struct Listed {
    /// Names of the roles.
    keys: Vec<String>,
    /// The roles by name.
    key_info: BTreeMap<String, ListedRole>,
}

#[derive(JsonSchema, Serialize)]
struct ListedRole {
    key_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer_ref: Option<String>,
}

#[derive(JsonSchema, Serialize)]
struct Tidied {
    message: &'static str,
}

pub(crate) fn routes(routes: &mut Routes<Ssh>) {
    routes.at("roles", "Lists the roles.").list(list);
    routes
        .at("roles/:role", "Manages a role. A write resets omitted fields to their defaults.")
        .read(read)
        .write(write)
        // hvac sends these settings of dynamic keys with each role.
        .tolerates(&["admin_user", "install_script", "key", "key_bits", "key_option_specs"])
        .lacks(&["allow_slashes_in_identity_templates", "allow_wildcards_in_identity_templates"])
        .delete(delete)
        // The deletion warns that the role's certificates and passwords stay valid.
        .revoking_nothing();
    routes
        .at("tidy/dynamic-keys", "Has no effect: dynamic key roles no longer exist.")
        .delete(tidy);
}

async fn list(_: &Ssh, cx: Context<'_>, paging: Paging) -> Result<Reply<Listed>> {
    let mut listed = Listed { keys: Vec::new(), key_info: BTreeMap::new() };
    for (name, role) in page(cx.view, &paging).await? {
        let issuer_ref = role.is_ca().then_some(role.ca.issuer_ref);
        listed.keys.push(name.clone());
        listed.key_info.insert(name, ListedRole { key_type: role.key_type, issuer_ref });
    }
    Reply::found(Some(listed).filter(|listed| !listed.keys.is_empty()))
}

async fn read(_: &Ssh, cx: Context<'_>, input: Named) -> Result<Reply<Shown>> {
    Reply::found(ROLES.get(cx.view, &input.role).await?.map(|role| {
        let is_ca = role.is_ca();
        // Vault shows no lifetimes for passwords, and clients compare the whole response.
        let [ttl, max_ttl] = [role.ttl, role.max_ttl].map(|it| (is_ca || it.0 > 0).then_some(it));
        let Role { key_type, default_user, allowed_users, otp, ca, .. } = role;
        let (otp, ca) = if is_ca { (None, Some(ca)) } else { (Some(otp), None) };
        Shown { key_type, default_user, allowed_users, ttl, max_ttl, otp, ca }
    }))
}

async fn write(_: &Ssh, cx: Context<'_>, mut input: Write) -> Result<Reply> {
    sdk::check_name("apart from \"@\", a role name", &input.role.replace('@', "."))?;
    input.fields.validate()?;
    let role = &input.fields;
    if !role.is_ca() {
        sdk::refuse_unused(
            &cx.request.data,
            CA_RESTRICTIONS,
            "the role issues one-time passwords",
        )?;
    }
    check_issuer_choice(&cx, &input.role, role).await?;

    // A write must be able to replace a corrupt role.
    if let Ok(Some(before)) = ROLES.get(cx.view, &input.role).await {
        check_omissions(&cx, &before, role)?;
    }
    ROLES.put(cx.view, &input.role, role)?;
    Ok(Reply::none())
}

/// Fails if a write gives a role another issuer, and a policy denies that issuer to the caller.
async fn check_issuer_choice(cx: &Context<'_>, name: &str, role: &Role) -> Result<()> {
    let reference = role.ca.issuer_ref.as_str();
    if !cx.grant.has_denials() || !role.is_ca() || reference == DEFAULT {
        return Ok(());
    }

    let before = ROLES.get(cx.view, name).await?;
    if before.is_some_and(|it| it.is_ca() && it.ca.issuer_ref == reference) {
        return Ok(());
    }

    let issuers = Issuers::load(cx.view).await?;
    check_issuer_denials(cx, &issuers, reference)
}

/// Fails if a write that replaces the role `old` with `new` omits one of its restrictions.
fn check_omissions(cx: &Context<'_>, old: &Role, new: &Role) -> Result<()> {
    let ttls = sdk::ttl_restrictions(cx.mount, [old.ttl, old.max_ttl], [new.ttl, new.max_ttl]);
    // A field of the other type of role has no effect.
    let both_sign = old.is_ca() && new.is_ca();
    let restrictions = [
        ("exclude_cidr_list", !new.is_ca() && !old.otp.exclude_cidr_list.is_empty()),
        // A certificate without principals can be valid for all users.
        (
            "default_user",
            both_sign && !old.default_user.is_empty() && new.ca.allow_empty_principals,
        ),
        ("issuer_ref", both_sign && old.ca.issuer_ref != new.ca.issuer_ref),
        ("allowed_critical_options", both_sign && !old.ca.allowed_critical_options.is_empty()),
        ("default_critical_options", both_sign && !old.ca.default_critical_options.is_empty()),
        ("allowed_user_key_lengths", both_sign && !old.ca.allowed_user_key_lengths.is_empty()),
        (
            "not_before_duration",
            both_sign && new.ca.not_before_duration > old.ca.not_before_duration,
        ),
    ];
    cx.check_omissions(new, ttls.into_iter().chain(restrictions))
}

async fn delete(_: &Ssh, cx: Context<'_>, input: Named) -> Result<Reply> {
    ROLES.delete(cx.view, &input.role)?;
    addresses::forget_role(cx.view, &input.role).await?;
    Ok(Reply::none())
}

async fn tidy(_: &Ssh, _: Context<'_>, _: Nothing) -> Result<Reply<Tidied>> {
    Reply::new(&Tidied { message: "Removed 0 of 0 host keys." })
}
