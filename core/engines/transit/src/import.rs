//! The import of keys that were generated elsewhere, and the key that protects their transport.

use keypair::{Digest, KeyKind, PrivateKey, PublicKey};
use sdk::{Context, Error, Item, JsonSchema, Reply, Result, Routes, Seconds, Writes};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

pub(crate) mod wrapping;

use crate::{
    Transit,
    kind::KeyType,
    record::{self, KEYS, Record, Version},
    signing::{
        items::decode,
        method::{first_given, key_error},
    },
};

pub(crate) const WRAPPING_KEY: Item<Version> = Item::new("wrapping_key");
/// The type of the wrapping key. Clients rely on its size.
pub(crate) const WRAPPING_KIND: KeyKind = KeyKind::Rsa(4096);
/// Maximum length of `ciphertext` and `public_key`. A wrapped RSA key has about 4000 bytes.
const TEXT_BYTES_MAX: usize = 16 << 10;

#[derive(JsonSchema, Serialize)]
struct WrappingKey {
    /// The public RSA key in PEM format.
    public_key: String,
}

#[derive(Deserialize, JsonSchema)]
struct Source {
    /// An AES-256 key encrypted for "wrapping_key" with RSA-OAEP, followed by the target key
    /// wrapped with it using AES-KWP, all in base64. Asymmetric keys must be in PKCS #8 format.
    ciphertext: Option<String>,
    /// Hash function for RSA-OAEP: "SHA1", "SHA256" (the default), "SHA384" or "SHA512".
    hash_function: Option<String>,
    /// A public key in PEM format, instead of "ciphertext". It can only verify and encrypt.
    public_key: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct ImportInput {
    /// Name of the new key.
    name: String,
    #[serde(flatten)]
    source: Source,
    /// Key type. The default is "aes256-gcm96".
    #[serde(rename = "type")]
    kind: Option<String>,
    /// Whether the imported key can be rotated.
    #[serde(default)]
    allow_rotation: bool,
    /// Time after which the key is rotated. Requires "allow_rotation".
    #[serde(default)]
    auto_rotate_period: Seconds,
    /// Whether to use key derivation, which requires a context in each request.
    #[serde(default)]
    derived: bool,
    /// Accepted, but has no effect.
    #[expect(dead_code, reason = "Vault declares the parameter, and does not use it")]
    context: Option<String>,
    /// Whether the key can be exported.
    #[serde(default)]
    exportable: bool,
    /// Whether the key can be backed up in plaintext.
    #[serde(default)]
    allow_plaintext_backup: bool,
}

#[derive(Deserialize, JsonSchema)]
struct VersionInput {
    /// Name of an imported key.
    name: String,
    #[serde(flatten)]
    source: Source,
    /// Existing public-only version to add the private key to. By default, a new version is
    /// created.
    version: Option<u32>,
}

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    // The first read generates and stores the wrapping key. Clients expect the key from a read, and
    // a mount that imports nothing should not wait for its generation.
    routes
        .at("wrapping_key", "Returns the public wrapping key for importing keys.")
        .read(wrapping_key)
        .writes(Writes::Shared);
    routes
        .at("keys/:name/import", "Imports a key that was generated elsewhere.")
        .write(import)
        .lacks(&["convergent_encryption"]);
    routes.at("keys/:name/import_version", "Imports a version of a key.").write(import_version);
}

async fn wrapping_key(_: &Transit, cx: Context<'_>, _: sdk::Nothing) -> Result<Reply<WrappingKey>> {
    let version = match WRAPPING_KEY.get(cx.view).await? {
        Some(version) => version,
        None => {
            let key =
                cx.generate_rsa((), |_| PrivateKey::generate(WRAPPING_KIND).map_err(key_error));
            let version = Version::private(&*key.await?, cx.now)?;
            WRAPPING_KEY.put(cx.view, &version)?;
            version
        }
    };
    Reply::new(&WrappingKey { public_key: version.public()?.to_pem() })
}

async fn import(_: &Transit, cx: Context<'_>, input: ImportInput) -> Result<Reply> {
    if input.auto_rotate_period != Seconds(0) && !input.allow_rotation {
        let text = "allow_rotation must be set to true if auto-rotation is enabled";
        return Err(Error::invalid(text));
    }

    let kind = first_given([&input.kind]).unwrap_or("aes256-gcm96");
    let mut record = Record::new(KeyType::parse(&kind.to_ascii_lowercase())?);
    if KEYS.contains(cx.view, &input.name).await? {
        return Err(Error::invalid(
            "the import path cannot be used with an existing key; use import_version to add a \
             version to an imported key",
        ));
    }

    record.imported = true;
    record.allow_imported_rotation = input.allow_rotation;
    record.auto_rotate_period = input.auto_rotate_period;
    record.derived = input.derived;
    record.exportable = input.exportable;
    record.allow_plaintext_backup = input.allow_plaintext_backup;

    let version = read_version(cx, &record, &input.source).await?;
    add_version(&mut record, version)?;
    record.store(cx.view, &input.name)?;
    Ok(Reply::none())
}

