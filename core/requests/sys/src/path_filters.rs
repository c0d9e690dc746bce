//! `sys/replication/performance/…/paths-filter` and `dynamic-filter`: the namespaces and mounts that
//! a performance secondary gets.

use std::collections::BTreeSet;

use logical::Namespace;
use mount::enable::MOUNT_PATH_MAX;
use sdk::{Context, Error, Flag, JsonSchema, Reply, Result, Routes, Warning, Writes};
use serde::{Deserialize, Serialize};

use self::filter::{BUILT_IN, Mode, PathFilter, PathFilters, new_generation};
use crate::{
    Services,
    namespaces::{self, ResolvedPath},
};

pub(crate) mod filter;

const FILTERS_MAX: usize = 256;
const PATHS_MAX: usize = 1024;
/// Maximum length of a path, which begins with that of a namespace.
const PATH_BYTES_MAX: usize = 2 * MOUNT_PATH_MAX;
const ID_BYTES_MAX: usize = 128;

#[derive(Deserialize, JsonSchema)]
struct Secondary {
    /// ID of the secondary, as in its activation token.
    id: String,
}

#[derive(Deserialize, JsonSchema)]
struct NewFilter {
    /// ID of the secondary, as in its activation token.
    id: String,
    /// Whether to replicate only the listed paths ("allow"), or all others ("deny").
    mode: Mode,
    /// Namespaces and mounts, such as "eu/", "eu/secret/" or "auth/ldap/".
    paths: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct Settings {
    /// Whether to replicate only the listed paths ("allow"), or all others ("deny").
    mode: Mode,
    /// Namespaces and mounts, such as "eu/", "eu/secret/" or "auth/ldap/".
    paths: Vec<String>,
}

#[derive(Default, JsonSchema, Serialize)]
struct Filtered {
    /// Mounts that are not replicated to the secondary, although their namespaces are.
    dynamic_filtered_mounts: Vec<String>,
    /// Namespaces that are not replicated to the secondary.
    dynamic_filtered_namespaces: Vec<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    let help = "Manages a performance secondary's path filter.";
    routes
        .at("replication/performance/primary/paths-filter/:id", help)
        .flags(&[Flag::BeforeFirstCopy, Flag::ChangesRole])
        .read(read)
        .write(write)
        .writes(Writes::Local)
        .delete(delete)
        .writes(Writes::Local);

    let help = "Lists the namespaces and mounts that a secondary's path filter excludes.";
    routes
        .at("replication/performance/primary/dynamic-filter/:id", help)
        .distinct()
        .flags(&[Flag::BeforeFirstCopy])
        .read(filtered);

