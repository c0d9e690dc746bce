//! `sys/internal/specs/openapi`: the OpenAPI document of the mounts that the caller can see.

mod encoded;

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    time::Duration,
};

use logical::{BackendDescription, Error, PathAuth, Result, Writes, budget};
use mount::{Mount, MountClass};
use sdk::{
    Context, Flag, JsonSchema, Reply, Routes,
    openapi::{Document, Placement},
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout_at},
};

use self::encoded::{Encoded, REMEDY};
use crate::{
    Services,
    help::{describe, raw, tag, type_name},
    internal,
};

/// Maximum number of mounts in one document.
const MOUNTS_MAX: usize = 1000;
/// Number of operations above which a document is large.
const LARGE_OPERATIONS: usize = 10_000;
/// Maximum time to wait for the documents of all external plugins.
const PLUGINS_TIME_MAX: Duration = Duration::from_secs(10);
/// Maximum size of the documents of all external plugins.
const PLUGINS_BYTES_MAX: usize = 16 << 20;
/// Maximum size of the parameter `context`, which every operation repeats.
const CONTEXT_BYTES_MAX: usize = 64;

/// Lets the server build only one large document at a time, which limits the memory.
static LARGE_TURN: Mutex<()> = Mutex::const_new(());

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Options {
    /// String that is appended to every operation ID.
    context: String,
    /// Whether the path of a mount is a parameter. Each type of mount then appears once.
    generic_mount_paths: bool,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("internal/specs/openapi", "Returns the OpenAPI document of the caller's mounts.")
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::None)
        .read(document)
        .write(document)
        .writes(Writes::Nothing);
}

async fn document(sys: &Services, cx: Context<'_>, options: Options) -> Result<Reply> {
    if options.context.len() > CONTEXT_BYTES_MAX {
        return Err(Error::invalid(format!("context has more than {CONTEXT_BYTES_MAX} bytes")));
    }
    let acl = internal::acl(sys, &cx).await?;
    budget::spend(budget::LARGE).await;
    let mut mounts = sys.mounts()?.routes().all().to_vec();
    mounts.retain(|mount| {
        mount.record.config.listing_visibility == "unauth"
            || acl.as_ref().is_some_and(|acl| acl.grants_below(mount.path()))
    });
    let (mut types, mut operations) = (BTreeMap::new(), 0);
    mounts.retain(|mount| match types.entry(type_name(mount)) {
        Entry::Occupied(_) if options.generic_mount_paths => false,
        entry => {
            let endpoints = &entry.or_insert_with(|| describe(mount)).endpoints;
            operations += endpoints.iter().map(|it| it.operations.len()).sum::<usize>();
            true
        }
    });
    if mounts.len() > MOUNTS_MAX {
        return Err(Error::invalid(format!(
            "the document would describe more than {MOUNTS_MAX} mounts; {REMEDY}"
        )));
    }
    let turn = if operations > LARGE_OPERATIONS { Some(LARGE_TURN.lock().await) } else { None };
    let (mut document, mut all) = (Document::default(), Encoded::default());
    for mount in &mounts {
        if let Some(description) = types.get(&type_name(mount)) {
            add(&mut document, mount, description, &options);
            all.add(document.take_paths())?;
        }
        // A small document does not yield, so that many of them cannot fill the memory.
        if turn.is_some() {
            budget::spend(budget::LARGE).await;
        }
    }
    all.rest = serde_json::to_value(document).map_err(Error::internal)?;
    if let Some(members) = all.rest.as_object_mut() {
        members.remove("paths");
    }
    add_plugins(&mut all, &mounts, &options).await?;
    let raw = raw(&all)?;
    Ok(Reply::none().edit(|response| response.raw = Some(raw)))
}

/// Adds the paths and schemas that external plugins describe themselves. A plugin
/// that does not answer in time is left out.
async fn add_plugins(all: &mut Encoded, mounts: &[Arc<Mount>], options: &Options) -> Result<()> {
    let deadline = Instant::now() + PLUGINS_TIME_MAX;
    let mut bytes = 0;
    for mount in mounts {
        let Some(plugin) = mount.backend.as_plugin() else { continue };
        let Ok(Ok(own)) = timeout_at(deadline, plugin.openapi()).await else { continue };
        bytes += serde_json::to_vec(&*own).map_err(Error::internal)?.len();
        if bytes > PLUGINS_BYTES_MAX {
            return Err(Error::invalid(
                "the plugins describe too many paths; set generic_mount_paths",
            ));
        }
        let (prefix, parameter) = prefix(mount, options);
        let (paths, schemas) =
            (own.get("paths"), own.get("components").and_then(|it| it.get("schemas")));
        let paths = members(paths).map(|(path, mut item)| {
            if let (Some((name, default)), Some(item)) = (&parameter, item.as_object_mut())
                && let Value::Array(list) = item.entry("parameters").or_insert(json!([]))
            {
                let schema = json!({"type": "string", "default": default});
                list.push(json!({"name": name, "in": "path", "required": true, "schema": schema}));
            }
            (format!("/{prefix}{}", path.trim_start_matches('/')), item)
        });
        all.add(paths)?;
        add_missing(all.rest.pointer_mut("/components/schemas"), members(schemas));
    }
    Ok(())
}

fn members(object: Option<&Value>) -> impl Iterator<Item = (String, Value)> {
    object.and_then(Value::as_object).cloned().into_iter().flatten()
}

fn add_missing(object: Option<&mut Value>, members: impl Iterator<Item = (String, Value)>) {
    if let Some(Value::Object(object)) = object {
        for (name, value) in members {
            object.entry(name).or_insert(value);
        }
    }
}

/// Returns the text before the paths of a mount, and the name and default of the parameter in it.
fn prefix<'m>(mount: &'m Mount, options: &Options) -> (String, Option<(String, &'m str)>) {
    let path = mount.record.path.trim_end_matches('/');
    let parameter = path.replace(|it: char| !it.is_ascii_alphanumeric(), "_") + "_mount_path";
    let is_generic = options.generic_mount_paths && !mount.builtin;
    let prefix = match (is_generic, mount.class) {
        (true, MountClass::Auth) => format!("auth/{{{parameter}}}/"),
        (true, MountClass::Secret) => format!("{{{parameter}}}/"),
        // Braces would begin a parameter.
        (false, _) => mount.path().replace('{', "%7B").replace('}', "%7D"),
    };
    (prefix, is_generic.then_some((parameter, path)))
}

fn add(document: &mut Document, mount: &Mount, backend: &BackendDescription, options: &Options) {
    let (prefix, parameter) = prefix(mount, options);
    let place = Placement {
        prefix: &prefix,
        parameter: parameter.as_ref().map(|(name, default)| (name.as_str(), *default)),
        name: &type_name(mount),
        tag: tag(mount),
        context: &options.context,
    };
    backend.endpoints.iter().for_each(|endpoint| document.add(&place, endpoint));
}
