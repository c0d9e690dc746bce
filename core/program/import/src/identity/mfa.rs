//! Converts login MFA: TOTP methods, enforcements, and the keys of entities.

use std::iter;

use bytes::Bytes;
use identity::mfa::import::{self, Key, KeySettings};
use prost::Message;
use sdk::Seconds;
use serde_json::json;

use crate::{
    Error, Result,
    part::Part,
    protobuf::{check_fields, decode},
    record::Record,
    report::ItemKind,
    shown,
    tables::Tenant,
    target::Target,
};

const METHODS: &str = "sys/login-mfa/method/";
const ENFORCEMENTS: &str = "sys/login-mfa/enforcement/";
/// Folder with the secret of each method and entity. Vault keeps it when a key is destroyed.
const SECRETS: &str = "sys/mfa/totpkeys/";

/// An MFA method of any type. `totp` encodes both [`Totp`] and [`Enrolment`].
#[derive(Message)]
struct Method {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(bytes = "bytes", tag = "6")]
    totp: Bytes,
    #[prost(string, tag = "10")]
    namespace: String,
}

/// The settings that a method and the key of an entity have in common.
#[derive(Message)]
struct Totp {
    #[prost(string, tag = "1")]
    issuer: String,
    #[prost(uint64, tag = "2")]
    period: u64,
    #[prost(uint32, tag = "3")]
    algorithm: u32,
    #[prost(uint32, tag = "4")]
    digits: u32,
    #[prost(uint64, tag = "5")]
    skew: u64,
}

/// The settings that only a method has. They are further fields of the same message as [`Totp`].
#[derive(Message)]
struct Enrolment {
    #[prost(uint64, tag = "6")]
    key_size: u64,
    #[prost(int32, tag = "7")]
    qr_size: i32,
    #[prost(uint32, tag = "8")]
    attempts: u32,
    #[prost(bool, tag = "9")]
    by_user: bool,
}

/// The logins that must pass one of the listed MFA methods.
#[derive(Message)]
struct Enforcement {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    namespace: String,
    #[prost(string, repeated, tag = "3")]
    methods: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    accessors: Vec<String>,
    #[prost(string, repeated, tag = "5")]
    types: Vec<String>,
    #[prost(string, repeated, tag = "6")]
    groups: Vec<String>,
    #[prost(string, repeated, tag = "7")]
    entities: Vec<String>,
    #[prost(string, tag = "8")]
    id: String,
}

/// An item of an entity's map of MFA secrets.
#[derive(Message)]
struct OfEntity {
    #[prost(string, tag = "1")]
    method: String,
    #[prost(message, optional, tag = "2")]
    secret: Option<Secret>,
}

/// The settings of an entity's key. The secret itself is in [`SECRETS`].
#[derive(Message)]
struct Secret {
    #[prost(message, optional, tag = "2")]
    totp: Option<Totp>,
}

impl Totp {
    fn algorithm(&self) -> Result<&'static str> {
        let name = ["SHA1", "SHA256", "SHA512"].get(self.algorithm as usize).copied();
        name.ok_or_else(|| Error::item("its hash algorithm is unknown"))
    }
}

/// Converts the methods and enforcements of a namespace.
pub(crate) async fn convert(tenant: &Tenant<'_>) -> Result {
    // The records are in the namespace's folder `sys/`, but they move into the identity mount.
    let part =
        &Part { from: tenant.system.from.clone(), ..tenant.builtin("identity")?.part.clone() };
    part.covered(&[ENFORCEMENTS, "sys/mfa/"]);

    part.each(METHODS, "mfa/method/", ItemKind::MfaMethod, async |entry, target| {
        convert_method(part, entry.name, entry.value, target).await
    })
    .await?;

    for id in part.names(ENFORCEMENTS) {
        let id = id?;
        let value = part.get(&format!("{ENFORCEMENTS}{id}"))?.unwrap_or_default();
        // The report names an enforcement by its ID if its record is unreadable.
        let name = Enforcement::decode(value.clone()).map_or(id, |it| it.name);
        let convert =
            async |target: &Target<'_>| convert_enforcement(tenant, part, value, target).await;
        part.item(&format!("mfa/login-enforcement/{name}"), ItemKind::MfaEnforcement, convert)
            .await?;
    }
    Ok(())
}

