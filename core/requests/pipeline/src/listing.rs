//! Policy rules for lists: the page size, and the filter that removes names and details from the response.

use logical::{Data, Operation, PathAuth, Request, Response, Result, View, budget};
use policy::{Acl, Capability, Grant, ListFilter};
use serde_json::Value;

use crate::stages::{Authorized, Target};

/// Name of the request parameter that holds the page size.
const LIMIT: &str = "limit";

/// The rules that decide which names and details of one list the caller sees.
struct Visibility<'a> {
    acl: &'a Acl,
    filter: Option<&'a ListFilter>,
    target: &'a Target<'a>,
    /// Path of the listed folder in its namespace.
    listed: &'a str,
    is_scan: bool,
}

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
    if !needs_filter {
        return Ok(());
    }

    let Some(caller) = identified.caller() else { return Ok(()) };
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
    Visibility { acl: &acl, filter, target, listed, is_scan }.remove_hidden(data);
    Ok(())
}

impl Visibility<'_> {
    fn remove_hidden(&self, data: &mut Data) {
        let mut has_names = false;
        if let Some(Value::Array(keys)) = data.get_mut("keys") {
            keys.retain(|key| key.as_str().is_some_and(|key| self.shows_name(key)));
            has_names = !keys.is_empty();
        }

        if let Some(Value::Object(info)) = data.get_mut("key_info") {
            // The name stays, as in a list without details, so that the client finds the next page.
            info.retain(|key, _| self.shows_name(key) && !self.is_denied(key));
        }

        if !has_names {
            // Without `keys` the client gets the same 404 response as for an empty folder.
            data.remove("keys");
            data.remove("key_info");
        }
    }

    fn shows_name(&self, key: &str) -> bool {
        let Self { acl, target, listed, .. } = self;
        let passes = self.filter.is_none_or(|filter| {
            let spellings = target.mount.spellings(target.path, &target.endpoint, None);
            acl.shows(filter, listed, key, &spellings)
        });
        // A scan must not reveal folders that the caller may not list.
        passes && !(self.is_scan && self.is_in_denied_folder(key))
    }

    fn is_in_denied_folder(&self, key: &str) -> bool {
        let mut folders = key.match_indices('/').filter_map(|(end, _)| key.get(..=end));
        folders.any(|folder| {
            self.acl.denies(&format!("{}{folder}", self.listed), Capability::List)
                || self.is_denied(folder)
        })
    }

    /// Reports whether a policy denies the path of a listed name, in any of its spellings.
    fn is_denied(&self, key: &str) -> bool {
        let Self { acl, target, listed, .. } = self;
        let path = format!("{}{key}", target.path);
        let spellings = target.mount.spellings(&path, &target.endpoint, Some(&Data::new()));
        acl.denies_through(listed, &format!("{listed}{key}"), &spellings)
    }
}
