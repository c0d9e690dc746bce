//! The keys of issuers: `keys` and `key/:key_ref`.

use std::sync::Arc;

use sdk::{Context, Error, JsonSchema, Paging, Reply, Result, Sensitive, View};
use serde::{Deserialize, Serialize};

use super::{
    Records,
    fetch::{Listing, not_found},
    records::{AddedKey, KeyRecord, PRIVATE_KEYS},
};
use crate::{
    Pki, Task,
    x509::{Key, KeySpec, KeyStructure, hex_colons, key_id, pem_blocks},
};

/// A private key of the mount, with its record.
pub(super) struct CaKey {
    pub(super) record: KeyRecord,
    pub(super) key: Key,
}

/// The parameters for a new key.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct NewKey {
    /// Name of the new key.
    pub(super) key_name: String,
    /// Type of the new key: `rsa` (the default), `ec` or `ed25519`.
    #[schemars(extend("x-ignores-null" = true))]
    pub(super) key_type: Option<String>,
    /// Size of the new key: 2048 (the default), 3072, 4096 or 8192 for `rsa`, and 256 (the default),
    /// 384 or 521 for `ec`.
    #[schemars(extend("x-ignores-null" = true))]
    pub(super) key_bits: Option<i64>,
    /// Not supported.
    managed_key_name: String,
    /// Not supported.
    managed_key_id: String,
}

impl NewKey {
    /// Refuses the keys in a KMS, which Vault Enterprise has.
    pub(super) fn refuse_managed(&self, kind: &str) -> Result<()> {
        if kind == "kms" || !self.managed_key_name.is_empty() || !self.managed_key_id.is_empty() {
            return Err(Error::invalid(
                "managed keys are not supported; use the type internal, without managed_key_name \
                 and managed_key_id",
            ));
        }
        Ok(())
    }

