//! Converts token roles.

use logical::Data;
use serde_json::Value;

use crate::{
    Error, Result,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The types of tokens, by their numbers in the source. Number 0 is Vault's `default`. In a token
/// role, Vault reads it as `default-service`, which is also number 3.
const TOKEN_TYPES: [&str; 5] =
    ["default-service", "service", "batch", "default-service", "default-batch"];

const POLICY_LISTS: [&str; 4] = [
    "allowed_policies",
    "allowed_policies_glob",
    "disallowed_policies",
    "disallowed_policies_glob",
];

/// Converts the token roles of a namespace.
pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.each("sys/token/roles/", "roles/", ItemKind::Role, async |entry, target| {
        convert_role(part, &entry, target)
    })
    .await
}

/// Converts a token role, and notes a setting whose meaning changes.
fn convert_role(part: &Part<'_>, entry: &Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let older_names = convert_renamed(&mut record)?;
    let kind = TOKEN_TYPES.get(record.take::<usize>("token_type")?);
    let kind = *kind.ok_or_else(|| Error::item("it has an unknown type of tokens"))?;
    let renewable: bool = record.take("renewable")?;

    record.set("token_type", kind).set("renewable", renewable).keep(&POLICY_LISTS);
    record.keep(&["allowed_entity_aliases", "orphan", "path_suffix"]);
    record.keep(&["token_no_default_policy", "token_num_uses"]).ignore(&["name"]);
    let rules = record.finish()?;

    let omits_default = rules.get("token_no_default_policy") == Some(&Value::Bool(true));
    if omits_default && !lists_policies(&rules) {
        part.note("token_no_default_policy now also applies in roles without lists of policies.");
    }
    Ok(access::import::put_role(target.namespace, &entry.name, rules, older_names)?)
}

/// Reports whether a role allows or disallows any policy by name or pattern.
fn lists_policies(rules: &Data) -> bool {
    let mut lists = POLICY_LISTS.into_iter().filter_map(|name| rules.get(name)?.as_array());
    lists.any(|list| !list.is_empty())
}

/// Converts the settings that have two names. Returns the older names that a client has used.
fn convert_renamed(record: &mut Record) -> Result<Vec<String>> {
    let mut older_names = Vec::new();
    for older in ["explicit_max_ttl", "period"] {
        let name = format!("token_{older}");
        let value = record.take_seconds(&name)?;
        let older_value = record.take_seconds(older)?;
        record.set(&name, if value == 0 { older_value } else { value });
        if older_value != 0 {
            older_names.push(older.to_owned());
        }
    }

    let networks: Vec<String> = record.take("token_bound_cidrs")?;
    let older_networks: Vec<String> = record.take("bound_cidrs")?;
    if !older_networks.is_empty() {
        older_names.push("bound_cidrs".to_owned());
    }
    record.set("token_bound_cidrs", if networks.is_empty() { older_networks } else { networks });
    Ok(older_names)
}
