//! ACL policies and password policies.

mod changes;
mod denials;

use std::{rc::Rc, sync::Arc};

use access::{Policies, PolicyRecord};
use jiff::Timestamp;
use mount::{NamespaceView, translate};
use policy::Policy;

use self::changes::WildcardValues;
use crate::{
    Error, Result,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    tables::Tenant,
    target::Target,
};

const POLICIES: &str = "sys/policy/";
/// First bytes of a policy record of Vault. OpenBao has no field `Version`.
const VAULT_RECORD_START: &[u8] = br#"{"Version":2,"#;
/// Built-in policies of Vault that have templates. The report does not warn of wildcards in their
/// values.
const OF_EVERY_SERVER: [&str; 2] = ["default", "default-ceiling"];
/// Text of the policy `default` if that of the source does not move.
const SKIPPED_DEFAULT: &str = "# The import has skipped this policy, so it has no rules.\n";

/// An ACL policy of the source.
struct OldPolicy {
    record: PolicyRecord,
    wildcard_values: WildcardValues,
}

pub(super) async fn convert(part: &Part<'_>, tenants: &[Rc<Tenant<'_>>]) -> Result {
    store_built_in(part).await?;

    part.covered(&[POLICIES]);
    let mut moved = Vec::new();
    for name in part.names(POLICIES) {
        let name = name?;
        let key = format!("{POLICIES}{name}");
        if is_internal(part, &name, &key)? {
            continue;
        }
        let at = format!("policies/acl/{name}");
        let convert = async |target: &Target<'_>| convert_acl_policy(part, &name, &key, target);
        moved.extend(part.item(&at, ItemKind::Policy, convert).await?.flatten());
    }
    denials::report(part, &moved, tenants);

    let at = "policies/password/";
    part.each(logical::PASSWORD_POLICIES, at, ItemKind::PasswordPolicy, password_policy).await
}

/// Converts an ACL policy, and reports the rules whose meaning changes. Returns the policy,
/// unless it has expired.
fn convert_acl_policy(
    part: &Part<'_>,
    name: &str,
    key: &str,
    target: &Target<'_>,
) -> Result<Option<Arc<Policy>>> {
    let record = Record::parse(&part.get(key)?.unwrap_or_default())?;
    let policy = parse_policy(part, name, record)?;

    Policies::import(target.view, &policy.record).map_err(|error| {
        Error::item(format!(
            "{error}; correct the policy in the source. Without the policy, its tokens lose both \
             what it allows and what it denies"
        ))
    })?;

    let Ok(parsed) = Policy::parse(name, &policy.record.text) else { return Ok(None) };
    report_changes(part, &parsed, policy.wildcard_values);

    let is_live = policy.record.expiration.is_none_or(|end| end > part.run.now);
    Ok(is_live.then(|| Arc::new(parsed)))
}

async fn password_policy(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let text = record.take("policy")?;
    let entropy_source = record.take("entropy_source")?;
    record.finish()?;

    Ok(sys::import::password_policy(target.view, &entry.name, text, entropy_source)?)
}

/// Reports whether the old server has defined a policy for itself, so that no client can assign it.
fn is_internal(part: &Part<'_>, name: &str, key: &str) -> Result<bool> {
    match name {
        "response-wrapping" => Ok(true),
        // OpenBao has no control groups, so a client may have used that name there.
        "control-group" => Ok(part.get(key)?.is_some_and(|it| it.starts_with(VAULT_RECORD_START))),
        _ => Ok(false),
    }
}

/// Stores our built-in policies. The policy `default` of the source replaces ours afterwards.
async fn store_built_in(part: &Part<'_>) -> Result {
    let transaction = part.run.new.begin();
    let view = NamespaceView::new(&transaction, part.namespace.storage_prefix());

    let key = format!("{POLICIES}default");
    // If the source has a policy `default`, ours starts empty. Should `-skip` name the source's
    // policy, our usual text could allow what an operator has removed from it.
    let has_own = part.names(&key).next().is_some() || part.has_damaged(&key);
    let default = if has_own { SKIPPED_DEFAULT } else { policy::DEFAULT };

    for (name, text) in [("default", default), ("response-wrapping", policy::RESPONSE_WRAPPING)] {
        let record = PolicyRecord {
            name: name.to_owned(),
            text: text.to_owned(),
            version: 1,
            modified: Some(part.run.now),
            expiration: None,
            cas_required: false,
            wildcards: false,
            slashes: false,
        };
        Policies::import(&view, &record)?;
    }
    Ok(transaction.commit().await.map_err(translate)?)
}

/// Names a policy in the report, once for each way in which its meaning changes.
fn report_changes(part: &Part<'_>, policy: &Policy, wildcard_values: WildcardValues) {
    let path = format!("{}policies/acl/{}", part.path, policy.name);

    let mut reported = Vec::new();
    for rule in &policy.rules {
        for change in changes::of_rule(rule, wildcard_values) {
            if !reported.contains(&change) {
                reported.push(change);
                part.run.report().add_changed_policy(change, &path, rule.line);
            }
        }
    }
}

fn parse_policy(part: &Part<'_>, name: &str, mut record: Record) -> Result<OldPolicy> {
    // Vault has the version 2 of the record. OpenBao has no such field.
    if !matches!(record.take("Version")?, None | Some(2_u64)) {
        return Err(Error::item("its record has an unknown format version"));
    }

    let is_templated: bool = record.take("Templated")?;
    let slashes: Option<bool> = record.take("AllowSlashesInIdentityTemplates")?;
    // A record without that field comes from a server that inserts any value into a template.
    let wildcard_values = if slashes.is_none() && !OF_EVERY_SERVER.contains(&name) {
        WildcardValues::Inserted
    } else {
        WildcardValues::Unchanged
    };

    let policy = PolicyRecord {
        name: name.to_owned(),
        text: record.take("Raw")?,
        version: record.take::<i64>("DataVersion")?.max(1),
        modified: Some(take_time(&mut record, "Modified")?.unwrap_or(part.run.now)),
        expiration: take_time(&mut record, "Expiration")?,
        cas_required: record.take("CASRequired")?,
        wildcards: record.take("AllowWildcardsInIdentityTemplates")?,
        // Vault inserts values with slashes, such as the names of Kubernetes service accounts.
        slashes: slashes.unwrap_or(is_templated),
    };
    record.finish()?;
    Ok(OldPolicy { record: policy, wildcard_values })
}

/// Takes a time. Go writes the year 1 for none.
fn take_time(record: &mut Record, name: &str) -> Result<Option<Timestamp>> {
    Ok(record.take::<Option<Timestamp>>(name)?.filter(|time| *time > Timestamp::UNIX_EPOCH))
}
