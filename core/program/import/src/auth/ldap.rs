//! Converts the auth method `ldap`.

use async_trait::async_trait;
use auth_ldap::import;
use logical::Data;

use super::{IDLE_ENTERPRISE_FIELDS, lockouts, text, token_params};
use crate::{
    Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The fields of the configuration that have the names of their parameters.
const CONFIG_FIELDS: &[&str] = &[
    "anonymous_group_search",
    "binddn",
    "bindpass",
    "certificate",
    "connection_timeout",
    "deny_null_bind",
    "dereference_aliases",
    "discoverdn",
    "groupattr",
    "groupdn",
    "insecure_tls",
    "max_page_size",
    "password_policy",
    "request_timeout",
    "rotation_url",
    "schema",
    "starttls",
    "tls_min_version",
    "upndomain",
    "url",
    "use_token_groups",
    "userattr",
    "userdn",
    "userfilter",
    "username_as_alias",
];

pub(crate) struct Ldap;

#[async_trait(?Send)]
impl Converter for Ldap {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.each("config", "config", ItemKind::Setting, async |entry, target| {
            target.write("config", config(part, entry.record()?)?).await?;
            if let Some(why) = import::obstacle(target.view).await? {
                part.note(&format!("Logins fail until you correct the configuration: {why}."));
            }
            Ok(())
        })
        .await?;

        part.each("group/", "groups/", ItemKind::LdapGroup, group).await?;
        part.each("user/", "users/", ItemKind::LdapUser, user).await?;
        lockouts::convert(part, import::lock).await
    }

    /// The source stores the user's password with the token. The result does not keep that
    /// password.
    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        Ok(import::session(text(&login.metadata, "username"))?)
    }
}

/// Returns the parameters of the endpoint `config` for the stored configuration.
fn config(part: &Part<'_>, mut record: Record) -> Result<Data> {
    token_params::convert(&mut record, &[])?;

    // If a configuration predates one of these switches, the source treats the switch as on.
    for (field, parameter) in [
        ("CaseSensitiveNames", "case_sensitive_names"),
        ("use_pre111_group_cn_behavior", "use_pre111_group_cn_behavior"),
    ] {
        let is_on = record.take::<Option<bool>>(field)?.unwrap_or(true);
        record.set(parameter, is_on);
    }

    // Without these fields, the source searches no groups and allows each newer version of TLS.
    let filter: String = record.take("groupfilter")?;
    let version: String = record.take("tls_max_version")?;
    record.set("groupfilter", filter);
    record.set("tls_max_version", if version.is_empty() { "tls13" } else { &version });

    record
        .keep(CONFIG_FIELDS)
        .rename("ClientTLSCert", "client_tls_cert")
        .rename("ClientTLSKey", "client_tls_key")
        .rename("EnableSamaccountnameLogin", "enable_samaccountname_login")
        .ignore(IDLE_ENTERPRISE_FIELDS);
    let parameters = record.finish()?;

    note_differences(part, &parameters);
    Ok(parameters)
}

/// Reports the settings that have another effect in Strongroom.
fn note_differences(part: &Part<'_>, parameters: &Data) {
    if parameters.get("deny_null_bind").is_some_and(|it| *it == false) {
        part.note("deny_null_bind=false has no effect; a login with an empty password fails.");
    }
    part.note(
        "Renewals do not extend the imported tokens, because the import drops their users' \
         passwords. The users log in again when the tokens expire.",
    );
}

async fn group(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    import::group(target.view, &entry.name, record.take("Policies")?)?;
    record.finish().map(drop)
}

async fn user(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    import::user(target.view, &entry.name, record.take("Groups")?, record.take("Policies")?)?;
    record.finish().map(drop)
}
