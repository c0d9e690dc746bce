//! `sign` and `verify`.

use base64::{Engine, engine::general_purpose::STANDARD};
use sdk::{Context, Error, JsonSchema, Reply, Result, Routes, Writes};
use serde::Deserialize;

pub(crate) mod items;
pub(crate) mod method;

use self::{
    items::{Item, Items, Operation, Output, Response},
    method::{Method, Parameters},
};
use crate::{
    Transit, hmac,
    key::{Key, prefix},
};

#[derive(Deserialize, JsonSchema)]
struct Common {
    /// Name of the key.
    name: String,
    /// The data, encoded in base64.
    #[serde(default)]
    input: String,
    /// Context for key derivation, in base64.
    context: Option<String>,
    /// Must be empty for Ed25519 keys, because Ed25519ctx and Ed25519ph are not supported.
    signature_context: Option<String>,
    /// Items to process. Each replaces "input", "context", "signature" and "hmac".
    batch_input: Option<Vec<Item>>,
}

#[derive(Deserialize, JsonSchema)]
struct SignInput {
    #[serde(flatten)]
    common: Common,
    #[serde(flatten)]
    parameters: Parameters,
    /// Key version. The default is the latest.
    #[serde(default)]
    key_version: i64,
}

#[derive(Deserialize, JsonSchema)]
struct VerifyInput {
    #[serde(flatten)]
    common: Common,
    #[serde(flatten)]
    parameters: Parameters,
    /// The signature, with its prefix.
    #[schemars(extend("x-keeps-null" = true))]
    signature: Option<String>,
    /// The HMAC, with its prefix.
    hmac: Option<String>,
    /// Not supported.
    #[expect(dead_code, reason = "the endpoint refuses the parameter by its name")]
    cmac: Option<String>,
    /// Not supported.
    #[expect(dead_code, reason = "the endpoint refuses the parameter by its name")]
    mac_length: Option<i64>,
}

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    routes
        .at("sign/:name", "Signs data with a key.")
        .also_at("sign/:name/:urlalgorithm")
        .write(sign)
        .writes(Writes::Nothing);
    routes
        .at("verify/:name", "Reports whether a signature or an HMAC is valid.")
        .also_at("verify/:name/:urlalgorithm")
        .write(verify)
        .lacks(&["cmac", "mac_length"])
        .writes(Writes::Nothing);
}

async fn sign(_: &Transit, cx: Context<'_>, input: SignInput) -> Result<Reply<Response>> {
    let Common { name, input: data, context, signature_context, batch_input } = input.common;
    let (key, method) = load(cx, &name, &input.parameters, "signing key not found").await?;
    let version = key.version_for(input.key_version, "signing")?;
    let single = Item { input: Some(data), context, signature_context, ..Item::default() };
    Items::new(batch_input, single)?.process(cx, key, Sign { method, version }).await
}

async fn verify(_: &Transit, cx: Context<'_>, input: VerifyInput) -> Result<Reply<Response>> {
    let VerifyInput { common, parameters, signature, hmac, .. } = input;
    let Common { name, input: data, context, signature_context, batch_input } = common;
    let single =
        Item { input: Some(data), context, signature_context, signature, hmac, ..Item::default() };
    let items = Items::new(batch_input, single)?;

    if has_hmacs(&items)? {
        return hmac::verify(cx, &name, parameters.hmac_algorithm(), items).await;
    }
    let (key, method) =
        load(cx, &name, &parameters, "signature verification key not found").await?;
    items.process(cx, key, Verify(method)).await
}

/// Reads a key that can sign, and checks the parameters for its type.
async fn load(
    cx: Context<'_>,
    name: &str,
    parameters: &Parameters,
    not_found: &'static str,
) -> Result<(Key, Method)> {
    let key = Key::load(cx.view, name).await?.ok_or_else(|| Error::invalid(not_found))?;
    let Some(kind) = key.kind.pair() else {
        return Err(Error::invalid(format!("key type {} does not support signing", key.kind)));
    };
    Ok((key, Method::new(kind, parameters)?))
}

/// Reports whether all items have an HMAC. Fails unless they do, or all have a signature.
fn has_hmacs(items: &Items) -> Result<bool> {
    let all = items.as_slice();
    let signatures = all.iter().filter(|item| item.signature.is_some()).count();
    let hmacs = all.iter().filter(|item| item.signature.is_none() && item.hmac.is_some()).count();
    if signatures == all.len() {
        return Ok(false);
    }
    if hmacs == all.len() {
        return Ok(true);
    }

    if matches!(items, Items::Single(_)) {
        return Err(Error::invalid("neither a 'signature' nor an 'hmac' were given to verify"));
    }
    Err(Error::invalid(match (signatures, hmacs) {
        (0, 0) => "no batch_input elements have 'signature' or 'hmac'",
        (_, 0) => "some elements of batch_input are missing 'signature'",
        (0, _) => "some elements of batch_input are missing 'hmac'",
        _ => "elements of batch_input must all provide 'signature' or all provide 'hmac'",
    }))
}

#[derive(PartialEq)]
struct Sign {
    method: Method,
    version: u32,
}

impl Operation for Sign {
    fn micros(&self) -> usize {
        self.method.micros().sign
    }

    fn run(&self, key: &Key, item: &Item) -> Result<Output> {
        let input = self.method.input(item)?;
        let private = key.private_key(self.version, &item.context()?)?;
        let signature = self.method.sign(&private, &input)?;
        Ok(Output {
            signature: Some(format!("{}{signature}", prefix(self.version))),
            key_version: Some(self.version),
            public_key: key.derived.then(|| STANDARD.encode(private.public_key().key_bytes())),
            ..Output::default()
        })
    }

    fn default_output() -> Output {
        Output { key_version: Some(0), ..Output::default() }
    }
}

#[derive(PartialEq)]
struct Verify(Method);

impl Operation for Verify {
    fn micros(&self) -> usize {
        self.0.micros().verify
    }

    fn run(&self, key: &Key, item: &Item) -> Result<Output> {
        let input = self.0.input(item)?;
        let text = item.signature.as_deref().unwrap_or_default();
        let (version, encoded) = key.split(text, "signature")?;
        let public = key.public_key(version, &item.context()?)?;
        Ok(Output { valid: Some(self.0.verify(&public, &input, encoded)?), ..Output::default() })
    }
}
