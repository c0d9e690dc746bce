//! Converts the roles of a PKI mount. The source upgrades old fields only when it reads a role.

use sdk::Base64;
use serde::Deserialize;

use crate::{Result, part::Part, record::Record, report::ItemKind};

/// Fields that are false if they are missing, whatever the default of a new role is.
const SWITCHES: [&str; 19] = [
    "allow_any_name",
    "allow_glob_domains",
    "allow_globs_in_identity_templates",
    "allow_ip_sans",
    "allow_localhost",
    "allow_subdomains",
    "allowed_domains_template",
    "allowed_uri_sans_template",
    "basic_constraints_valid_for_non_ca",
    "client_flag",
    "code_signing_flag",
    "email_protection_flag",
    "enforce_hostnames",
    "no_store",
    "require_cn",
    "server_flag",
    "use_csr_common_name",
    "use_csr_sans",
    "use_pss",
];

/// Fields that have the default of a new role if they are missing.
const UNCHANGED: [&str; 19] = [
    "allow_wildcard_certificates",
    "allowed_other_sans",
    "allowed_serial_numbers",
    "allowed_uri_sans",
    "allowed_user_ids",
    "cn_validations",
    "country",
    "ext_key_usage_oids",
    "key_bits",
    "key_type",
    "locality",
    "not_after",
    "not_before",
    "policy_identifiers",
    "postal_code",
    "province",
    "serial_number_source",
    "signature_bits",
    "street_address",
];

/// Go's `net.IPNet`.
#[derive(Deserialize)]
struct Network {
    #[serde(rename = "IP")]
    address: String,
    #[serde(rename = "Mask")]
    mask: Base64,
}

impl Network {
    fn cidr(&self) -> String {
        let length: u32 = self.mask.0.iter().map(|byte| byte.count_ones()).sum();
        format!("{}/{length}", self.address)
    }
}

pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.write_each("role/", "roles/", ItemKind::Role, &|record| convert_role(part, record))
        .await?;

    let reason = "Strongroom has no roles in CEL; replace it with an ordinary role";
    part.refuse("cel/role/", "cel/roles/", ItemKind::CelRole, reason).await
}

/// Makes the parameters of a role, and notes the settings whose meaning changes.
fn convert_role(part: &Part<'_>, record: &mut Record) -> Result {
    if record.take("allow_token_displayname")? {
        part.note(
            "A role had allow_token_displayname, which has no effect now. Use \
             allowed_domains_template instead.",
        );
    }

    let templates = ["allowed_domains_template", "allowed_uri_sans_template"];
    if record.has_unguarded_template(&templates, "allow_globs_in_identity_templates") {
        part.note(
            "Roles with templates now refuse values with *, unless you set \
             allow_globs_in_identity_templates.",
        );
    }

    convert_names(record)?;
    convert_lifetimes(record)?;
    convert_other_fields(record)
}

/// Makes the parameters for the allowed domains and networks, from current and older fields.
fn convert_names(record: &mut Record) -> Result {
    let mut domains = take_list(record, "allowed_domains")?;
    let base: String = record.take("allowed_base_domain")?;
    if !base.is_empty() && !domains.contains(&base) {
        domains.push(base);
    }
    let bare: [bool; 2] = [record.take("allow_bare_domains")?, record.take("allow_base_domain")?];
    record.set("allowed_domains", domains).set("allow_bare_domains", bare.contains(&true));

    let networks: Vec<Network> = record.take("allowed_ip_sans_cidr")?;
    record.set("allowed_ip_sans_cidr", networks.iter().map(Network::cidr).collect::<Vec<_>>());
    Ok(())
}

/// Makes the parameters for the validity period. A TTL can be in one of three fields; the newest
/// one that is set wins.
fn convert_lifetimes(record: &mut Record) -> Result {
    for (name, oldest) in [("ttl", "lease"), ("max_ttl", "lease_max")] {
        let seconds = record.take_seconds(&format!("{name}_duration"))?;
        let texts: [String; 2] = [record.take(name)?, record.take(oldest)?];
        match texts.into_iter().find(|text| !text.is_empty()) {
            Some(text) if seconds == 0 => record.set(name, text),
            Some(_) | None => record.set(name, seconds),
        };
    }

    record.keep_non_empty(&["not_before_bound", "not_after_bound"])?;
    record.duration("not_before_duration", "not_before_duration").map(drop)
}

/// Makes all parameters that concern neither names nor lifetimes.
fn convert_other_fields(record: &mut Record) -> Result {
    for name in SWITCHES {
        let is_set: bool = record.take(name)?;
        record.set(name, is_set);
    }
    for name in ["key_usage", "ou", "organization"] {
        let list = take_list(record, name)?;
        record.set(name, list);
    }

    // Each certificate had a lease before this field existed.
    let has_leases = record.take::<Option<bool>>("generate_lease")?.unwrap_or(true);
    record.set("generate_lease", has_leases).keep(&UNCHANGED);
    record.rename("issuer", "issuer_ref").rename("extended_key_usage_list", "ext_key_usage");
    // The first is for the metadata of Vault Enterprise, and the second only for new CAs.
    record.ignore(&["no_store_metadata", "MaxPathLength"]);
    Ok(())
}

/// Takes a list, which earlier formats have stored as a text with commas.
fn take_list(record: &mut Record, name: &str) -> Result<Vec<String>> {
    let text: String = record.take(name)?;
    let list = record.take(&format!("{name}_list"))?;
    Ok(if text.is_empty() { list } else { text.split(',').map(str::to_owned).collect() })
}
