//! Converts the auth method `cert`.

use std::collections::BTreeMap;

use async_trait::async_trait;
use auth_cert::import;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use logical::Data;
use serde::de::IgnoredAny;

use super::{check_name, text, token_params};
use crate::{
    Error, Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a role that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] = &["BoundCIDRs", "MaxTTL", "Period", "Policies", "TTL"];

/// The stored fields of a role, with their parameters.
const ROLE_FIELDS: [(&str, &str); 17] = [
    ("Certificate", "certificate"),
    ("DisplayName", "display_name"),
    ("AllowedNames", "allowed_names"),
    ("AllowedCommonNames", "allowed_common_names"),
    ("AllowedDNSSANs", "allowed_dns_sans"),
    ("AllowedEmailSANs", "allowed_email_sans"),
    ("AllowedURISANs", "allowed_uri_sans"),
    ("AllowedOrganizationalUnits", "allowed_organizational_units"),
    ("AllowedOrganizations", "allowed_organizations"),
    ("RequiredExtensions", "required_extensions"),
    ("AllowedMetadataExtensions", "allowed_metadata_extensions"),
    ("OcspCaCertificates", "ocsp_ca_certificates"),
    ("OcspEnabled", "ocsp_enabled"),
    ("OcspServersOverride", "ocsp_servers_override"),
    ("OcspFailOpen", "ocsp_fail_open"),
    ("OcspQueryAllServers", "ocsp_query_all_servers"),
    ("OcspMaxRetries", "ocsp_max_retries"),
];

/// The metadata of a token that describes the certificate of its login.
const DESCRIPTION: [&str; 4] =
    ["common_name", "serial_number", "subject_key_id", "authority_key_id"];

pub(crate) struct Cert;

#[async_trait(?Send)]
impl Converter for Cert {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.write_each("config", "config", ItemKind::Setting, &config).await?;
        part.each("cert/", "certs/", ItemKind::Role, role).await?;
        convert_crls(part).await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        // Only OpenBao and recent releases of Vault store the certificate.
        let der = BASE64_STANDARD.decode(text(&login.internal, "certificate")).ok();
        let field = |name: &str| (name.to_owned(), text(&login.metadata, name).to_owned());
        let role = text(&login.metadata, "cert_name");
        Ok(import::session(role, der.as_deref(), DESCRIPTION.map(field).into())?)
    }
}

/// Converts the revocation lists. The mount moves only if all of them do.
async fn convert_crls(part: &Part<'_>) -> Result {
    let mut has_all_lists = !part.has_damaged("crls/");
    part.covered(&["crls/"]);
    for name in part.names("crls/") {
        let name = name?;
        let key = format!("crls/{name}");
        let moved = part.item(&key, ItemKind::RevocationList, async |target| {
            let value = part.get(&key)?.unwrap_or_default();
            convert_crl(Entry { name, value }, target).await
        });
        has_all_lists &= moved.await?.is_some();
    }

    if !has_all_lists {
        return Err(Error::item(
            "a CRL does not move, so revoked certificates could log in; replace or delete it in \
             the source, or skip the whole mount",
        ));
    }
    Ok(())
}

fn config(record: &mut Record) -> Result {
    record.keep(&[
        "disable_binding",
        "enable_identity_alias_metadata",
        "enable_metadata_on_failures",
        "ocsp_cache_size",
        "role_cache_size",
    ]);
    Ok(())
}

async fn role(entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    token_params::convert(&mut record, DEPRECATED_FIELDS)?;
    for (field, parameter) in ROLE_FIELDS {
        record.rename(field, parameter);
    }
    record.ignore(&["Name"]).duration("OcspThisUpdateMaxAge", "ocsp_this_update_max_age")?;
    target.write(&format!("certs/{}", entry.name), record.finish()?).await.map(drop)
}

/// Converts a revocation list. The source has stored only the revoked serial numbers, and not the
/// list's issuer.
async fn convert_crl(entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    let serials: BTreeMap<String, IgnoredAny> = record.take("serials")?;
    // `cdp` is the distribution point from which the source downloads the list.
    let mut source = record.take_record("cdp")?;
    let url: String = source.take("url")?;
    let next_update = source.take_time("valid_until")?;
    source.finish()?;
    record.finish()?;

    let download = if url.is_empty() { None } else { Some(import::Download { url, next_update }) };
    Ok(import::crl(target.view, &entry.name, serials.keys().map(String::as_str), download).await?)
}
