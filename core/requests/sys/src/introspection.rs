//! `sys/internal/counters` and `sys/internal/inspect`: numbers of tokens and entities, and the router.

use std::{collections::BTreeMap, sync::Arc};

use logical::budget;
use mount::Mount;
use sdk::{Context, Error, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use crate::Services;

#[derive(JsonSchema, Serialize)]
struct Counters {
    /// Counts by object type.
    counters: BTreeMap<&'static str, Total>,
}

#[derive(JsonSchema, Serialize)]
struct Total {
    /// Number of objects in this namespace.
    total: usize,
}

#[derive(Deserialize, JsonSchema)]
struct Tag {
    /// Order of the mounts: "root" (by path), "uuid", "accessor" or "storage".
    tag: String,
}

#[derive(JsonSchema, Serialize)]
struct RouterEntry {
    /// Accessor of the mount.
    accessor: String,
    /// Path of the mount's namespace.
    mount_namespace: String,
    /// Path of the mount, without "auth/".
    mount_path: String,
    /// Type of the mount.
    mount_type: String,
    /// Folder of the mount's data in the storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    storage_prefix: Option<String>,
    /// Always false: a mount that is being removed has no route.
    #[serde(skip_serializing_if = "Option::is_none")]
    tainted: Option<bool>,
    /// UUID of the mount.
    uuid: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("internal/counters/tokens", "Counts the service tokens.")
        .distinct()
        .flags(&[Flag::InNamespaces])
        .read(tokens);
    routes
        .at("internal/counters/entities", "Counts the entities.")
        .flags(&[Flag::InNamespaces])
        .read(entities);
    routes
        .at("internal/inspect/router/:tag", "Lists the router's mount entries.")
        .only_if(|sys| sys.settings.introspection)
        .auth(PathAuth::Sudo)
        .read(router);
}

async fn tokens(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Counters>> {
    counters("service_tokens", sys.tokens.count(cx.view).await?)
}

async fn entities(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Counters>> {
    counters("entities", sys.identities.entity_count(cx.view).await?)
}

fn counters(kind: &'static str, total: usize) -> Result<Reply<Counters>> {
    Reply::new(&Counters { counters: BTreeMap::from([(kind, Total { total })]) })
}

async fn router(
    sys: &Services,
    cx: Context<'_>,
    input: Tag,
) -> Result<Reply<BTreeMap<String, Vec<RouterEntry>>>> {
    let (key, has_storage): (fn(&Mount) -> &str, bool) = match input.tag.as_str() {
        "root" => (|mount| &mount.record.path, true),
        "uuid" => (|mount| &mount.record.uuid, false),
        "accessor" => (|mount| &mount.record.accessor, false),
        "storage" => (storage_prefix, true),
        _ => return Err(Error::unsupported_path()),
    };
    let mut mounts = sys.mounts()?.routes().all().to_vec();
    budget::spend(mounts.len()).await;
    mounts.sort_by(|one, other| key(one).cmp(key(other)));
    let entry = |mount: &Arc<Mount>| RouterEntry {
        accessor: mount.record.accessor.clone(),
        mount_namespace: cx.request.namespace.path.to_string(),
        mount_path: mount.record.path.clone(),
        mount_type: mount.record.kind.clone(),
        storage_prefix: has_storage.then(|| storage_prefix(mount).to_owned()),
        tainted: has_storage.then_some(false),
        uuid: mount.record.uuid.clone(),
    };
    Reply::new(&BTreeMap::from([(input.tag, mounts.iter().map(entry).collect())]))
}

fn storage_prefix(mount: &Mount) -> &str {
    match mount.record.kind.as_str() {
        "system" => "sys/",
        "token" => "sys/token/",
        _ => mount.data_prefix(),
    }
}
