//! The endpoints `encrypt`, `decrypt`, `rewrap` and `datakey`.

use std::sync::Arc;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use logical::Operation;
use sdk::{Context, Error, JsonSchema, Reason, Reply, Result, Routes, WriteTarget, Writes};
use serde::Deserialize;

use self::items::{Action, Item, ItemResult, Items, ItemsReply, Results};
use crate::{
    Transit, config,
    key::Key,
    keys::Name,
    kind::KeyType,
    new_version,
    record::{KEYS, Material, Record},
};

mod items;

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    routes
        .at("encrypt/:name", "Encrypts data. Creates a missing key if a policy allows \"create\".")
        .write(encrypt)
        .lacks(&["iv"])
        .writes(Writes::Nothing)
        .exists(exists)
        .creating_shared();
    routes
        .at("decrypt/:name", "Decrypts a ciphertext.")
        .write(decrypt)
        // Clients send back the whole result of an encryption. The ciphertext has the version too.
        .tolerates(&["key_version"])
        .writes(Writes::Nothing);
    routes
        .at("rewrap/:name", "Rewraps a ciphertext without returning the plaintext.")
        .write(rewrap)
        .writes(Writes::Nothing);
    routes
        .at("datakey/:plaintext/:name", "Generates a data key, encrypted with a named key.")
        .write(data_key)
        .writes(Writes::Nothing);
}

#[derive(Deserialize, JsonSchema)]
struct Encrypt {
    /// Name of the key.
    name: String,
    /// Data to encrypt, in base64.
    // A client whose variable is null must not store the ciphertext of an empty text.
    #[schemars(extend("x-keeps-null" = true))]
    plaintext: Option<String>,
    /// Context for key derivation, in base64.
    context: Option<String>,
    /// Data that is authenticated but not encrypted, in base64. Decryption needs the same data.
    associated_data: Option<String>,
    /// Nonce in base64, only for convergent keys from Vault 0.6.1.
    nonce: Option<String>,
    /// Key version. The default is the latest.
    key_version: Option<i64>,
    /// Padding for RSA: "oaep" (default) or "pkcs1v15".
    padding_scheme: Option<String>,
    /// Batch of values to encrypt, each with its own parameters.
    batch_input: Option<Vec<Item>>,
    /// HTTP status if only some items of a batch fail. The default is 400.
    partial_failure_response_code: Option<i64>,
    /// Type of the key if this request creates it. The default is "aes256-gcm96".
    #[serde(default, rename = "type")]
    kind: String,
    /// Whether a key that this request creates is convergent.
    #[serde(default)]
    convergent_encryption: bool,
}

#[derive(Deserialize, JsonSchema)]
struct Decrypt {
    /// Name of the key.
    name: String,
    /// Ciphertext returned by "encrypt".
    ciphertext: Option<String>,
    /// Context for key derivation, in base64.
    context: Option<String>,
    /// Associated data used for encryption, in base64.
    associated_data: Option<String>,
    /// Nonce in base64, only for convergent keys from Vault 0.6.1.
    nonce: Option<String>,
    /// Padding for RSA: "oaep" (default) or "pkcs1v15".
    padding_scheme: Option<String>,
    /// Batch of ciphertexts, each with its own parameters.
    batch_input: Option<Vec<Item>>,
    /// HTTP status if only some items of a batch fail. The default is 400.
    partial_failure_response_code: Option<i64>,
}

#[derive(Deserialize, JsonSchema)]
struct Rewrap {
    /// Name of the key.
    name: String,
    /// Ciphertext returned by "encrypt".
    ciphertext: Option<String>,
    /// Context for key derivation, in base64.
    context: Option<String>,
    /// Associated data of the old and the new ciphertext, in base64.
    associated_data: Option<String>,
    /// Nonce in base64, only for convergent keys from Vault 0.6.1.
    nonce: Option<String>,
    /// Key version for the new ciphertext. The default is the latest.
    key_version: Option<i64>,
    /// RSA padding of the old ciphertext: "oaep" (default) or "pkcs1v15".
    decrypt_padding_scheme: Option<String>,
    /// RSA padding of the new ciphertext: "oaep" (default) or "pkcs1v15".
    encrypt_padding_scheme: Option<String>,
    /// Batch of ciphertexts, each with its own parameters.
    batch_input: Option<Vec<Item>>,
}

#[derive(Deserialize, JsonSchema)]
struct DataKey {
    /// Name of the key that encrypts the data key.
    name: String,
    /// "plaintext" also returns the data key itself, "wrapped" only its ciphertext.
    plaintext: String,
    /// Size of the data key: 128, 256 (default) or 512.
    #[schemars(extend("x-ignores-null" = true))]
    bits: Option<i64>,
    /// Context for key derivation, in base64.
    context: Option<String>,
    /// Data that is authenticated but not encrypted, in base64. Decryption needs the same data.
    associated_data: Option<String>,
    /// Nonce in base64, only for convergent keys from Vault 0.6.1.
    nonce: Option<String>,
    /// Key version. The default is the latest.
    key_version: Option<i64>,
    /// Padding for RSA: "oaep" (default) or "pkcs1v15".
    padding_scheme: Option<String>,
}