async fn import_version(_: &Transit, cx: Context<'_>, input: VersionInput) -> Result<Reply> {
    let Some(mut record) = record::load(cx.view, &input.name).await? else {
        let text = "no key found with this name; to import a new key, use the import endpoint";
        return Err(Error::invalid(text));
    };
    if !record.imported {
        let text = "the import_version endpoint can only be used with an imported key";
        return Err(Error::invalid(text));
    }
    let version = read_version(cx, &record, &input.source).await?;

    // Without a version number, a private key is added to the latest version if it fits the public
    // key there. Any other key becomes a new version.
    let named = input.version.filter(|number| *number != 0);
    let number = named.unwrap_or(record.latest());
    match check_private_key_fits(&record, number, &version) {
        Ok(()) => add_private_key(&mut record, number, version),
        Err(error) if named.is_some() => return Err(error),
        Err(_) => add_version(&mut record, version)?,
    }
    record.store(cx.view, &input.name)?;
    Ok(Reply::none())
}

fn add_version(record: &mut Record, version: Version) -> Result<()> {
    if record.kind == KeyType::Hmac {
        record.key_size = version.secret.len();
    }
    record.push(version).map(drop)
}

/// Checks that a version has only a public key, and that `new` has the private key for it.
fn check_private_key_fits(record: &Record, number: u32, new: &Version) -> Result<()> {
    let old = record.version(number)?;
    let problem = if !old.secret.is_empty() {
        "private key imported, key version cannot be updated; leave out version to add one"
    } else if new.secret.is_empty() {
        "cannot add a public key to a key version that already has a public key set"
    } else if old.public_key != new.public_key {
        "cannot import key, key pair does not match; send the private key of this version"
    } else {
        return Ok(());
    };
    Err(Error::invalid(problem))
}

/// Gives a version its private key. Its HMACs and its certificates stay valid.
fn add_private_key(record: &mut Record, number: u32, mut new: Version) {
    if let Some(old) = record.versions.remove(&number) {
        new.created = old.created;
        new.hmac_key = old.hmac_key.clone();
        new.certificate_chain = old.certificate_chain.clone();
    }
    record.versions.insert(number, new);
}

/// Returns the version that a request imports, after checking it against the type of the key.
async fn read_version(cx: Context<'_>, record: &Record, source: &Source) -> Result<Version> {
    let ciphertext = first_given([&source.ciphertext]);
    let public_key = first_given([&source.public_key]);
    if ciphertext.or(public_key).is_some_and(|text| text.len() > TEXT_BYTES_MAX) {
        let text =
            format!("ciphertext and public_key may have {TEXT_BYTES_MAX} bytes; send one key");
        return Err(Error::invalid(text));
    }

    match (ciphertext, public_key) {
        (Some(ciphertext), None) => {
            let digest = wrapping::hash_function(source.hash_function.as_deref())?;
            read_wrapped(cx, record.kind, digest, ciphertext).await
        }
        (None, Some(pem)) => Ok(Version::from_public(&read_public(record, pem)?, cx.now)),
        _ => Err(Error::invalid("set exactly one of ciphertext and public_key")),
    }
}

/// Decrypts a version with the wrapping key of the mount.
async fn read_wrapped(
    cx: Context<'_>,
    kind: KeyType,
    digest: Digest,
    ciphertext: &str,
) -> Result<Version> {
    let ciphertext = decode("unable to decode ciphertext as base64", ciphertext.trim())?;
    let Some(receiver) = WRAPPING_KEY.get(cx.view).await? else {
        return Err(Error::invalid(
            "ciphertext was not made for this mount; read wrapping_key, and encrypt with it",
        ));
    };

    let receiver = Zeroizing::new(receiver.secret.to_vec());
    match &*cx.compute(Wrapped { receiver, digest, ciphertext, kind }, unwrap).await? {
        Unwrapped::Symmetric(secret) => Version::symmetric(kind, secret, cx.now),
        Unwrapped::Private(key) => Version::private(key, cx.now),
    }
}

fn read_public(record: &Record, pem: &str) -> Result<PublicKey> {
    if record.kind.pair().is_none() {
        let text = "provided type does not support public_key import; set type, or send ciphertext";
        return Err(Error::invalid(text));
    }
    if record.derived {
        return Err(Error::invalid("a derived key needs its private key; send ciphertext"));
    }

    let key = PublicKey::parse(pem.as_bytes())
        .map_err(|error| Error::invalid(format!("error parsing public_key: {error}")))?;
    check_type(record.kind, key.kind())?;
    Ok(key)
}

/// The input of the decryption of an imported key.
#[derive(PartialEq)]
struct Wrapped {
    /// The wrapping key in PKCS #8.
    receiver: Zeroizing<Vec<u8>>,
    digest: Digest,
    ciphertext: Zeroizing<Vec<u8>>,
    kind: KeyType,
}

enum Unwrapped {
    Symmetric(Zeroizing<Vec<u8>>),
    Private(PrivateKey),
}

fn unwrap(wrapped: &Wrapped) -> Result<Unwrapped> {
    let receiver = PrivateKey::from_der(&wrapped.receiver).map_err(Error::internal)?;
    let material = wrapping::unwrap(&receiver, wrapped.digest, &wrapped.ciphertext)?;
    if wrapped.kind.pair().is_none() {
        return Ok(Unwrapped::Symmetric(material));
    }

    let key = PrivateKey::parse(&material)
        .map_err(|error| Error::invalid(format!("error parsing asymmetric key: {error}")))?;
    check_type(wrapped.kind, key.kind())?;
    Ok(Unwrapped::Private(key))
}

fn check_type(expected: KeyType, found: KeyKind) -> Result<()> {
    if expected.pair() == Some(found) {
        return Ok(());
    }
    Err(Error::invalid(format!("invalid key type: expected {expected}, got {found}; check type")))
}
