//! Converts the issuer, keys and roles of identity tokens, and the objects of the OIDC provider.

use std::sync::Arc;

use identity::{
    AuthMount, Identities, IdentityBackend, Mounts,
    import::{self, NewKey},
};
use jiff::{SignedDuration, Timestamp};

use super::signing_key;
use crate::{
    Error, Result,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    target::Target,
};

const PUBLIC_KEYS: &str = "oidc_tokens/public_keys/";

/// The mount table for the endpoints of identity tokens, which do not use it.
struct NoMounts;

impl Mounts for NoMounts {
    fn identity_prefix(&self) -> Option<String> {
        None
    }

    fn auth_method(&self, _: &str) -> Option<AuthMount> {
        None
    }
}

/// A type of object of the OIDC provider.
#[derive(Clone, Copy)]
enum ProviderObject {
    Assignment,
    Scope,
    Client,
    Provider,
}

impl ProviderObject {
    /// Returns the name of the type in storage keys and API paths.
    const fn name(self) -> &'static str {
        match self {
            Self::Assignment => "assignment",
            Self::Scope => "scope",
            Self::Client => "client",
            Self::Provider => "provider",
        }
    }

    /// Returns the fields that have the names of their parameters.
    const fn fields(self) -> &'static [&'static str] {
        match self {
            Self::Assignment => &["entity_ids", "group_ids"],
            Self::Scope => &["template", "description"],
            Self::Client => &["redirect_uris", "assignments", "key"],
            Self::Provider => &["issuer", "allowed_client_ids", "scopes_supported"],
        }
    }
}

pub(super) async fn convert(part: &Part<'_>) -> Result {
    // The identity mount has no backend so far, but these items move through its endpoints.
    let engine = IdentityBackend::new(Arc::new(Identities::new(Arc::new(NoMounts))), "");
    let part = &Part { backend: Some(sdk::backend(engine)), ..part.clone() };

    // The key of the issuer ends with a slash, which some storages remove.
    for key in ["oidc_tokens/config", "oidc_tokens/config/"] {
        part.each(key, "oidc/config", ItemKind::IdentityTokenIssuer, convert_issuer).await?;
    }

    // Only the public keys that a named key lists are published.
    part.covered(&[PUBLIC_KEYS]);
    let kind = ItemKind::IdentityTokenKey;
    part.each("oidc_tokens/named_keys/", "oidc/key/", kind, async |entry, target| {
        let key = convert_named_key(part, entry.record()?)?;
        Ok(import::add_key(target.view, &entry.name, key).await?)
    })
    .await?;

    part.each("oidc_tokens/roles/", "oidc/role/", ItemKind::IdentityTokenRole, convert_role)
        .await?;

    // An object moves after those that it can name.
    for object in [
        ProviderObject::Assignment,
        ProviderObject::Scope,
        ProviderObject::Client,
        ProviderObject::Provider,
    ] {
        convert_objects(part, object).await?;
    }
    Ok(())
}

async fn convert_issuer(entry: Entry, target: &Target<'_>) -> Result {
    let mut config = entry.record()?;
    config.keep(&["issuer"]);
    target.write("oidc/config", config.finish()?).await.map(drop)
}

/// Converts a named key: its settings, its current and next key pair, and the retired public keys
/// that are still valid.
fn convert_named_key(part: &Part<'_>, mut record: Record) -> Result<NewKey> {
    let now = part.run.now;
    let verification_ttl = record.take_seconds("verification_ttl")?;
    let mut key = NewKey {
        algorithm: record.take("signing_algorithm")?,
        allowed_client_ids: record.take("allowed_client_ids")?,
        rotation_period: record.take_unsigned_seconds("rotation_period")?,
        verification_ttl: verification_ttl.max(0).unsigned_abs(),
        next_rotation: record.take("next_rotation")?,
        current: signing_key::take(&mut record, "signing_key")?,
        next: signing_key::take(&mut record, "next_signing_key")?,
        retired: Vec::new(),
    };

    for fields in record.take::<Vec<_>>("key_ring")? {
        let mut listed = Record::new(fields);
        let id: String = listed.take("key_id")?;
        let mut end: Timestamp = listed.take("expire_at")?;
        listed.finish()?;

        // After a change of the algorithm, the replaced keys have no end.
        if end <= Timestamp::UNIX_EPOCH {
            let ttl = SignedDuration::from_secs(verification_ttl);
            end = now.checked_add(ttl).unwrap_or(Timestamp::MAX);
        }

        let is_retired = !key.current.iter().chain(&key.next).any(|pair| pair.id == id);
        if is_retired
            && end > now
            && let Some(jwk) = part.get(&format!("{PUBLIC_KEYS}{id}"))?
        {
            key.retired.push((jwk.to_vec(), end));
        }
    }
    record.finish()?;
    Ok(key)
}

async fn convert_role(entry: Entry, target: &Target<'_>) -> Result {
    let mut role = entry.record()?;
    role.keep(&["key", "template", "client_id"]).duration("token_ttl", "ttl")?;
    target.write(&format!("oidc/role/{}", entry.name), role.finish()?).await.map(drop)
}

async fn convert_objects(part: &Part<'_>, object: ProviderObject) -> Result {
    let folder = format!("oidc_provider/{}/", object.name());
    let at = format!("oidc/{}/", object.name());
    part.each(&folder, &at, ItemKind::OidcProviderObject, async |entry, target| {
        let mut record = entry.record()?;
        record.keep(object.fields());

        let name = entry.name.as_str();
        match object {
            // Each server has this one.
            ProviderObject::Assignment if name == "allow_all" => Ok(()),
            ProviderObject::Client => convert_client(part, name, record, target).await,
            _ => target.write(&format!("{at}{name}"), record.finish()?).await.map(drop),
        }
    })
    .await
}

/// Converts a client of the OIDC provider, which keeps its ID and its secret.
async fn convert_client(
    part: &Part<'_>,
    name: &str,
    mut record: Record,
    target: &Target<'_>,
) -> Result {
    let id: String = record.take("client_id")?;
    let secret: String = record.take("client_secret")?;
    let kind = match record.take("type")? {
        0 => "confidential",
        1 => "public",
        _ => return Err(Error::item("its client_type is unknown")),
    };

    // OpenBao stores that a client may use the only flow that Strongroom has.
    if record.take::<Option<bool>>("authorization_code")? == Some(false) {
        return Err(Error::item(
            "it must not use authorization codes, and Strongroom has no other flow",
        ));
    }

    record
        .duration("id_token_ttl", "id_token_ttl")?
        .duration("access_token_ttl", "access_token_ttl")?;
    record.set("client_type", kind).ignore(&["name", "namespace_id"]);

    part.note(
        "Access tokens of the OIDC provider do not move. A provider without `issuer` names the new \
         api_addr in its tokens.",
    );
    Ok(import::add_client(target.view, name, record.finish()?, id, secret.into()).await?)
}