    /// Generates the key, and adds it to the records.
    pub(super) async fn generate(&self, cx: &Context<'_>, records: &mut Records) -> Result<CaKey> {
        let name = self.key_name.trim();
        // The key has no ID yet, so no existing key may have this name.
        records.check_key_name("", name)?;

        let kind = self.key_type.as_deref().unwrap_or("rsa");
        let key = Key::generate(cx, KeySpec::new(kind, self.key_bits.unwrap_or(0))?).await?;

        let record = records.add_key(cx.view, &key, name)?.record;
        Ok(CaKey { record, key: Arc::unwrap_or_clone(key) })
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Import {
    /// One private key in PEM format, without a passphrase.
    pem_bundle: Sensitive,
    /// Name of the key.
    #[serde(default)]
    key_name: String,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct KeyRef {
    /// ID or name of the key, or `default`.
    key_ref: String,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Rename {
    #[serde(flatten)]
    target: KeyRef,
    /// New name of the key. If omitted, the name is cleared.
    #[serde(default)]
    key_name: String,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Summary {
    key_name: String,
    is_default: bool,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Details {
    key_id: String,
    key_name: String,
    key_type: &'static str,
    /// Default subject key identifier of certificates for this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    subject_key_id: Option<String>,
    /// The key in PEM format, if it is exported.
    #[serde(skip_serializing_if = "Option::is_none")]
    private_key: Option<String>,
}

impl Details {
    fn of(record: &KeyRecord) -> Result<Self> {
        Ok(Self {
            key_id: record.id.clone(),
            key_name: record.name.clone(),
            key_type: KeySpec::of_public(&record.public_key.0)?.kind.as_str(),
            subject_key_id: None,
            private_key: None,
        })
    }
}

pub(super) async fn list(
    _: &Pki,
    cx: Context<'_>,
    paging: Paging,
) -> Result<Reply<Listing<Summary>>> {
    let records = Records::load(cx.view).await?;
    let summaries = records.keys.into_iter().map(|it| {
        let is_default = it.id == records.default_key;
        (it.id, Summary { key_name: it.name, is_default })
    });
    Listing::reply(summaries.collect(), &paging)
}

pub(super) async fn generate(
    engine: &Pki,
    cx: Context<'_>,
    input: NewKey,
) -> Result<Reply<Details>> {
    let kind = cx.path.trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    input.refuse_managed(kind)?;

    let mut records = Records::load(cx.view).await?;
    let CaKey { record, key } = input.generate(&cx, &mut records).await?;
    records.save_with_metrics(engine, &cx)?;

    let pem = if kind == "exported" { Some(key.to_pem(KeyStructure::Traditional)?) } else { None };
    Reply::new(&Details { private_key: pem.as_deref().cloned(), ..Details::of(&record)? })
}

pub(super) async fn import(engine: &Pki, cx: Context<'_>, input: Import) -> Result<Reply<Details>> {
    let key = cx.compute(input.pem_bundle, parse_single_key).await?;

    let mut records = Records::load(cx.view).await?;
    let AddedKey { record, is_new } = records.add_key(cx.view, &key, input.key_name.trim())?;
    let reply = Reply::new(&Details::of(&record)?)?;
    if !is_new {
        return Ok(reply.with_warning("the mount has this key already; rename it under key/"));
    }

    records.save_with_metrics(engine, &cx)?;
    Ok(reply)
}

fn parse_single_key(bundle: &Sensitive) -> Result<Key> {
    let blocks = pem_blocks("pem_bundle", bundle.expose())?;
    if blocks.iter().filter(|it| it.label.ends_with("PRIVATE KEY")).count() > 1 {
        return Err(Error::invalid(
            "pem_bundle contains several keys; import them with issuers/import/bundle",
        ));
    }
    Key::from_pem("pem_bundle", bundle.expose())
}

pub(super) async fn read(_: &Pki, cx: Context<'_>, input: KeyRef) -> Result<Reply<Details>> {
    let records = Records::load(cx.view).await?;
    let record = records.key(&input.key_ref).map_err(not_found)?;
    let subject_key_id = Some(hex_colons(&key_id(&record.public_key.0)?));
    Reply::new(&Details { subject_key_id, ..Details::of(record)? })
}

pub(super) async fn rename(engine: &Pki, cx: Context<'_>, input: Rename) -> Result<Reply<Details>> {
    let mut records = Records::load(cx.view).await?;
    let name = input.key_name.trim().to_owned();
    let record = KeyRecord { name, ..records.key(&input.target.key_ref)?.clone() };
    records.check_key_name(&record.id, &record.name)?;

    for key in records.keys.iter_mut().filter(|it| it.id == record.id) {
        key.clone_from(&record);
    }
    records.save_with_metrics(engine, &cx)?;

    let reply = Reply::new(&Details::of(&record)?)?;
    Ok(match record.name.is_empty() {
        true => reply.with_warning(format!("the key has no name now; use its ID {}", record.id)),
        false => reply,
    })
}

pub(super) async fn delete(engine: &Pki, cx: Context<'_>, input: KeyRef) -> Result<Reply> {
    let mut records = Records::load(cx.view).await?;
    let Ok(id) = records.key(&input.key_ref).map(|it| it.id.clone()) else {
        return Ok(Reply::unmatched("key"));
    };
    if let Some(issuer) = records.issuers.iter().find(|it| it.key_id == id) {
        return Err(Error::invalid(format!(
            "the key is in use by the issuer {}; delete that issuer first",
            issuer.id
        )));
    }

    records.keys.retain(|it| it.id != id);
    PRIVATE_KEYS.delete(cx.view, &id)?;

    let mut reply = Reply::none();
    if records.default_key == id {
        records.default_key.clear();
        let text = format!("the deleted key {id} was the default; select another in config/keys");
        reply = Reply::warning(text);
    }
    records.save_with_metrics(engine, &cx)?;
    Ok(reply)
}

/// Deletes private keys that the records no longer name. A task continues if one commit is too small.
pub(crate) fn delete_keys(view: &dyn View, mut ids: Vec<String>) -> Result<()> {
    // Four writes stay free, because the commit also changes the records and the tasks.
    let rest = ids.split_off(ids.len().min(view.writes_max().saturating_sub(4)));
    ids.iter().try_for_each(|id| PRIVATE_KEYS.delete(view, id))?;

    match rest.first() {
        Some(id) => sdk::add_task(view, &format!("keys-{id}"), &Task::DeleteKeys(rest.clone())),
        None => Ok(()),
    }
}