    // Only the primary has the filter, and a secondary forwards what declares shared writes.
    routes
        .at("replication/performance/secondary/dynamic-filter/:id", help)
        .distinct()
        .flags(&[Flag::BeforeFirstCopy])
        .read(filtered)
        .writes(Writes::Shared);
}

/// Reads the filters. On a route that declares writes, fails unless this cluster is a performance
/// primary. Other routes skip this check, because their view has no transaction from which to read
/// the role.
async fn filters(cx: &Context<'_>) -> Result<PathFilters> {
    let transaction = cx.view.transaction().and_then(|it| it.downcast_ref());
    if let Some(transaction) = transaction
        && replication::Role::read(transaction, replication::Kind::Performance).await?.mode
            != replication::Mode::Primary
    {
        return Err(not_a_primary());
    }
    Ok(PathFilters::clone(&*PathFilters::read(cx.view).await?))
}

fn not_a_primary() -> Error {
    Error::invalid(
        "this cluster is not a performance primary; send the request to the primary, or enable \
         performance replication first",
    )
}

async fn read(_: &Services, cx: Context<'_>, input: Secondary) -> Result<Reply<Settings>> {
    let filter = filters(&cx).await?.by_id.remove(&input.id);
    Reply::found(filter.map(|it| Settings { mode: it.mode, paths: it.paths }))
}

async fn write(sys: &Services, cx: Context<'_>, input: NewFilter) -> Result<Reply> {
    let NewFilter { id, mode, paths } = input;
    if id.len() > ID_BYTES_MAX || id.contains(|c: char| c.is_control() || c.is_whitespace()) {
        let text = format!("id must have at most {ID_BYTES_MAX} bytes, and no white space");
        return Err(Error::invalid(text));
    }

    let mut filters = filters(&cx).await?;
    let paths = checked_paths(&paths)?;
    let reply = Reply::none().with_warnings(check_targets(sys, &cx, &paths).await?);

    // An unchanged filter keeps its generation, because a new one would start a full copy.
    if filters.of(&id).is_some_and(|old| old.mode == mode && old.paths == paths) {
        return Ok(reply);
    }

    filters.by_id.insert(id, PathFilter { mode, paths, generation: new_generation() });
    if filters.by_id.len() > FILTERS_MAX {
        let text = format!("the primary has the maximum of {FILTERS_MAX} filters; delete one");
        return Err(Error::invalid(text));
    }
    filters.write(cx.view)?;
    Ok(reply)
}

/// Refuses a path that is built in or lies inside a mount. Returns a warning for each path that
/// matches nothing yet.
async fn check_targets(sys: &Services, cx: &Context<'_>, paths: &[String]) -> Result<Vec<Warning>> {
    let existing = all_paths(sys, cx).await?;
    let mut warnings = Vec::new();

    for path in paths {
        let ResolvedPath { namespace, rest, .. } = namespaces::resolve(sys, cx.view, path).await?;
        let is_built_in = BUILT_IN.iter().any(|it| rest.starts_with(it));
        if is_built_in || existing.iter().any(|it| it.is_mount_above(path)) {
            let namespace = namespace.path;
            return Err(Error::invalid(format!(
                "paths has {path:?}, which is built in or lies inside a mount; name a whole \
                 namespace or mount, such as \"{namespace}secret/\""
            )));
        }

        if !existing.iter().any(|it| it.text.starts_with(path)) {
            let text = format!("No namespace or mount has the path {path:?} yet.");
            warnings.push(Warning::in_body(text));
        }
    }
    Ok(warnings)
}

/// Returns the paths sorted, and each with a trailing `/`.
fn checked_paths(given: &[String]) -> Result<Vec<String>> {
    if given.is_empty() || given.len() > PATHS_MAX {
        return Err(Error::invalid(format!(
            "paths must have 1 to {PATHS_MAX} entries; to replicate everything, delete the filter"
        )));
    }

    let mut paths = BTreeSet::new();
    for (number, path) in (1..).zip(given) {
        let path = path.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        let path = path.trim_matches('/');
        if path.len() >= PATH_BYTES_MAX || !path.split('/').all(is_plain_segment) {
            return Err(Error::invalid(format!(
                "entry {number} of paths must be the path of a namespace or mount, such as \
                 \"eu/secret/\", without wildcards and with at most {PATH_BYTES_MAX} bytes"
            )));
        }
        paths.insert(format!("{path}/"));
    }
    Ok(Vec::from_iter(paths))
}

/// Reports whether a segment of a path is printable, and neither a wildcard nor relative.
fn is_plain_segment(segment: &str) -> bool {
    !matches!(segment, "" | "." | ".." | "+")
        && !segment.contains(|c: char| logical::path::is_unprintable(c) || c == '*')
}

async fn delete(_: &Services, cx: Context<'_>, input: Secondary) -> Result<Reply> {
    let mut filters = filters(&cx).await?;
    if filters.by_id.remove(&input.id).is_some() {
        filters.write(cx.view)?;
    }
    Ok(Reply::none())
}

async fn filtered(sys: &Services, cx: Context<'_>, input: Secondary) -> Result<Reply<Filtered>> {
    let mut filtered = Filtered::default();
    if let Some(filter) = filters(&cx).await?.of(&input.id) {
        for path in all_paths(sys, &cx).await? {
            let has_namespace = filter.has_namespace(&path.namespace);
            match path.kind {
                PathKind::Namespace if !has_namespace => {
                    filtered.dynamic_filtered_namespaces.push(path.text);
                }
                PathKind::SharedMount if has_namespace && !filter.has_mount(&path.text) => {
                    filtered.dynamic_filtered_mounts.push(path.text);
                }
                _ => {}
            }
        }
    }
    Reply::new(&filtered)
}

/// A namespace, or a mount that is not built in.
struct Path {
    /// Path from the root namespace.
    text: String,
    /// Path of the namespace itself, or of the mount's namespace.
    namespace: String,
    kind: PathKind,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum PathKind {
    Namespace,
    SharedMount,
    LocalMount,
}

impl Path {
    fn new(namespace: &Namespace, rest: &str, kind: PathKind) -> Self {
        let text = format!("{}{rest}", namespace.path);
        Self { text, namespace: namespace.path.to_string(), kind }
    }

    /// Reports whether this is a mount, and `path` lies inside it.
    fn is_mount_above(&self, path: &str) -> bool {
        self.kind != PathKind::Namespace && path != self.text && path.starts_with(&self.text)
    }
}

/// Returns all namespaces, each followed by its mounts.
async fn all_paths(sys: &Services, cx: &Context<'_>) -> Result<Vec<Path>> {
    let below = namespaces::below(sys, cx.view).await?;
    let descendants = below.values().map(|record| record.namespace());

    let mut paths = Vec::new();
    for namespace in [Namespace::root()].into_iter().chain(descendants) {
        paths.push(Path::new(&namespace, "", PathKind::Namespace));

        let routes = sys.control.mounts_of(&namespace).await?.routes();
        for mount in routes.all().iter().filter(|mount| !mount.builtin) {
            let kind =
                if mount.record.local { PathKind::LocalMount } else { PathKind::SharedMount };
            paths.push(Path::new(&namespace, mount.path(), kind));
        }
    }
    Ok(paths)
}
