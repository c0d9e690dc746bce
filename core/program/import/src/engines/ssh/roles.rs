//! Converts the roles of an SSH mount, and `config/zeroaddress`.

use logical::Data;

use crate::{
    Error, Result,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The newest `role_version`: 3 in Vault, and 4 in OpenBao.
const VERSION_MAX: u64 = 4;

const ZERO_ADDRESS: &str = "config/zeroaddress";

/// The fields of a role that have the names of their parameters.
const UNCHANGED: [&str; 24] = [
    "algorithm_signer",
    "allow_bare_domains",
    "allow_commas_in_identity_templates",
    "allow_empty_principals",
    "allow_host_certificates",
    "allow_subdomains",
    "allow_user_certificates",
    "allow_user_key_ids",
    "allowed_critical_options",
    "allowed_domains",
    "allowed_domains_template",
    "allowed_extensions",
    "allowed_users",
    "allowed_users_template",
    "cidr_list",
    "default_critical_options",
    "default_extensions",
    "default_extensions_template",
    "default_user",
    "default_user_template",
    "exclude_cidr_list",
    "issuer_ref",
    "key_id_format",
    "port",
];

pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.each("roles/", "roles/", ItemKind::Role, async |entry, target| {
        target.write(&format!("roles/{}", entry.name), role(part, entry.record()?)?).await.map(drop)
    })
    .await?;

    part.each(ZERO_ADDRESS, ZERO_ADDRESS, ItemKind::Setting, zero_address).await?;

    let reason = "it is a host key for roles of the type dynamic, which Strongroom lacks; delete it \
                  with tidy/dynamic-keys in the source";
    part.refuse("keys/", "keys/", ItemKind::SshHostKey, reason).await
}

/// Converts `config/zeroaddress`, without the roles that have not moved.
async fn zero_address(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let mut moved = Vec::new();
    for name in record.take::<Vec<String>>("roles")? {
        if target.read(&format!("roles/{name}")).await.is_ok() {
            moved.push(name);
        }
    }

    let has_roles = !moved.is_empty();
    record.set("roles", moved);
    let parameters = record.finish()?;
    if has_roles {
        target.write(ZERO_ADDRESS, parameters).await?;
    }
    Ok(())
}

/// Returns the parameters of a role, and notes the settings whose meaning changes.
fn role(part: &Part<'_>, mut record: Record) -> Result<Data> {
    let version = record.take_version("role_version", VERSION_MAX)?;
    let kind: String = record.take("key_type")?;
    if kind == "dynamic" {
        return Err(Error::item("Strongroom has no roles of the type dynamic; use ca or otp"));
    }
    if kind == "ca" && version < 2 {
        part.note("Old roles without algorithm_signer now sign with SHA-256 instead of SHA-1.");
    }

    let templates = ["allowed_domains_template", "allowed_users_template", "default_user_template"];
    if record.has_unguarded_template(&templates, "allow_commas_in_identity_templates") {
        record.set("allow_commas_in_identity_templates", true);
        part.note(
            "Roles with templates get allow_commas_in_identity_templates, so a value can still list \
             several principals. Turn it off if users can choose their own names or metadata.",
        );
    }

    record.keep_non_empty(&["ttl", "max_ttl"])?;
    if version < 3 {
        record.ignore(&["not_before_duration"]);
    } else {
        record.duration("not_before_duration", "not_before_duration")?;
    }

    // The first format has one size for each type, which the endpoint accepts too.
    let old: Data = record.take("allowed_user_key_lengths")?;
    let new: Data = record.take("allowed_user_key_types_lengths")?;
    record.set("allowed_user_key_lengths", if new.is_empty() && version == 0 { old } else { new });

    record.set("key_type", kind).keep(&UNCHANGED);
    record.finish()
}