pub(crate) fn not_found() -> Error {
    Error::invalid("encryption key not found").with_reason(Reason::EncryptionKeyNotFound)
}

async fn exists(_: &Transit, target: WriteTarget<'_>, input: Name) -> Result<bool> {
    Ok(KEYS.get_cached(target.view, &input.name).await?.is_some())
}

async fn encrypt(_: &Transit, cx: Context<'_>, input: Encrypt) -> Result<Reply<Results>> {
    let name = input.name;
    let single = Item {
        plaintext: input.plaintext,
        context: input.context,
        associated_data: input.associated_data,
        nonce: input.nonce,
        key_version: input.key_version,
        padding_scheme: input.padding_scheme,
        ..Item::default()
    };
    let status = input.partial_failure_response_code;
    let items = Items::new(Action::Encrypt, single, input.batch_input, status)?;
    if let Some(key) = Key::load(cx.view, &name).await? {
        // `type` may differ: VaultSharp always sends the default, and the transit seal an invalid one.
        if input.convergent_encryption && !key.convergent {
            let why = "the key exists with another value";
            sdk::refuse_unused(&cx.request.data, &["convergent_encryption"], why)?;
        }
        return Ok(items.run(&cx, key).await?.reply);
    }

    // The policies have allowed a creation only if the key was missing when they were checked.
    if cx.operation != Operation::Create || !config::allows_upsert(cx.view).await? {
        return Err(not_found());
    }
    let mut record = Record::new(KeyType::parse(&input.kind)?);
    if !record.kind.can_encrypt() {
        let text = format!("key type {} not supported for this operation", record.kind);
        return Err(Error::invalid(text));
    }
    record.derived = items.has_context();
    record.convergent = input.convergent_encryption;
    Box::pin(new_version::add_version(&cx, &name, &mut record)).await?;

    let key = Key(Arc::new(record));
    let ItemsReply { reply, has_success } = Box::pin(items.run(&cx, key.clone())).await?;
    if has_success {
        key.store(cx.view, &name)?;
    }
    Ok(reply)
}

async fn decrypt(_: &Transit, cx: Context<'_>, input: Decrypt) -> Result<Reply<Results>> {
    let Decrypt { ciphertext, context, associated_data, nonce, padding_scheme, .. } = input;
    let single =
        Item { ciphertext, context, associated_data, nonce, padding_scheme, ..Item::default() };
    let status = input.partial_failure_response_code;
    let items = Items::new(Action::Decrypt, single, input.batch_input, status)?;
    let key = Key::load(cx.view, &input.name).await?.ok_or_else(not_found)?;
    Ok(items.run(&cx, key).await?.reply)
}

async fn rewrap(_: &Transit, cx: Context<'_>, input: Rewrap) -> Result<Reply<Results>> {
    let single = Item {
        ciphertext: input.ciphertext,
        context: input.context,
        associated_data: input.associated_data,
        nonce: input.nonce,
        key_version: input.key_version,
        decrypt_padding_scheme: input.decrypt_padding_scheme,
        encrypt_padding_scheme: input.encrypt_padding_scheme,
        ..Item::default()
    };
    let items = Items::new(Action::Rewrap, single, input.batch_input, None)?;
    let key = Key::load(cx.view, &input.name).await?.ok_or_else(not_found)?;
    Ok(items.run(&cx, key).await?.reply)
}

async fn data_key(_: &Transit, cx: Context<'_>, input: DataKey) -> Result<Reply<ItemResult>> {
    let shows_plaintext = match input.plaintext.as_str() {
        "plaintext" => true,
        "wrapped" => false,
        _ => return Err(Error::invalid("Invalid path, must be 'plaintext' or 'wrapped'")),
    };
    let size = match input.bits.unwrap_or(256) {
        128 => 16,
        256 => 32,
        512 => 64,
        _ => return Err(Error::invalid("invalid bit length")),
    };
    let key = Key::load(cx.view, &input.name).await?.ok_or_else(not_found)?;

    let item = Item {
        plaintext: Some(BASE64_STANDARD.encode(&*Material::random(size))),
        context: input.context,
        associated_data: input.associated_data,
        nonce: input.nonce,
        key_version: input.key_version,
        padding_scheme: input.padding_scheme,
        ..Item::default()
    };

    let mut result = item.run(Action::Encrypt, &key)?;
    if shows_plaintext {
        result.plaintext = item.plaintext;
    }
    Reply::new(&result)
}
