//! Decides which cluster runs the handler of a request to a performance secondary.

use activation::Active;
use logical::{Operation, Writes};
use serde_json::Value;

use crate::stages::Authorized;

/// The cluster that runs a handler.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Placement {
    Here,
    Primary,
    /// The handler runs here first, and its writes decide.
    Undecided,
}

/// Returns the cluster for a request, as a performance secondary sees it.
pub(super) fn of(active: &Active, request: &Authorized<'_>) -> Placement {
    if request.target.mount.record.local {
        return Placement::Here;
    }

    match request.target.endpoint.writes {
        Writes::Nothing | Writes::Local => Placement::Here,
        Writes::SharedOrLocal => Placement::Undecided,
        Writes::Shared if is_about_local(active, request) => Placement::Here,
        Writes::Shared => Placement::Primary,
    }
}

/// Reports whether a request to `sys/` is about a local mount or audit device, or goes to
/// `sys/raw`. A request that creates a local mount or device has the parameter `local`. The forced
/// deletion of a namespace is local too, because each cluster revokes its own leases.
fn is_about_local(active: &Active, request: &Authorized<'_>) -> bool {
    let Some(path) = system_path(request) else { return false };
    if parameter(request, "local") == Some(Value::Bool(true)) || path.starts_with("raw/") {
        return true;
    }

    if path.starts_with("namespaces/") {
        return request.identified.routed.request.operation == Operation::Delete
            && path.trim_end_matches('/').split('/').skip(2).eq(["force"]);
    }

    if let Some(device) = path.strip_prefix("audit/") {
        let device = format!("{}/", device.trim_matches('/'));
        return active.audit.list().iter().any(|it| it.local && it.path == device);
    }

    let routes = request.identified.namespace().mounts.routes();
    named_mounts(request)
        .iter()
        .any(|path| routes.conflict(path).is_some_and(|mount| mount.record.local))
}

/// Returns the paths at or below the mounts that a request to `sys/` changes, each with a trailing
/// `/`.
pub(super) fn named_mounts(request: &Authorized<'_>) -> Vec<String> {
    let paths = match system_path(request).unwrap_or_default().trim_end_matches('/') {
        "remount" => text_parameters(request, &["from"]),
        "kv/copy" | "kv/move" => text_parameters(request, &["source", "destination"]),
        path if path.starts_with("auth/") => vec![path.to_owned()],
        path => Vec::from_iter(path.strip_prefix("mounts/").map(str::to_owned)),
    };
    paths.iter().map(|path| format!("{}/", path.trim_matches('/'))).collect()
}

/// Returns the values of the named parameters. Missing values and values that are no strings are
/// left out.
fn text_parameters(request: &Authorized<'_>, names: &[&str]) -> Vec<String> {
    names.iter().filter_map(|name| Some(parameter(request, name)?.as_str()?.to_owned())).collect()
}

/// Returns the path of the namespace that a request to `sys/namespaces` changes, relative to that of
/// the request.
pub(super) fn named_namespace(request: &Authorized<'_>) -> Option<String> {
    let path = system_path(request)?.strip_prefix("namespaces/")?;
    let locks = ["api-lock/lock", "api-lock/unlock"];
    let path = locks.iter().find_map(|it| path.strip_prefix(it)).unwrap_or(path).trim_matches('/');
    (!path.is_empty()).then(|| format!("{path}/"))
}

/// Returns the path of a request below `sys/`.
pub(super) fn system_path<'r>(request: &Authorized<'r>) -> Option<&'r str> {
    let target = &request.target;
    if target.mount.path() == "sys/" { Some(target.path) } else { None }
}

/// Returns a parameter as the handler gets it.
pub(super) fn parameter(request: &Authorized<'_>, name: &str) -> Option<Value> {
    let given = request.identified.routed.request.data.get(name)?;
    let endpoint = &request.target.endpoint;
    let value = endpoint.field(name)?.decode(given, endpoint.is_patch).ok()??;
    Some(value.into_owned()).filter(|value| value != "")
}
