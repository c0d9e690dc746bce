//! `sys/namespaces`: creates, shows, changes and deletes the children of a namespace.

use std::{collections::BTreeMap, sync::Arc};

use logical::Reason;
use sdk::{Code, Context, Data, Error, Flag, JsonSchema, Paging, Reply, Result, Routes, View};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::tree::{Parent, ResolvedPath, below, resolve};
use crate::{NAMESPACE_RECORDS, NamespaceRecord, Services};

pub(crate) mod import;
pub(crate) mod lock;
mod name;
pub(crate) mod progress;
pub(crate) mod record;
pub(crate) mod root_only;
mod tree;

/// Maximum number of namespaces of a server. An active node has all their mounts in memory.
const NAMESPACES_MAX: usize = 10_000;

/// Maximum number of levels below the root. A request reads the record of each level.
const DEPTH_MAX: usize = 10;

const METADATA_PAIRS_MAX: usize = 64;
const METADATA_KEY_BYTES_MAX: usize = 128;
const METADATA_VALUE_BYTES_MAX: usize = 512;

#[derive(Deserialize, JsonSchema)]
struct Name {
    /// Name of the child namespace.
    path: String,
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    #[serde(flatten)]
    name: Name,
    /// Custom key-value metadata. A write replaces all pairs, and a patch merges them.
    #[serde(default)]
    custom_metadata: Data,
    /// Must be empty: a namespace cannot have a seal of its own.
    #[serde(default)]
    seal: String,
}

#[derive(JsonSchema, Serialize)]
struct Details {
    /// Custom key-value metadata.
    custom_metadata: BTreeMap<String, String>,
    /// ID of the namespace, which is also the suffix of its tokens.
    id: String,
    /// Whether the namespace itself is locked.
    locked: bool,
    /// Full path of the namespace.
    path: String,
    /// Always false: a deleted namespace disappears immediately.
    tainted: bool,
    /// UUID that identifies the namespace's data in storage.
    uuid: String,
}

#[derive(JsonSchema, Serialize)]
struct Listing {
    /// Details of each namespace, by its entry in `keys`.
    key_info: BTreeMap<String, Details>,
    /// Paths of the namespaces, relative to the request's namespace.
    keys: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct Deletion {
    /// Always "in-progress": the server revokes the leases and deletes the data later.
    status: &'static str,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("namespaces", "Lists the child namespaces, or all descendants.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .list(list)
        .scan(list);
    lock::routes(routes);
    // An older server would ignore a parameter of the deletion, and delete a namespace that exists.
    routes
        .at("namespaces/:path*/force", "Finishes a deletion whose revocations keep failing.")
        .reaches(&["namespaces/:path*"])
        .flags(&[Flag::InNamespaces])
        .delete(force_deletion);
    routes
        .at("namespaces/:path*", "Creates, shows, changes or deletes a child namespace.")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(read)
        .write(write)
        .patch(patch)
        .delete(delete)
        .warning_of_other_clusters(crate::survivors::OF_SHARED_NAMESPACE)
        .changing_dependencies();
}

/// Returns the error for a namespace that does not exist.
pub fn not_found() -> Error {
    Error::new(Code::NotFound, "namespace not found").with_reason(Reason::NamespaceNotFound)
}

async fn list(sys: &Services, cx: Context<'_>, paging: Paging) -> Result<Reply<Listing>> {
    let limit = if paging.limit() == 0 { usize::MAX } else { paging.limit() };
    let page = tree::page(sys, cx.view, cx.operation, &paging.after, limit).await?.into_iter();

    let key_info: BTreeMap<_, _> = page.map(|(path, record)| (path, details(&record))).collect();
    let keys: Vec<_> = key_info.keys().cloned().collect();
    Reply::found((!keys.is_empty()).then_some(Listing { key_info, keys }))
}

async fn read(sys: &Services, cx: Context<'_>, name: Name) -> Result<Reply<Details>> {
    let root = cx.view.in_namespace("")?;
    Reply::found(name.find(sys, &*root).await?.as_deref().map(details))
}

async fn write(sys: &Services, cx: Context<'_>, input: Settings) -> Result<Reply<Details>> {
    let root = cx.view.in_namespace("")?;
    let custom_metadata = input.merged_with(BTreeMap::new())?;
    let record = match input.name.find(sys, &*root).await? {
        Some(record) => (*record).clone(),
        None => create(sys, &cx, &*root, &input.name.path).await?,
    };

    let record = NamespaceRecord { custom_metadata, ..record };
    record.put(&*root)?;
    Reply::new(&details(&record))
}

/// Stores a new namespace with its default mounts and policies. The caller stores the record.
async fn create(
    sys: &Services,
    cx: &Context<'_>,
    root: &dyn View,
    name: &str,
) -> Result<NamespaceRecord> {
    name::check(name)?;
    if sys.namespace.path.matches('/').count() >= DEPTH_MAX {
        let text = format!("namespaces have at most {DEPTH_MAX} levels; choose a higher parent");
        return Err(Error::invalid(text));
    }

    sys.mounts()?.check_no_mount(cx.view, name).await?;
    if root.list(NAMESPACE_RECORDS, "", NAMESPACES_MAX).await?.keys.len() >= NAMESPACES_MAX {
        let text = format!("the server has the maximum of {NAMESPACES_MAX} namespaces; delete one");
        return Err(Error::invalid(text));
    }

    let record = NamespaceRecord::create(root, &sys.namespace, name).await?;
    let namespace = record.namespace();
    let view = root.in_namespace(&namespace.storage_prefix())?;
    sys.control.initialize_namespace(namespace, &*view).await?;
    Ok(record)
}

async fn patch(sys: &Services, cx: Context<'_>, input: Settings) -> Result<Reply<Details>> {
    let root = cx.view.in_namespace("")?;
    let mut record = (*input.name.find(sys, &*root).await?.ok_or_else(not_found)?).clone();

    if cx.request.data.get("custom_metadata").is_some_and(Value::is_null) {
        record.custom_metadata.clear();
    }
    record.custom_metadata = input.merged_with(record.custom_metadata)?;

    record.put(&*root)?;
    Reply::new(&details(&record))
}

async fn delete(sys: &Services, cx: Context<'_>, name: Name) -> Result<Reply<Deletion>> {
    let root = cx.view.in_namespace("")?;
    let Some(record) = name.find(sys, &*root).await? else {
        let reply = Reply::warning("requested namespace does not exist");
        return Ok(reply.edit(|response| response.is_unmatched = true));
    };
    if record.has_children(&*root).await? {
        return Err(Error::invalid("unable to delete namespace containing child namespaces"));
    }

    record.start_deletion(&*root, name.text(), cx.now)?;
    Ok(Reply::new(&Deletion { status: "in-progress" })?
        .with_warning(crate::survivors::OF_NAMESPACE))
}

/// Ends the wait of a deletion. A new namespace may have the name by now, and stays.
async fn force_deletion(sys: &Services, cx: Context<'_>, name: Name) -> Result<Reply<Deletion>> {
    let root = cx.view.in_namespace("")?;
    name::check(name.text())?;
    let path = format!("{}{}/", sys.namespace.path, name.text());
    if !NamespaceRecord::force_deletions(&*root, &path).await? {
        return Err(Error::invalid(
            "this cluster has no unfinished deletion of that namespace; force only finishes one, \
             so delete the namespace without force first",
        ));
    }

    Ok(Reply::new(&Deletion { status: "in-progress" })?.with_warning(
        "Secrets that cannot be revoked stay valid in other systems. The server log names their \
         leases.",
    ))
}

fn details(record: &NamespaceRecord) -> Details {
    Details {
        custom_metadata: record.custom_metadata.clone(),
        id: record.id.clone(),
        locked: record.is_locked(),
        path: record.path.clone(),
        tainted: false,
        uuid: record.uuid.clone(),
    }
}

impl Name {
    fn text(&self) -> &str {
        self.path.strip_suffix('/').unwrap_or(&self.path)
    }

