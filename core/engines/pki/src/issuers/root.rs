//! Self-signed issuers.

use sdk::{Context, JsonSchema, Nothing, Reply, Result};
use serde::{Deserialize, Serialize};

use super::{
    Records, delete_keys,
    keys::CaKey,
    request::{CaFields, ExportedKey, KeySource, NO_URLS},
    settings::algorithm_name,
};
use crate::{
    Pki,
    x509::{Certificate, Key, Parent, Scheme, Serial, Template, Urls, key_id},
};

/// The name that `root/rotate` gives by default, and that `root/replace` looks for.
pub(super) const NEXT: &str = "next";

#[derive(Deserialize, JsonSchema)]
pub(super) struct Input {
    /// Name of the new issuer.
    #[serde(default)]
    issuer_name: String,
    #[serde(flatten)]
    key: KeySource,
    #[serde(flatten)]
    fields: CaFields,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Root {
    certificate: String,
    /// The certificate again, because it is its own issuer.
    issuing_ca: String,
    serial_number: String,
    /// End of the validity period, in Unix seconds.
    expiration: i64,
    issuer_id: String,
    issuer_name: String,
    key_id: String,
    key_name: String,
    #[serde(flatten)]
    exported: ExportedKey,
}

pub(super) async fn generate(engine: &Pki, cx: Context<'_>, input: Input) -> Result<Reply<Root>> {
    let mut records = Records::load(cx.view).await?;
    let id = crypto::random::uuid();
    let name = input.issuer_name.trim().to_owned();
    records.check_issuer_name(&id, &name)?;

    let mut warnings = Vec::new();
    // A root has no parent that limits its path length.
    let mut template = input.fields.template(&cx, None, &mut warnings)?;
    let scheme = input.fields.scheme()?;
    let urls = records.urls.resolve(cx.view, &id).await?;

    let CaKey { record: key_record, key } = input.key.obtain(&cx, &mut records).await?;
    template.public_key = key.public_key().to_vec();
    let certificate = cx.compute((template, key.clone(), urls, scheme), self_sign).await?;

    let first_new = records.issuers.len();
    let issuer = records.add_issuer(&id, &certificate);
    issuer.name.clone_from(&name);
    issuer.is_generated = true;
    issuer.revocation_signature_algorithm = algorithm_name(key.spec(), scheme);
    if records.default_follows_latest_issuer {
        records.default_issuer.clone_from(&id);
    }
    // Find out which issuers have signed which, for their chains.
    records.link(&cx, first_new).await?;
    records.save_with_metrics(engine, &cx)?;

    if certificate.subject.is_empty() {
        warnings.push("the issuer has no subject, so clients refuse it; set common_name".into());
    }
    if records.urls.is_empty() {
        warnings.push(NO_URLS.into());
    }

    let format = input.fields.format;
    let exported = input.key.export(&key, format)?;
    let text = format.certificate(&certificate.der);
    let reply = Reply::new(&Root {
        certificate: exported.bundle(format, text.clone()),
        issuing_ca: text,
        serial_number: certificate.serial.to_string(),
        expiration: certificate.not_after,
        issuer_id: id,
        issuer_name: name,
        key_id: key_record.id,
        key_name: key_record.name,
        exported,
    })?;
    Ok(reply.with_warnings(warnings))
}

fn self_sign((template, key, urls, scheme): &(Template, Key, Urls, Scheme)) -> Result<Certificate> {
    let id = key_id(key.public_key())?;
    let parent = Parent { name: &template.subject, key_id: Some(&id), key, urls };
    template.sign(Serial::random(), &parent, *scheme)
}

/// Generates a root like [`generate`]. An unnamed root gets the name [`NEXT`], if that is free.
pub(super) async fn rotate(engine: &Pki, cx: Context<'_>, mut input: Input) -> Result<Reply<Root>> {
    if input.issuer_name.is_empty() && Records::load(cx.view).await?.issuer(NEXT).is_err() {
        NEXT.clone_into(&mut input.issuer_name);
    }
    generate(engine, cx, input).await
}

pub(super) async fn delete(engine: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let mut records = Records::load(cx.view).await?;
    // The caller must not delete an issuer or key whose own path a policy denies. `str::is_empty`
    // selects that path, and not the paths below it.
    for issuer in &records.issuers {
        records.check_issuer_denials(&cx, &issuer.id, str::is_empty)?;
    }
    for key in &records.keys {
        records.check_key_denials(&cx, &key.id)?;
    }

    delete_keys(cx.view, records.keys.drain(..).map(|it| it.id).collect())?;
    records.issuers.clear();
    records.default_issuer.clear();
    records.default_key.clear();
    records.save_with_metrics(engine, &cx)?;
    Ok(Reply::warning("all issuers and keys are deleted; issuer/ and key/ delete single ones"))
}
