//! Converts the auth method `jwt`, which also has the name `oidc`.

use async_trait::async_trait;
use auth_jwt::import;
use logical::Data;

use super::{check_name, text, token_params};
use crate::{
    Error, Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a role that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] =
    &["bound_cidrs", "max_ttl", "num_uses", "period", "policies", "ttl"];

pub(crate) struct Jwt;

#[async_trait(?Send)]
impl Converter for Jwt {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.each("config", "config", ItemKind::Setting, config).await?;
        part.each("role/", "role/", ItemKind::Role, role).await?;

        let reason = "Strongroom has no roles in CEL; replace it with a role that has bound_claims";
        part.refuse("cel/role/", "cel/role/", ItemKind::CelRole, reason).await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        // Roles in CEL stay behind, and an ordinary role with the same name must not renew their
        // tokens. No role has a colon in its name, so the prefix prevents that.
        let prefix = if text(&login.internal, "role_type") == "cel" { "cel:" } else { "" };
        Ok(import::session(&format!("{prefix}{}", text(&login.internal, "role")))?)
    }
}

async fn config(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    // A missing field is false, while the default of a new configuration is true.
    let has_namespace_in_state: bool = record.take("namespace_in_state")?;
    record.set("namespace_in_state", has_namespace_in_state);

    record.keep(&[
        "bound_issuer",
        "default_role",
        "jwks_ca_pem",
        "jwks_pairs",
        "jwks_url",
        "jwt_supported_algs",
        "jwt_validation_pubkeys",
        "oidc_client_id",
        "oidc_client_secret",
        "oidc_discovery_ca_pem",
        "oidc_discovery_url",
        "oidc_response_mode",
        "oidc_response_types",
        "provider_config",
        "unsupported_critical_cert_extensions",
    ]);
    Ok(import::configure(target.view, record.finish()?)?)
}

async fn role(entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    token_params::convert(&mut record, DEPRECATED_FIELDS)?;

    if !matches!(record.take::<String>("callback_mode")?.as_str(), "" | "client") {
        return Err(Error::item(
            "Strongroom has only the callback_mode client; set it in the source",
        ));
    }
    // Only the other callback modes use these fields.
    record.ignore(&["oidc_disable_confirmation", "poll_interval"]);

    // A role without a type is older than browser logins, which are the default of new roles.
    let kind: String = record.take("role_type")?;
    record.set("role_type", if kind.is_empty() { "jwt" } else { &kind }).keep(&[
        "allowed_redirect_uris",
        "bound_audiences",
        "bound_claims",
        "bound_claims_type",
        "bound_subject",
        "claim_mappings",
        "groups_claim",
        "oidc_scopes",
        "user_claim",
        "user_claim_json_pointer",
        "verbose_oidc_logging",
    ]);
    for name in ["clock_skew_leeway", "expiration_leeway", "max_age", "not_before_leeway"] {
        record.duration(name, name)?;
    }

    target.write(&format!("role/{}", entry.name), record.finish()?).await.map(drop)
}