    /// Returns the record of the child. A path of several names is refused, because it would bypass
    /// the policies on the paths of the namespaces in between.
    async fn find(&self, sys: &Services, root: &dyn View) -> Result<Option<Arc<NamespaceRecord>>> {
        if self.text().contains('/') {
            name::check(self.text())?;
        }
        NamespaceRecord::child(root, &sys.namespace.uuid, self.text()).await
    }
}

impl Settings {
    /// Checks the parameters, and returns `pairs` with the given metadata. `null` removes a pair.
    fn merged_with(&self, mut pairs: BTreeMap<String, String>) -> Result<BTreeMap<String, String>> {
        if !self.seal.is_empty() {
            let text = "seal is not supported: the seal of the server protects all namespaces";
            return Err(Error::invalid(text));
        }

        for (key, value) in &self.custom_metadata {
            match metadata_value(key, value)? {
                Some(text) => pairs.insert(key.clone(), text.to_owned()),
                None => pairs.remove(key),
            };
        }

        if pairs.len() > METADATA_PAIRS_MAX {
            let text = format!("custom_metadata has at most {METADATA_PAIRS_MAX} pairs");
            return Err(Error::invalid(text));
        }
        Ok(pairs)
    }
}

/// Checks a pair of `custom_metadata`, and returns its text. Returns `None` for `null`.
fn metadata_value<'v>(key: &str, value: &'v Value) -> Result<Option<&'v str>> {
    if key.is_empty() || key.len() > METADATA_KEY_BYTES_MAX {
        let text = format!("custom_metadata needs keys of 1 to {METADATA_KEY_BYTES_MAX} bytes");
        return Err(Error::invalid(text));
    }

    match value {
        Value::Null => Ok(None),
        Value::String(text) if text.len() <= METADATA_VALUE_BYTES_MAX => Ok(Some(text)),
        _ => Err(Error::invalid(format!(
            "custom_metadata needs a text of up to {METADATA_VALUE_BYTES_MAX} bytes for {key:?}"
        ))),
    }
}
