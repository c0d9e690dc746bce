//! Converts the auth method `approle`.

use async_trait::async_trait;
use auth_approle::import;
use logical::Data;
use sdk::{Lockout, Seconds};
use zeroize::Zeroizing;

use super::{check_name, lockouts, text, token_params};
use crate::{
    Error, Result,
    converter::{Converter, OldLogin},
    part::Part,
    record::Record,
    report::ItemKind,
    target::Target,
};

/// The deprecated fields of a role that `token_*` parameters have replaced.
const DEPRECATED_FIELDS: &[&str] = &["period", "policies"];

/// The folders of the secret IDs of a role, and of their accessors, in the source.
struct Folders {
    secret_ids: String,
    accessors: &'static str,
}

/// The folders of the secret IDs and accessors in the source. Roles with `local_secret_ids` use
/// [`LOCAL`], and all others use [`SHARED`].
struct Locality {
    secret_ids: &'static str,
    accessors: &'static str,
    is_local: bool,
}

const SHARED: Locality =
    Locality { secret_ids: "secret_id/", accessors: "accessor/", is_local: false };
const LOCAL: Locality =
    Locality { secret_ids: "secret_id_local/", accessors: "accessor_local/", is_local: true };

pub(crate) struct AppRole;

#[async_trait(?Send)]
impl Converter for AppRole {
    async fn convert(&self, part: &Part<'_>) -> Result {
        // The server builds its own indexes. No login reaches a secret ID without a role.
        part.covered(&["role/", "role_id/", "salt"]);
        part.covered(&[SHARED.secret_ids, SHARED.accessors, LOCAL.secret_ids, LOCAL.accessors]);

        for name in part.names("role/") {
            let name = name?;
            let converted = async |target: &Target<'_>| convert_role(part, target, &name).await;
            if let Some(folders) =
                part.item(&format!("role/{name}"), ItemKind::Role, converted).await?
            {
                convert_secret_ids(part, &name, &folders).await?;
            }
        }

        // `true` marks the name as a secret, because it is a role ID.
        lockouts::convert(part, |view, role_id, last| Lockout::lock(view, role_id, true, last))
            .await
    }

    fn login(&self, _: &Part<'_>, login: &OldLogin) -> Result<Data> {
        Ok(import::session(text(&login.internal, "role_name"))?)
    }
}

/// Returns the storage key under which the source has the index entry of a role ID or an accessor.
fn index_key(part: &Part<'_>, folder: &str, id: &str) -> Result<String> {
    let salt = part.get("salt")?.ok_or_else(|| Error::item("the salt of its mount is missing"))?;
    let salted = Zeroizing::new([&*salt, id.as_bytes()].concat());
    Ok(format!("{folder}{}", hex::encode(crypto::sha256(&salted))))
}

/// Converts a role, and returns where the source has its secret IDs.
async fn convert_role(part: &Part<'_>, target: &Target<'_>, name: &str) -> Result<Folders> {
    check_name(name)?;
    let path = format!("role/{name}");
    let mut record = Record::parse(&part.get(&path)?.unwrap_or_default())?;
    token_params::convert(&mut record, DEPRECATED_FIELDS)?;
    take_networks(&mut record)?;

    let locality = match record.take::<String>("secret_id_prefix")?.as_str() {
        "" | "secret_id/" => SHARED,
        "secret_id_local/" => LOCAL,
        _ => return Err(Error::item("its secret IDs are in an unknown folder")),
    };
    let key = Zeroizing::new(record.take::<String>("hmac_key")?);
    let role_id: String = record.take("role_id")?;

    // Before Vault 0.9.1, the folder was named after the spelling with which the role was created.
    let mut spelling = name.to_owned();
    if !record.take::<bool>("lower_case_role_name")?
        && let Some(mut index) = part.record(&index_key(part, "role_id/", &role_id)?)?
    {
        spelling = index.take("name")?;
    }

    let needs_secret_id: bool = record.take("bind_secret_id")?;
    record
        .set("role_id", role_id)
        .set("bind_secret_id", needs_secret_id)
        .keep(&["secret_id_num_uses"])
        .duration("secret_id_ttl", "secret_id_ttl")?;
    import::role(target.view, name, &key, locality.is_local)?;
    target.write(&path, record.finish()?).await?;

    // The source keeps the secret IDs in a folder whose name is the HMAC of the role's name.
    let folder = crypto::Hmac::new(key.as_bytes()).sign_hex(spelling.as_bytes());
    let secret_ids = format!("{}{folder}/", locality.secret_ids);
    Ok(Folders { secret_ids, accessors: locality.accessors })
}

/// Makes the parameter `secret_id_bound_cidrs`. Its two older fields take precedence in the source.
fn take_networks(record: &mut Record) -> Result {
    record.keep(&["secret_id_bound_cidrs"]);

    let oldest: String = record.take("bound_cidr_list")?;
    let mut networks: Vec<String> = record.take("bound_cidr_list_list")?;
    if networks.is_empty() {
        let items = oldest.split(',').map(str::trim).filter(|it| !it.is_empty());
        networks = items.map(str::to_owned).collect();
    }
    if !networks.is_empty() {
        record.set("secret_id_bound_cidrs", networks);
    }
    Ok(())
}

/// Converts the secret IDs of a role that the source still accepts.
async fn convert_secret_ids(part: &Part<'_>, role: &str, folders: &Folders) -> Result {
    for hash in part.names(&folders.secret_ids) {
        match valid_secret_id(part, folders, hash?) {
            Ok(None) => {}
            Ok(Some(secret_id)) => {
                let at = format!("role/{role}/secret-id/{}", secret_id.accessor);
                part.item(&at, ItemKind::SecretId, async |target| {
                    Ok(import::secret_id(target.view, role, secret_id).await?)
                })
                .await?;
            }
            // An entry that is not readable has no accessor for its path.
            Err(error) => {
                let at = format!("role/{role}/secret-id/unreadable");
                part.refuse_item(&at, ItemKind::SecretId, error).await?;
            }
        }
    }
    Ok(())
}

/// Reads a secret ID. Returns `None` if the source no longer accepts it.
fn valid_secret_id(
    part: &Part<'_>,
    folders: &Folders,
    hash: String,
) -> Result<Option<import::SecretId>> {
    let value = part.get(&format!("{}{hash}", folders.secret_ids))?.unwrap_or_default();
    let mut record = Record::parse(&value)?;
    let now = part.run.now;

    let accessor: String = record.take("secret_id_accessor")?;
    let expires = record.take_time("expiration_time")?;
    // A deletion removes the accessor first, so an interrupted one leaves a secret ID without it.
    if expires.is_some_and(|end| end <= now)
        || part.get(&index_key(part, folders.accessors, &accessor)?)?.is_none()
    {
        return Ok(None);
    }

    // Old releases have stored the count under another name. Zero means no limit.
    let counts: [u32; 2] = [record.take("secret_id_num_uses")?, record.take("SecretIDNumUses")?];
    let created = record.take_time("creation_time")?.unwrap_or(now);
    let secret_id = import::SecretId {
        hash,
        accessor,
        num_uses: counts.into_iter().filter(|count| *count > 0).min().unwrap_or(0),
        ttl: Seconds(record.take_unsigned_seconds("secret_id_ttl")?),
        created,
        updated: record.take_time("last_updated_time")?.unwrap_or(created),
        expires,
        metadata: record.take("metadata")?,
        cidr_list: record.take("cidr_list")?,
        token_bound_cidrs: record.take("token_cidr_list")?,
    };
    record.finish()?;
    Ok(Some(secret_id))
}
