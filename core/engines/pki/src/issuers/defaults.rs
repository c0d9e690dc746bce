//! The default issuer and the default key.

use sdk::{Context, Error, JsonSchema, Nothing, Reply, Result};
use serde::{Deserialize, Serialize};

use super::{DEFAULT, Records, root::NEXT};
use crate::Pki;

pub(super) const KEYLESS_DEFAULT: &str = "the default issuer has no key, so it cannot sign; import \
                                          its key, or select another issuer in config/issuers";

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct IssuerChoice {
    /// The default issuer. Accepts a name or ID; responses return the ID.
    #[schemars(extend("x-ignores-null" = true))]
    default: Option<String>,
    /// Whether each generated root and each imported issuer with a key becomes the default.
    default_follows_latest_issuer: Option<bool>,
}

#[derive(Deserialize, JsonSchema, Serialize)]
pub(super) struct KeyChoice {
    /// The default key. Accepts a name or ID; responses return the ID.
    default: String,
}

fn issuer_reply(records: &Records) -> Result<Reply<IssuerChoice>> {
    Reply::new(&IssuerChoice {
        default: Some(records.default_issuer.clone()),
        default_follows_latest_issuer: Some(records.default_follows_latest_issuer),
    })
}

pub(super) async fn read_issuer(
    _: &Pki,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<IssuerChoice>> {
    issuer_reply(&Records::load(cx.view).await?)
}

pub(super) async fn write_issuer(
    engine: &Pki,
    cx: Context<'_>,
    input: IssuerChoice,
) -> Result<Reply<IssuerChoice>> {
    let mut records = Records::load(cx.view).await?;
    let issuer = records.issuer(explicit("issuer", &input.default.unwrap_or_default())?)?;
    let has_key = !issuer.key_id.is_empty();
    if issuer.id != records.default_issuer {
        // `None` stands for all roles, because any role can use the default issuer.
        records.check_may_choose_issuer(&cx, &issuer.id, None)?;
    }

    records.default_issuer = issuer.id.clone();
    if let Some(follows) = input.default_follows_latest_issuer {
        records.default_follows_latest_issuer = follows;
    }
    records.save_with_metrics(engine, &cx)?;

    let reply = issuer_reply(&records)?;
    Ok(if has_key { reply } else { reply.with_warning(KEYLESS_DEFAULT) })
}

pub(super) async fn replace_root(
    engine: &Pki,
    cx: Context<'_>,
    mut input: IssuerChoice,
) -> Result<Reply<IssuerChoice>> {
    input.default.get_or_insert_with(|| NEXT.to_owned());
    write_issuer(engine, cx, input).await
}

pub(super) async fn read_key(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<KeyChoice>> {
    Reply::new(&KeyChoice { default: Records::load(cx.view).await?.default_key })
}

pub(super) async fn write_key(
    engine: &Pki,
    cx: Context<'_>,
    input: KeyChoice,
) -> Result<Reply<KeyChoice>> {
    let mut records = Records::load(cx.view).await?;
    records.check_key_denials(&cx, &input.default)?;
    records.default_key = records.key(explicit("key", &input.default)?)?.id.clone();
    records.save_with_metrics(engine, &cx)?;
    Reply::new(&KeyChoice { default: records.default_key })
}

/// Returns a reference, unless it is empty or `default`, which cannot name a new default.
fn explicit<'a>(kind: &str, reference: &'a str) -> Result<&'a str> {
    match reference {
        "" | DEFAULT => Err(Error::invalid(format!(
            "set default to the name or the ID of the new default {kind}"
        ))),
        _ => Ok(reference),
    }
}
