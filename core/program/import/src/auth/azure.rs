//! Converts the auth method `azure`.

use async_trait::async_trait;
use auth_azure::import;
use logical::Data;

use super::{IDLE_ENTERPRISE_FIELDS, check_name, text, token_params};
use crate::{
    Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a role that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] = &["max_ttl", "num_uses", "period", "policies", "ttl"];

/// The fields of the configuration that only `rotate-root` uses.
const ROTATION_FIELDS: &[&str] = &[
    "client_secret_key_id",
    "new_client_secret_created",
    "new_client_secret_expiration_date",
    "new_client_secret_key_id",
    "root_password_ttl",
];

pub(crate) struct Azure;

#[async_trait(?Send)]
impl Converter for Azure {
    async fn convert(&self, part: &Part<'_>) -> Result {
        let note = "An interrupted rotate-root may have left an unused secret in the application.";
        part.left_behind("wal/", note)?;

        part.each("config", "config", ItemKind::Setting, async |entry, target| {
            convert_config(part, &entry, target)
        })
        .await?;
        part.each("role/", "role/", ItemKind::Role, role).await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        let role = text(&login.internal, "role");
        let object_id = text(&login.alias, "name");
        Ok(import::session(role, object_id, &login.metadata)?)
    }
}

fn convert_config(part: &Part<'_>, entry: &Entry, target: &Target<'_>) -> Result {
    let mut record = entry.record()?;
    record.keep(&[
        "client_id",
        "client_secret",
        "environment",
        "max_retries",
        "resource",
        "tenant_id",
    ]);

    // The source switches to the result of a rotation a minute later.
    let rotated: String = record.take("new_client_secret")?;
    if !rotated.is_empty() {
        record.set("client_secret", rotated);
    }
    if record.take_time("root_password_expiration_date")?.is_some() {
        part.note("The secret from rotate-root expires; write a new client_secret in time.");
    }

    record.ignore(ROTATION_FIELDS).ignore(IDLE_ENTERPRISE_FIELDS);
    record
        .duration("retry_delay", "retry_delay")?
        .duration("max_retry_delay", "max_retry_delay")?;
    Ok(import::configure(target.view, record.finish()?)?)
}

async fn role(entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    token_params::convert(&mut record, DEPRECATED_FIELDS)?;
    record.keep(&[
        "bound_group_ids",
        "bound_locations",
        "bound_resource_groups",
        "bound_scale_sets",
        "bound_service_principal_ids",
        "bound_subscription_ids",
    ]);
    target.write(&format!("role/{}", entry.name), record.finish()?).await.map(drop)
}
