//! Converts the auth method `aws`.

use async_trait::async_trait;
use auth_aws::import;
use logical::Data;

use super::{IDLE_ENTERPRISE_FIELDS, check_name, text, token_params};
use crate::{
    Error, Result,
    converter::{Converter, OldLogin},
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a role that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] = &["max_ttl", "period", "policies", "ttl"];

const CLIENT: &str = "config/client";

/// Version of the stored roles since Vault 1.1, which upgrades all roles when it starts.
const ROLE_VERSION: u32 = 3;

/// The parameters of a role that the source stores with the suffix `_list`.
const LISTS: [&str; 9] = [
    "bound_account_id",
    "bound_ami_id",
    "bound_ec2_instance_id",
    "bound_iam_instance_profile_arn",
    "bound_iam_principal_arn",
    "bound_iam_role_arn",
    "bound_region",
    "bound_subnet_id",
    "bound_vpc_id",
];

/// The folders that only the login type `ec2` uses. A role of this type stops the import.
const EC2_FOLDERS: [&str; 4] =
    ["blacklist/roletag/", "config/certificate/", "config/tidy/", "whitelist/identity/"];

pub(crate) struct Aws;

#[async_trait(?Send)]
impl Converter for Aws {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.covered(&["config/version"]);
        for folder in EC2_FOLDERS {
            part.left_behind(folder, "The settings and lists of the login type ec2 stay behind.")?;
        }

        part.write_each("config/identity", "config/identity", ItemKind::Setting, &identity).await?;
        part.copy_each(
            "config/sts/",
            "config/sts/",
            ItemKind::AwsAccount,
            &["external_id", "sts_role"],
        )
        .await?;
        part.each("role/", "role/", ItemKind::Role, async |entry, target| {
            convert_role(part, entry, target).await
        })
        .await?;
        convert_client(part).await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        let role = caller_fact(login, "role_name");
        let arn = caller_fact(login, "canonical_arn");
        let user_id = caller_fact(login, "client_user_id");
        Ok(import::session(role, arn, user_id, caller_fact(login, "inferred_entity_id"))?)
    }
}

/// Returns a fact about the caller of a login. Before Vault 1.4, only the metadata had these facts.
fn caller_fact<'a>(login: &'a OldLogin, name: &str) -> &'a str {
    match text(&login.internal, name) {
        "" => text(&login.metadata, name),
        value => value,
    }
}

/// Converts `config/client`. The mount cannot move without it if it restricts the logins.
async fn convert_client(part: &Part<'_>) -> Result {
    part.covered(&[CLIENT]);
    let loses_restriction = if part.has(CLIENT)? {
        let convert = async |target: &Target<'_>| write_client(read_client(part)?, target).await;
        let moved = part.item(CLIENT, ItemKind::Setting, convert).await?;
        moved.is_none() && may_restrict_logins(part)
    } else {
        part.has_damaged(CLIENT)
    };

    if loses_restriction {
        return Err(Error::item(
            "config/client does not move, so logins would not need iam_server_id_header_value; \
             change it in the source, or skip the whole mount",
        ));
    }
    Ok(())
}

fn read_client(part: &Part<'_>) -> Result<Record> {
    Record::parse(&part.get(CLIENT)?.unwrap_or_default())
}

/// Reports whether `config/client` requires a header. An entry that is not readable may do so too.
fn may_restrict_logins(part: &Part<'_>) -> bool {
    let Ok(mut client) = read_client(part) else { return true };
    match client.take::<String>("iam_server_id_header_value") {
        Ok(header) => !header.is_empty(),
        Err(_) => true,
    }
}

/// Converts the record of `config/client`.
async fn write_client(mut record: Record, target: &Target<'_>) -> Result {
    record.ignore(IDLE_ENTERPRISE_FIELDS).keep(&[
        "access_key",
        "allowed_sts_header_values",
        "endpoint",
        "iam_endpoint",
        "iam_server_id_header_value",
        "max_retries",
        "secret_key",
        "sts_endpoint",
        "sts_region",
        "use_sts_region_from_client",
    ]);
    target.write(CLIENT, record.finish()?).await.map(drop)
}

/// Makes the parameters of `config/identity`, which selects the alias and the metadata of a login.
fn identity(record: &mut Record) -> Result {
    for kind in ["ec2", "iam"] {
        record.keep_non_empty(&[&format!("{kind}_alias")])?;
        // `null` stands for the default fields, and the empty list for none.
        let mut handler = record.take_record(&format!("{kind}_auth_metadata_handler"))?;
        if let Some(fields) = handler.take::<Option<Vec<String>>>("auth_metadata")? {
            record.set(&format!("{kind}_metadata"), fields);
        }
        handler.finish()?;
    }
    Ok(())
}

async fn convert_role(part: &Part<'_>, entry: Entry, target: &Target<'_>) -> Result {
    check_name(&entry.name)?;
    let mut record = entry.record()?;
    if record.take::<u32>("version")? != ROLE_VERSION {
        return Err(Error::item("its format version is unknown; write it again in the source"));
    }

    token_params::convert(&mut record, DEPRECATED_FIELDS)?;
    for name in LISTS {
        record.rename(&format!("{name}_list"), name);
    }

    let role_id = record.take("role_id")?;
    let principal_ids = record.take("bound_iam_principal_id_list")?;
    let binds_ids: bool = record.take("resolve_aws_unique_ids")?;
    // The role is written with `resolve_aws_unique_ids` off, so that the backend does not call IAM.
    // `import::identify` then adds the stored IDs and turns the setting on.
    let bound_ids = if binds_ids { Some(principal_ids) } else { None };

    // The key signs role tags, which only the login type `ec2` has.
    record.ignore(&["hmac_key"]).set("resolve_aws_unique_ids", false).keep(&[
        "allow_instance_migration",
        "auth_type",
        "disallow_reauthentication",
        "inferred_aws_region",
        "inferred_entity_type",
        "role_tag",
    ]);
    let parameters = record.finish()?;
    if !text(&parameters, "inferred_entity_type").is_empty() {
        part.note("For roles that infer an instance, allow the server iam:GetInstanceProfile.");
    }

    target.write(&format!("role/{}", entry.name), parameters).await?;
    Ok(import::identify(target.view, &entry.name, role_id, bound_ids).await?)
}