async fn convert_method(part: &Part<'_>, id: String, record: Bytes, target: &Target<'_>) -> Result {
    let Method { kind, name, totp, namespace } = decode(record)?;
    if kind != "totp" {
        return Err(Error::item(format!(
            "Strongroom has no MFA with {}; give its users TOTP",
            shown(&kind)
        )));
    }
    super::messages::check_namespace(part, &namespace)?;
    check_fields(&totp, |number| number <= 9)?;

    let codes: Totp = decode(totp.clone())?;
    let enrolment: Enrolment = decode(totp)?;
    let settings = json!({
        "algorithm": codes.algorithm()?, "issuer": codes.issuer, "period": codes.period,
        "digits": codes.digits, "skew": codes.skew, "key_size": enrolment.key_size,
        "qr_size": enrolment.qr_size.max(0), "max_validation_attempts": enrolment.attempts,
        "enable_self_enrollment": enrolment.by_user,
    });
    Ok(import::add_method(target.view, id, name, settings).await?)
}

/// Converts an enforcement with those of its methods that move. Fails if none moves.
async fn convert_enforcement(
    tenant: &Tenant<'_>,
    part: &Part<'_>,
    record: Bytes,
    target: &Target<'_>,
) -> Result {
    check_fields(&record, |number| number <= 8)?;
    let found: Enforcement = decode(record)?;
    super::messages::check_namespace(part, &found.namespace)?;

    let mut methods = Vec::new();
    for id in found.methods {
        if method_moves(tenant, &id)? {
            methods.push(id);
        }
    }
    if methods.is_empty() {
        return Err(Error::item(
            "none of its methods moves; without it, these logins do not require MFA",
        ));
    }

    if found.types.iter().any(|kind| kind == "plugin") {
        return Err(Error::item(
            "it names the type \"plugin\"; name accessors in the source instead",
        ));
    }

    let targets = json!({
        "mfa_method_ids": methods, "auth_method_accessors": found.accessors,
        "auth_method_types": found.types, "identity_group_ids": found.groups,
        "identity_entity_ids": found.entities,
    });
    Ok(import::add_enforcement(target.view, found.id, found.name, targets).await?)
}

/// Reports whether the namespace or one above it has a TOTP method with this ID that is not skipped.
fn method_moves(tenant: &Tenant<'_>, id: &str) -> Result<bool> {
    for owner in iter::successors(Some(tenant), |it| it.parent.as_deref()) {
        if let Some(record) = owner.system.get(&format!("{METHODS}{id}"))? {
            let is_skipped =
                owner.builtin("identity")?.part.is_skipped(&format!("mfa/method/{id}"));
            return Ok(!is_skipped && Method::decode(record).is_ok_and(|it| it.kind == "totp"));
        }
    }
    Ok(false)
}

/// Converts the keys of an entity. `ids` has its ID, and then those of the entities merged into it.
pub(super) async fn keys(
    part: &Part<'_>,
    ids: &[String],
    items: Vec<Bytes>,
    target: &Target<'_>,
) -> Result {
    let Some(entity) = ids.first() else { return Ok(()) };
    for item in items {
        let OfEntity { method, secret } = decode(item)?;
        let Some(totp) = secret.and_then(|it| it.totp) else { continue };

        let secret = find_secret(part, &method, ids)?;
        let settings = KeySettings {
            algorithm: totp.algorithm()?.to_owned(),
            issuer: totp.issuer,
            account_name: entity.clone(),
            period: Seconds(totp.period),
            digits: totp.digits,
        };
        let key = Key { key: secret.into(), skew: totp.skew, settings };
        import::add_key(target.view, entity, &method, key).await?;
    }
    Ok(())
}

/// Reads the secret of an entity's key from its namespace, or else from the root namespace. After a
/// merge, the secret is still below a former ID.
fn find_secret(part: &Part<'_>, method: &str, ids: &[String]) -> Result<String> {
    let (own_namespace, _) = part.from.rsplit_once("logical/").unwrap_or_default();
    for namespace in [own_namespace, ""] {
        for id in ids {
            if let Some(json) = part.run.old.get(&format!("{namespace}{SECRETS}{method}/{id}"))? {
                return Record::parse(&json)?.take("key");
            }
        }
    }
    Err(Error::item("the source lacks its secret; destroy and generate the key there"))
}
