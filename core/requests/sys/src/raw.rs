//! `sys/raw`: reads and writes decrypted entries of the store, for repairs. The configuration must
//! enable the endpoint, except in recovery mode.

use audit::ImpliedOperation;
use base64::{Engine, prelude::BASE64_STANDARD};
use engine_kv::kv::SecretEntry;
use logical::Namespace;
use mount::{MountClass, MountRecord, keys, mount::data_prefix};
use sdk::{Context, Error, JsonSchema, Keys, Paging, PathAuth, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use crate::{NamespaceRecord, Services, kv::location::data_path};

/// Prefixes of the storage entries that `sys/raw` refuses. These entries contain keys, or a wrong
/// value can make the store unusable.
const PROTECTED: &[&str] = &[
    "core/activation",
    "core/check-",
    "core/hold",
    "core/keyring",
    "core/root-key",
    "core/writer",
    "core/hsm/",
    "core/seal-config",
    "core/seals",
    "core/seal-keys/",
    "core/shamir-kek",
    "core/recovery-",
    "core/replication",
    "core/retired-root-key",
    keys::UNSEAL_TICKETS,
    access::BATCH_KEYS,
    access::BATCH_KEY_TIMES,
    access::FORMER_KEYS,
];

/// Protected entries that recovery mode deletes if they are damaged. They prevent the unseal, and no
/// other endpoint can replace them.
const DELETABLE_IF_DAMAGED: &[&str] =
    &["core/replication", access::BATCH_KEYS, access::FORMER_KEYS];

/// An engine that has the endpoint `raw/`.
pub(crate) trait RawAccess: sdk::Engine {
    /// Whether the engine is that of recovery mode.
    const IS_RECOVERY: bool;

    /// Reports whether clients may use the endpoint.
    fn is_enabled(&self) -> bool;
}

impl RawAccess for Services {
    const IS_RECOVERY: bool = false;

    fn is_enabled(&self) -> bool {
        self.settings.raw
    }
}

#[derive(Deserialize, JsonSchema)]
struct Location {
    /// Storage key of the entry or folder.
    path: String,
}

#[derive(Deserialize, JsonSchema)]
struct Entry {
    #[serde(flatten)]
    location: Location,
    /// "base64", or empty for text.
    #[serde(default)]
    encoding: String,
    /// Accepted, but has no effect: values are not compressed.
    #[serde(rename = "compressed")]
    _compressed: Option<bool>,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Content {
    /// Value of the entry.
    #[serde(default)]
    value: String,
}

#[derive(Deserialize, JsonSchema)]
struct NewEntry {
    #[serde(flatten)]
    entry: Entry,
    #[serde(flatten)]
    content: Content,
}

#[derive(Deserialize, JsonSchema)]
struct Listing {
    #[serde(flatten)]
    location: Location,
    #[serde(flatten)]
    paging: Paging,
}

pub(crate) fn routes<E: RawAccess>(routes: &mut Routes<E>) {
    routes
        .at("raw/:path*", "Reads, writes, deletes or lists decrypted storage entries.")
        .only_if(E::is_enabled)
        .auth(PathAuth::Sudo)
        .read(read::<E>)
        .write(write::<E>)
        .tolerates(&["compression_type"])
        .delete(delete::<E>)
        .list(list::<E>);
}

/// Returns the storage key of a location, unless it is protected.
fn unprotected_key(location: &Location) -> Result<&str> {
    let key = location.path.trim_end_matches('/');
    if PROTECTED.iter().any(|protected| key.starts_with(protected)) {
        return Err(Error::invalid(format!("cannot access \"{key}\"")));
    }
    Ok(key)
}

/// Records the access for the audit log if the entry belongs to a KV secret.
async fn audit<E: RawAccess>(cx: &Context<'_>, location: &Location) -> Result<()> {
    // Recovery mode has no audit devices, and corrupt records must not prevent a repair.
    if E::IS_RECOVERY {
        return Ok(());
    }

    let found = implied_operation(cx, unprotected_key(location)?).await;
    if let Some(implied) = Error::unless_damaged(found)?.flatten() {
        implied.add_to(cx.memo);
    }
    Ok(())
}

/// Returns the KV request that corresponds to the access to a storage key, if there is one. The
/// keys of a secrets mount have the form `logical/<mount UUID>/<entry>`. Outside the root
/// namespace, `namespaces/<namespace UUID>/` precedes them.
async fn implied_operation(cx: &Context<'_>, key: &str) -> Result<Option<ImpliedOperation>> {
    let (namespace, inner) = Namespace::split_key(key);
    let Some(uuid) = keys::owner(key, None).mount else { return Ok(None) };
    let in_mount = inner.strip_prefix(&data_prefix(MountClass::Secret, uuid));
    let Some(entry) = in_mount.and_then(SecretEntry::parse) else { return Ok(None) };

    let view = logical::PrefixView::new(cx.view, Namespace::storage_prefix_of(namespace));
    let mount = MountRecord::read(&view, uuid).await?;
    let path = mount.and_then(|mount| data_path(&mount, &entry));

    let namespace = match namespace {
        "" => Some(Namespace::root()),
        uuid => NamespaceRecord::by_uuid(cx.view, uuid).await?.map(|it| it.namespace()),
    };
    Ok(namespace.zip(path).map(|(namespace, path)| ImpliedOperation {
        namespace,
        operation: cx.operation,
        path,
    }))
}

async fn read<E: RawAccess>(_: &E, cx: Context<'_>, input: Entry) -> Result<Reply<Content>> {
    let value = match unprotected_key(&input.location)? {
        "" => None,
        key => cx.view.get(key).await?,
    };
    let Some(value) = value else { return Ok(Reply::none()) };

    let value = match input.encoding.as_str() {
        "base64" => BASE64_STANDARD.encode(&value),
        "" => String::from_utf8_lossy(&value).into_owned(),
        other => return Err(Error::invalid(format!("invalid encoding \"{other}\""))),
    };
    audit::<E>(&cx, &input.location).await?;
    Reply::new(&Content { value })
}

async fn write<E: RawAccess>(_: &E, cx: Context<'_>, input: NewEntry) -> Result<Reply> {
    let text = input.content.value;
    let value = match input.entry.encoding.as_str() {
        "base64" => crypto::base64::decode(text)
            .map_err(|_| Error::invalid("the value is not valid base64"))?,
        "" => text.into_bytes(),
        other => return Err(Error::invalid(format!("invalid encoding \"{other}\""))),
    };

    cx.view.put(unprotected_key(&input.entry.location)?, value.into())?;
    audit::<E>(&cx, &input.entry.location).await?;
    Ok(Reply::none())
}

async fn delete<E: RawAccess>(_: &E, cx: Context<'_>, input: Location) -> Result<Reply> {
    let path = input.path.as_str();
    // `unless_damaged` returns `None` only for a damaged entry, so an intact one stays protected.
    let lifts_protection = E::IS_RECOVERY
        && DELETABLE_IF_DAMAGED.iter().any(|prefix| path.starts_with(prefix))
        && Error::unless_damaged(cx.view.peek(path).await)?.is_none();

    cx.view.delete(if lifts_protection { path } else { unprotected_key(&input)? })?;
    audit::<E>(&cx, &input).await?;
    Ok(Reply::none())
}

async fn list<E: RawAccess>(_: &E, cx: Context<'_>, input: Listing) -> Result<Reply<Keys>> {
    let prefix = match unprotected_key(&input.location)? {
        "" => String::new(),
        key => format!("{key}/"),
    };
    Ok(Reply::keys(cx.view.list(&prefix, &input.paging.after, input.paging.limit()).await?.keys))
}
