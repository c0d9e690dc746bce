//! The endpoints that generate, import, show and delete keys.

use std::collections::BTreeMap;

use otp::{
    Exported, Key, QR_SIZE_MAX, SECRET_BYTES_MAX, Settings, decode_secret, encode_secret, otpauth,
};
use sdk::{
    Context, Error, Implied, JsonSchema, Reply, Resource, Result, Routes, Seconds, Sensitive,
};
use serde::Deserialize;

use crate::{KEYS, Totp, used};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// Name of the key.
    pub(crate) name: String,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the key.
    name: String,
    /// Whether the server generates the key. Otherwise key or url must contain it.
    #[serde(default)]
    generate: bool,
    /// Whether the response contains a generated key, as a URL and a QR code. The default is true.
    exported: Option<bool>,
    /// Length of a generated key in bytes. The default is 20.
    #[schemars(extend("x-ignores-null" = true))]
    key_size: Option<usize>,
    /// Width of the QR code in pixels, or 0 for no QR code. The default is 200.
    qr_size: Option<u64>,
    /// The shared key to import, in base32.
    #[serde(default)]
    key: Sensitive,
    /// The key to import and its settings, as an otpauth URL.
    #[serde(default)]
    #[schemars(extend("x-stands-for" = "key"))]
    url: Sensitive,
    /// Number of periods by which a verified code may be early or late: 0 or 1. The default is 1.
    skew: Option<u64>,
    #[serde(flatten)]
    settings: Settings,
}

pub(crate) fn routes(routes: &mut Routes<Totp>) {
    routes.at("keys", "Lists the keys.").list_records(Resource::new(KEYS));
    routes
        .at("keys/:name", "Generates, imports or deletes a key, or shows its settings.")
        // Policies also check the settings inside `url`, as if they were parameters.
        .splitting(&[("url", |url| split_url(url.as_str()?))])
        .read(read)
        .write(write)
        .delete(delete);
}

async fn read(_: &Totp, cx: Context<'_>, input: Named) -> Result<Reply<Settings>> {
    Reply::found(KEYS.get(cx.view, &input.name).await?.map(|key| key.settings))
}

async fn delete(_: &Totp, cx: Context<'_>, input: Named) -> Result<Reply> {
    KEYS.delete(cx.view, &input.name)?;
    used::retire(cx, &input.name).await?;
    Ok(Reply::none())
}

async fn write(_: &Totp, cx: Context<'_>, mut input: Write) -> Result<Reply<Exported>> {
    sdk::check_name("apart from \"@\", a key name", &input.name.replace('@', "."))?;
    let skew = input.skew.unwrap_or(1);
    if skew > 1 {
        return Err(Error::invalid("the skew value must be 0 or 1"));
    }

    if !input.generate && !input.url.expose().is_empty() {
        sdk::refuse_unused(&cx.request.data, &["key"], "url contains the key")?;
    }

    let key = if input.generate { generate(&mut input)? } else { import(&mut input)? };
    let key = Key { key, skew, settings: input.settings };
    // A write must be able to replace a damaged key.
    if let Ok(Some(before)) = KEYS.get(cx.view, &input.name).await {
        let new = BTreeMap::from([("skew", skew)]);
        cx.check_omissions(&new, [("skew", skew > before.skew)])?;
    }
    KEYS.put(cx.view, &input.name, &key)?;
    used::restore(cx.view, &input.name).await?;

    if !input.generate || input.exported == Some(false) {
        return Ok(Reply::none());
    }

    let size = u16::try_from(input.qr_size.unwrap_or(200)).ok().filter(|it| *it <= QR_SIZE_MAX);
    let size = size.ok_or_else(|| {
        Error::invalid(format!("the qr_size value must be at most {QR_SIZE_MAX}"))
    })?;
    Reply::new(&Exported::new(cx, &key, size).await?)
}

/// Checks the settings for a generated key, and returns a random key in base32.
fn generate(input: &mut Write) -> Result<Sensitive> {
    for (field, value) in [("key", &input.key), ("url", &input.url)] {
        if !value.expose().is_empty() {
            let text = format!("a {field} should not be passed if generate is true");
            return Err(Error::invalid(text));
        }
    }

    input.settings.validate()?;
    let Settings { account_name, issuer, .. } = &input.settings;
    for (field, value) in [("account_name", account_name), ("issuer", issuer)] {
        if value.is_empty() {
            let text = format!("the {field} value is required for generated keys");
            return Err(Error::invalid(text));
        }
    }

    match input.key_size.unwrap_or(20) {
        size @ 1..=SECRET_BYTES_MAX => Ok(encode_secret(crypto::random::secret(size).expose())),
        _ => Err(Error::invalid(format!(
            "the key_size value must be greater than zero, and at most {SECRET_BYTES_MAX}"
        ))),
    }
}

/// Returns the settings that a URL contains besides its key.
fn split_url(url: &str) -> Option<Implied> {
    // These values are invalid, so they remain only if the URL lacks the setting.
    let mut settings =
        Settings { period: Seconds(0), algorithm: String::new(), digits: 0, ..Settings::default() };
    otpauth::parse(url, &mut settings).ok()?;

    let Settings { issuer, account_name, period, algorithm, digits } = settings;
    let mut implied: Implied = vec![
        ("issuer", issuer.into()),
        ("account_name", account_name.into()),
        ("period", period.0.into()),
        ("algorithm", algorithm.into()),
        ("digits", digits.into()),
    ];
    implied.retain(|(_, value)| *value != "" && *value != 0);
    Some(implied)
}

/// Returns the given key in normalized base32. A URL also replaces the settings in `input`.
fn import(input: &mut Write) -> Result<Sensitive> {
    if !input.url.expose().is_empty() {
        input.key = otpauth::parse(input.url.expose(), &mut input.settings)?;
    }
    input.settings.validate()?;
    Ok(encode_secret(&decode_secret(input.key.expose())?))
}
