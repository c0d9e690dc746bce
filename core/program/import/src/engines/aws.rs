//! Converts the engine `aws`: settings, roles, static roles, leases, and unfinished IAM users.
//!
//! Nothing here calls AWS.

use std::time::Duration;

use async_trait::async_trait;
use engine_aws::import::{self, StaticAccount};
use jiff::Timestamp;
use logical::Data;
use sdk::Seconds;

use crate::{
    Error, Result,
    auth::IDLE_ENTERPRISE_FIELDS,
    converter::Converter,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The fields of `config/root` that have the names of their parameters.
const CONFIG_FIELDS: &[&str] = &[
    "access_key",
    "iam_endpoint",
    "max_retries",
    "region",
    "secret_key",
    "sts_endpoint",
    "sts_fallback_endpoints",
    "sts_fallback_regions",
    "sts_region",
    "username_template",
];

/// The fields of a role that have the names of their parameters.
const ROLE_FIELDS: &[&str] = &[
    "external_id",
    "iam_groups",
    "iam_tags",
    "mfa_serial_number",
    "permissions_boundary_arn",
    "policy_arns",
    "policy_document",
    "role_arns",
    "session_tags",
    "user_path",
];

pub(crate) struct Aws;

#[async_trait(?Send)]
impl Converter for Aws {
    async fn convert(&self, part: &Part<'_>) -> Result {
        check_config(part)?;
        part.write_each("config/root", "config/root", ItemKind::Setting, &config).await?;
        part.write_each("config/lease", "config/lease", ItemKind::Setting, &lifetimes).await?;

        // A role of before Vault 0.11 is one text. A role in the present format replaces it.
        part.each("policy/", "roles/", ItemKind::Role, legacy_role).await?;
        part.each("role/", "roles/", ItemKind::Role, role).await?;

        part.covered(&["static-creds/"]);
        part.each("static-roles/", "static-roles/", ItemKind::StaticRole, async |entry, target| {
            static_role(part, entry, target).await
        })
        .await?;

        part.each("wal/", "wal/", ItemKind::UnfinishedIamUser, async |entry, target| {
            part.note("After its start, the server deletes the IAM users that are unfinished.");
            unfinished_user(entry.record()?, target)
        })
        .await
    }

    fn lease(&self, _: &Part<'_>, mut internal: Record, _: &Data) -> Result<Data> {
        if internal.take::<String>("secret_type")? != "access_keys" {
            return Err(Error::item("it is a lease of an unknown kind; revoke it in the source"));
        }

        let is_sts: bool = internal.take("is_sts")?;
        let username: String = internal.take("username")?;
        // `policy` is a copy of the role, which no renewal or revocation reads.
        internal.ignore(&["policy"]);
        internal.finish()?;

        if is_sts {
            return Ok(import::session_lease()?);
        }
        Ok(import::user_lease(username)?)
    }
}

/// Fails if `config/root` stays behind. The server would change IAM with its own identity instead,
/// perhaps in another account.
fn check_config(part: &Part<'_>) -> Result {
    let is_skipped = part.is_skipped("config/root");
    if part.has_damaged("config/root") || (is_skipped && part.get("config/root")?.is_some()) {
        return Err(Error::item(
            "without config/root, it would use the identity of the server; correct config/root in \
             the source, or skip the whole mount",
        ));
    }
    Ok(())
}

fn config(record: &mut Record) -> Result {
    record.keep(CONFIG_FIELDS).ignore(IDLE_ENTERPRISE_FIELDS);
    Ok(())
}

/// Makes the parameters of `config/lease`.
fn lifetimes(record: &mut Record) -> Result {
    for (field, parameter) in [("Lease", "lease"), ("LeaseMax", "lease_max")] {
        let seconds = record.take_seconds(field)?.max(0);
        record.set(parameter, format!("{seconds}s"));
    }
    Ok(())
}

/// Converts a role from before Vault 0.11, whose whole entry is an ARN or a policy document.
async fn legacy_role(entry: Entry, target: &Target<'_>) -> Result {
    let text = str::from_utf8(&entry.value).map_err(|_| Error::item("it is no text"))?;
    let name = if text.starts_with("arn:") { "arn" } else { "policy" };
    let parameters = Data::from_iter([(name.to_owned(), text.into())]);
    target.write(&format!("roles/{}", entry.name), parameters).await.map(drop)
}

async fn role(entry: Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    let types: Vec<String> = record.take("credential_types")?;
    let is_legacy = record.take("prohibit_flexible_cred_path")?;
    record
        .duration("default_sts_ttl", "default_sts_ttl")?
        .duration("max_sts_ttl", "max_sts_ttl")?
        .set("credential_type", types.join(","))
        .keep(ROLE_FIELDS)
        .ignore(&["version"]);
    Ok(import::store_role(target.view, &entry.name, record.finish()?, is_legacy)?)
}

/// Converts a static role with its current access key, which the source stores in another entry.
async fn static_role(part: &Part<'_>, entry: Entry, target: &Target<'_>) -> Result {
    let mut role = entry.record()?;
    let key = part.record(&format!("static-creds/{}", entry.name))?;
    let mut key = key.ok_or_else(|| Error::item("it has no key; write it again in the source"))?;

    let period = role.take_unsigned_seconds("rotation_period")?;
    // Early versions store no time, and begin a whole period at each start.
    let next = part.run.now.checked_add(Duration::from_secs(period)).unwrap_or(Timestamp::MAX);
    let account = StaticAccount {
        username: role.take("username")?,
        user_id: role.take("id")?,
        rotation_period: Seconds(period),
        key: (key.take("access_key")?, key.take("secret_key")?),
        // The next rotation is at most one period away.
        due: key.take::<Option<Timestamp>>("expiration")?.map_or(next, |due| due.min(next)),
    };

    role.ignore(&["name"]);
    role.finish()?;
    key.finish()?;
    Ok(import::store_static_role(target.view, &entry.name, account).await?)
}

/// Converts an entry of the write-ahead log. The source removes it before it stores the user's lease.
fn unfinished_user(mut entry: Record, target: &Target<'_>) -> Result {
    if entry.take::<String>("type")? != "user" {
        return Err(Error::item("it is an unfinished change of an unknown kind"));
    }
    let mut data = entry.take_record("data")?;
    let username = data.take("UserName")?;
    data.finish()?;
    Ok(import::delete_user(target.view, username)?)
}
