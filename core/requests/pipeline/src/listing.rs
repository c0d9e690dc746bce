//! Policy rules for lists: the page size, and the filter that removes names and details from the response.

use logical::{Data, Operation, PathAuth, Request, Response, Result, View, budget};
use policy::{Capability, Grant};
use serde_json::Value;

use crate::stages::Authorized;

/// Name of the request parameter that holds the page size.
const LIMIT: &str = "limit";

/// Returns a copy of the request with the page size that the policy sets, or `None` if the policy
/// sets none.
pub(crate) fn limited(request: &Request, grant: &Grant) -> Option<Request> {
    let limit = grant.page_limit()?;
    let mut limited = request.clone();
    limited.data.insert(LIMIT.to_owned(), limit.into());
    Some(limited)
}

/// Removes the names and details that the caller may not see from a list or scan response.
pub(crate) async fn filter(
    authorized: &Authorized<'_>,
    view: &dyn View,
    response: &mut Response,
) -> Result<()> {
    let Authorized { identified, grant, operation, target } = authorized;
    let filter = grant.list_filter();
    // This filter, response wrapping and the HTTP status all depend on the names of a list.
    if operation.lists() || filter.is_some() {
        response.decode()?;
    }
    let Some(data) = &mut response.data else { return Ok(()) };
    let is_scan = *operation == Operation::Scan;
    let has_details = operation.lists() && data.contains_key("key_info");
    let is_judged = !grant.is_root() && target.endpoint.auth != PathAuth::None;
    let needs_filter = is_judged && (filter.is_some() || is_scan || has_details);
    let Some(caller) = identified.caller().filter(|_| needs_filter) else { return Ok(()) };
    let policies = &identified.namespace().access.policies;
    let acl = match identified.acl.clone() {
        Some(acl) => acl,
        None => policies.acl_of_caller(view, caller, identified.now).await?,
    };
    if filter.is_none() && !acl.has_denials() {
        return Ok(());
    }
    // Each name needs a lookup in the policies.
    budget::spend(data.get("keys").and_then(Value::as_array).map_or(0, Vec::len)).await;
    let listed = identified.routed.request.path.as_str();
    let denies = |key: &str| {
        let path = format!("{}{key}", target.path);
        let spellings = target.mount.spellings(&path, &target.endpoint, Some(&Data::new()));
        acl.denies_through(listed, &format!("{listed}{key}"), &spellings)
    };
    // A scan must not reveal folders that the caller may not list.
    let is_denied = |key: &str| {
        let mut folders = key.match_indices('/').filter_map(|(end, _)| key.get(..=end));
        folders.any(|it| acl.denies(&format!("{listed}{it}"), Capability::List) || denies(it))
    };
    let shows = |key: &str| {
        filter.is_none_or(|filter| acl.shows(filter, listed, key)) && !(is_scan && is_denied(key))
    };
    let mut any = false;
    if let Some(Value::Array(keys)) = data.get_mut("keys") {
        keys.retain(|key| key.as_str().is_some_and(shows));
        any = !keys.is_empty();
    }
    if let Some(Value::Object(info)) = data.get_mut("key_info") {
        // The name stays, as in a list without details, so that the client finds the next page.
        info.retain(|key, _| shows(key) && !denies(key));
    }
    if !any {
        // Without `keys` the client gets the same 404 response as for an empty folder.
        data.remove("keys");
        data.remove("key_info");
    }
    Ok(())
}
