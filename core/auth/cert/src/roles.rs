//! The roles of a mount, their index, and the endpoints that manage them.

use std::collections::BTreeSet;

use bytes::Bytes;
use sdk::{
    Changes, Collection, Context, Error, JsonSchema, Reply, Resource, Result, Seconds, TokenParams,
    View, WithOldNames,
};
use serde::{Deserialize, Serialize};
use x509::Oid;

use crate::{
    CertMethod,
    constraints::{Constraints, List, check_size},
    responders::OcspSettings,
    trusted::TrustedRole,
};

/// The roles, by their names in lower case.
pub(crate) const ROLES: Collection<Stored> = Collection::new("cert/");
/// The roles, as clients name them.
pub(crate) const RESOURCE: Resource<Stored> =
    Resource::new(ROLES).ignoring_case().checking_names("a name");

/// Folder of the index. It has the empty entry `<lookup key>/<role>` for each trusted certificate.
const INDEX: &str = "index/";

/// Maximum length of the certificates in one field, and of the display name.
const PEM_BYTES_MAX: usize = 128 << 10;
const DISPLAY_NAME_BYTES_MAX: usize = 1024;

/// The fields that need `ocsp_enabled`. Terraform always sends `ocsp_max_retries`.
const OCSP_FIELDS: &[&str] = &[
    "ocsp_ca_certificates",
    "ocsp_servers_override",
    "ocsp_fail_open",
    "ocsp_query_all_servers",
    "ocsp_this_update_max_age",
];

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Role {
    /// Trusted CA certificates in PEM format. If the first is not a CA, only that certificate is
    /// trusted.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) certificate: String,
    /// Display name of the tokens. The default is the name of the role.
    pub(crate) display_name: String,
    #[serde(flatten)]
    pub(crate) constraints: Constraints,
    /// OIDs of the extensions whose values are added to the token's metadata.
    pub(crate) allowed_metadata_extensions: List,
    #[serde(flatten)]
    pub(crate) ocsp: OcspSettings,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

/// A role as it is stored and shown.
pub(crate) type Stored = WithOldNames<Role>;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// Name of the role or CRL. Case-insensitive.
    name: String,
}

impl Named {
    pub(crate) fn key(&self) -> Result<String> {
        RESOURCE.key(&self.name)
    }
}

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

impl Role {
    fn validate(&self) -> Result<()> {
        for (field, text, limit) in [
            ("certificate", &self.certificate, PEM_BYTES_MAX),
            ("ocsp_ca_certificates", &self.ocsp.ocsp_ca_certificates, PEM_BYTES_MAX),
            ("display_name", &self.display_name, DISPLAY_NAME_BYTES_MAX),
        ] {
            sdk::check_size(field, text.len(), limit, "bytes")?;
            // A read of the role would show the key.
            if text.replace('\0', "").contains("PRIVATE KEY-----") {
                return Err(Error::invalid(format!("{field} contains a private key; remove it")));
            }
        }
        check_size("allowed_metadata_extensions", &self.allowed_metadata_extensions)?;
        if self.allowed_metadata_extensions.iter().flatten().any(|it| Oid::new(it).is_err()) {
            return Err(Error::invalid(
                "allowed_metadata_extensions has an invalid item; write each like 1.3.6.1.4.1.9",
            ));
        }
        self.constraints.validate()?;
        self.ocsp.validate()?;
        self.token.validate()
    }
}

/// Returns the names of the roles that the index has for a lookup key.
pub(crate) async fn indexed(view: &dyn View, key: &str) -> Result<Vec<String>> {
    Ok(view.list(&format!("{INDEX}{key}/"), "", 0).await?.keys)
}

/// Replaces the entries of a role in the index.
fn index(
    view: &dyn View,
    name: &str,
    old: &BTreeSet<String>,
    new: &BTreeSet<String>,
) -> Result<()> {
    // A later write must be able to replace all entries in one commit.
    let limit = (view.writes_max() / 2).saturating_sub(1);
    if new.len() > limit {
        return Err(Error::invalid(format!(
            "certificate has over {limit} authorities; spread them over several roles"
        )));
    }
    old.difference(new).try_for_each(|key| view.delete(&format!("{INDEX}{key}/{name}")))?;
    // The index of a role from an earlier release can lack some of the old keys.
    new.iter()
        .try_for_each(|key| view.put(&format!("{INDEX}{key}/{name}"), Bytes::from_static(b"{}")))
}

pub(crate) async fn write(_: &CertMethod, cx: Context<'_>, input: Write) -> Result<Reply> {
    let name = input.name.key()?;
    let before = ROLES.get_parsed::<TrustedRole>(cx.view, &name).await?;
    let lease = input.lease.filter(|_| !input.changes.has("token_ttl"));
    let mut role = input.changes.apply(before.as_ref().map(|it| &it.stored.settings))?;
    role.token.token_ttl = lease.unwrap_or(role.token.token_ttl);
    if role.display_name.is_empty() {
        role.display_name.clone_from(&name);
    }
    role.validate()?;
    let mut old = before.as_ref().map(|it| it.stored.old.clone()).unwrap_or_default();
    old.update(&role.token, &cx.request.data);
    if let Some(lease) = lease {
        // A read shows `lease` as `ttl`, as in Vault.
        old.update(&role.token, &sdk::Data::from_iter([("ttl".to_owned(), lease.0.into())]));
    }
    let trusted = TrustedRole::try_from(Stored { settings: role, old })?;
    let role = &trusted.stored.settings;
    trusted.check_single_client()?;
    let keys_before = before.map(|it| it.lookup_keys()).unwrap_or_default();
    index(cx.view, &name, &keys_before, &trusted.lookup_keys())?;
    ROLES.put(cx.view, &name, &trusted.stored)?;
    let warnings = trusted.warnings(cx.now);
    let reply = Reply::none().with_warnings(warnings);
    let unused = if role.ocsp.ocsp_enabled { &[] } else { OCSP_FIELDS };
    Ok(reply.ignoring(&cx.request.data, unused, "ocsp_enabled is false"))
}

pub(crate) async fn delete(_: &CertMethod, cx: Context<'_>, name: Named) -> Result<Reply> {
    let name = name.key()?;
    if let Some(role) = ROLES.get_parsed::<TrustedRole>(cx.view, &name).await? {
        index(cx.view, &name, &role.lookup_keys(), &BTreeSet::new())?;
        ROLES.delete(cx.view, &name)?;
    }
    Ok(Reply::none())
}
